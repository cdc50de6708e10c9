import KVCore
import KVLinux
import SimulatedSystem
import SimulationSupport

/// The command line. See scripts/simulate, which builds and runs this.
struct Arguments {
  private let seeds: Range<UInt64>
  private var features: Set<Feature>?
  private var plan: CoveringPlan?
  private var stories: [Story?] = [nil]
  let tellsStory: Bool

  var schedules: some Sequence<(seed: UInt64, story: Story?)> {
    seeds.lazy.flatMap { seed in stories.map { (seed, $0) } }
  }

  init?(_ words: [String]) {
    guard words.count >= 2, let first = UInt64(words[0]), let count = UInt32(words[1]), first < 1 << 63 else {
      return nil
    }
    (seeds, tellsStory) = (first..<first + UInt64(count), words.last == "history")
    let rest = Array(words.dropFirst(2).dropLast(tellsStory ? 1 : 0))
    if rest.isEmpty { return }
    if rest == ["covering"] {
      plan = CoveringPlan()
      return
    }
    if rest.count == 2, rest[0] == "story" {
      stories = Story.all.filter { [$0.name, "all"].contains(rest[1]) }
      if !stories.isEmpty { return }
    }
    guard rest.count == 2, rest[0] == "with" else { return nil }
    let named = rest[1].split(separator: ",").map { Feature(rawValue: String($0)) }
    guard !named.contains(nil) else { return nil }
    features = Set(named.compactMap(\.self))
  }

  /// The setting of a schedule that is no story. Its features are drawn unless the command line chooses them.
  func setting(seed: UInt64, _ random: inout Randomness) -> Setting {
    if let plan { return Setting(plan[seed: seed], causesEveryFault: true, &random) }
    return Setting(features ?? Feature.draw(seed: seed, &random), &random)
  }
}

/// Runs one schedule and reports it. False if it went wrong.
func runSchedule(_ seed: UInt64, _ story: Story?, _ arguments: Arguments) -> Bool {
  simulated_system_seed(seed)
  SystemCalls.intercept()
  let driver = Driver(seed: seed, tellsStory: arguments.tellsStory)
  let setting = story.map(Setting.init) ?? driver.draw { arguments.setting(seed: seed, &$0) }
  if setting.isLikeReadme { driver.note("schedules with the README's set-up", "with the README's set-up") }
  if setting.has(.fullSize) {
    driver.note("schedules at full size", "at full size")
  } else {
    Geometry.useSimulationSizes()
  }
  driver.tell("\(setting)")
  var violations: [String] = []
  do { try NodeWorld(driver, setting).run() } catch { violations = ["seed \(seed): \(error) (\(setting))"] }
  let counts =
    driver.counts.map { "  \($0.key): \($0.value)" }.sorted() + ["  simulated seconds: \(Int(driver.seconds))"]
  let pairs = "met" + FeaturePair.pairs(among: setting.features).map { " \($0)" }.joined()
  Process.writeOutput(
    (violations + ["1 schedules, \(violations.count) violations"] + counts + [pairs, ""]).joined(separator: "\n"))
  return violations.isEmpty
}

if CommandLine.arguments.dropFirst() == ["pairs"] {
  Process.writeOutput(FeaturePair.all.map { "\($0.canMeet ? "can" : "cannot") \($0)\n" }.joined())
  Process.exit(0)
}
if CommandLine.arguments.dropFirst() == ["plan"] {
  Process.writeOutput(CoveringPlan().schedules.map { "\(Feature.list($0))\n" }.joined())
  Process.exit(0)
}
guard let arguments = Arguments(Array(CommandLine.arguments.dropFirst())) else {
  let names = Feature.allCases.map(\.rawValue).joined(separator: " ")
  Process.writeError("usage: simulate-nodes FIRST COUNT [with FEATURE,… | story NAME | covering] [history]\n")
  Process.writeError(
    "the features are: \(names)\nthe stories are: all \(Story.all.map(\.name).joined(separator: " "))\n")
  Process.exit(64)
}
_ = try Process.raiseOpenFilesLimit()

/// How long a schedule may take on a busy machine.
let scheduleSecondsMax: UInt32 = 1200
var hasFailed = false
for (seed, story) in arguments.schedules {
  // Killed nodes never free their memory and descriptors, so each schedule has a process of its own.
  let status = simulated_system_fork(scheduleSecondsMax)
  if status < 0 { Process.exit(runSchedule(seed, story, arguments) ? 0 : 1) }
  if status > 1 {
    Process.writeOutput("seed \(seed): it has crashed or hung, with status \(status)\n1 schedules, 1 violations\n")
  }
  hasFailed = hasFailed || status != 0
}
Process.exit(hasFailed ? 1 : 0)
