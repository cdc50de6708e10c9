import KVCore
import KVLinux

/// Standard input as the value of `kvctl put KEY` without a file. Empty input is refused, because under cron it is
/// /dev/null, and a forgotten file name would overwrite the value with an empty one.
struct ImplicitStandardInput {
  /// The capacity of a pipe.
  private static let firstBytesMax = 64 << 10

  /// The key as it was typed.
  let argument: String
  let key: Key

  /// Checks that the input is not empty, and returns the bytes that the check had to read. Nothing is read from a
  /// regular file, whose size is known.
  func firstBytes() throws(CommandError) -> [UInt8] {
    guard !Terminal.isStandardInput else { throw refusal("is a terminal", dash: "to type the value") }
    let bytes = try CommandError.wrappingFileError("standard input") { () throws(SystemError) -> [UInt8]? in
      let file = try File.standardInput()
      let status = try file.status()
      if status.isRegular { return status.byteCount > file.position() ?? 0 ? [] : nil }
      var bytes = [UInt8](repeating: 0, count: Self.firstBytesMax)
      let count = try bytes.withMutableBytes { bytes throws(SystemError) in try file.readNext(into: &bytes) }
      return count > 0 ? Array(bytes.prefix(count)) : nil
    }
    guard let bytes else { throw refusal("is empty", dash: "to store an empty value") }
    return bytes
  }

  private func refusal(_ state: String, dash purpose: String) -> CommandError {
    CommandError(
      .usage,
      "PUT \(key): standard input \(state): name a file, or write - \(purpose)\(suggestedCommand.map { "; \($0)" } ?? "")"
    )
  }

  /// A suggestion for the intended command, if the only argument names a file.
  private var suggestedCommand: String? {
    guard let status = try? File.status(ofPath: argument), status.isRegular else { return nil }
    return "did you mean: kvctl put \(ShellWord(PutArguments.name(argument))) \(ShellWord(argument))"
  }
}
