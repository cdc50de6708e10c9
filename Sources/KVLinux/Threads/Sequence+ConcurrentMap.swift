extension Sequence where Element: Sendable {
  /// Runs `work` for each element on `threads`, at most `countMax` at a time, and returns the results in the elements'
  /// order.
  package func concurrentMap<Outcome: Sendable>(
    atOnce countMax: Int = .max, on threads: IOExecutor,
    _ work: @escaping @Sendable (Element) async -> Outcome
  ) async -> [Outcome] {
    await withTaskGroup(of: (Int, Outcome).self) { group in
      var outcomes: [Outcome?] = []
      for (index, element) in enumerated() {
        if index >= countMax, let (done, outcome) = await group.next() { outcomes[done] = outcome }
        outcomes.append(nil)
        group.addTask(executorPreference: threads) { (index, await work(element)) }
      }
      for await (done, outcome) in group { outcomes[done] = outcome }
      return outcomes.compactMap { $0 as Outcome? }
    }
  }
}
