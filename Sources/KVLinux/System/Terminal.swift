import Glibc

/// What is known of the terminal, if there is one.
package enum Terminal {
  /// Whether standard error goes to a terminal (isatty(3)) that can move its cursor.
  package static var isStandardError: Bool {
    isatty(STDERR_FILENO) == 1 && getenv("TERM").map { strcmp($0, "dumb") != 0 } ?? true
  }

  /// Whether standard input comes from a terminal, where the user can be asked.
  package static var isStandardInput: Bool { isatty(STDIN_FILENO) == 1 }

  /// Whether standard output goes to a terminal.
  package static var isStandardOutput: Bool { isatty(STDOUT_FILENO) == 1 }

  /// Whether the process has a terminal, whatever its standard input is.
  package static var isPresent: Bool {
    let number = open("/dev/tty", O_RDONLY | O_CLOEXEC)
    return number >= 0 && close(number) == 0
  }

  /// Asks at the terminal for a line that is not shown (getpass(3)).
  package static func password(prompt: String) -> String? { getpass(prompt).map { String(cString: $0) } }

  /// How many characters fit in a line of standard error's terminal; 80 if it does not say.
  package static var columns: Int { size(\.ws_col) ?? 80 }

  /// How many lines it has; 24 if it does not say.
  package static var lines: Int { size(\.ws_row) ?? 24 }

  private static func size(_ side: KeyPath<winsize, UInt16>) -> Int? {
    var size = winsize()
    guard ioctl(STDERR_FILENO, UInt(TIOCGWINSZ), &size) == 0, size[keyPath: side] > 0 else { return nil }
    return Int(size[keyPath: side])
  }
}
