import Glibc

/// Queries the process's terminal, if it has one, and prompts for passwords.
package enum Terminal {
  /// Whether standard error goes to a terminal (isatty(3)) that can move its cursor.
  package static var isStandardError: Bool {
    isatty(STDERR_FILENO) == 1 && getenv("TERM").map { strcmp($0, "dumb") != 0 } ?? true
  }

  /// Whether standard input comes from a terminal, where the user can be asked.
  package static var isStandardInput: Bool { isatty(STDIN_FILENO) == 1 }

  /// Whether standard output goes to a terminal.
  package static var isStandardOutput: Bool { isatty(STDOUT_FILENO) == 1 }

  /// Whether the process has a controlling terminal, even if its standard input is redirected.
  package static var hasControllingTerminal: Bool {
    let number = open("/dev/tty", O_RDONLY | O_CLOEXEC)
    return number >= 0 && close(number) == 0
  }

  /// Prompts on the terminal for a line without echoing it. Returns nil if there is no terminal. Ctrl-C restores the
  /// terminal's settings and then ends the process, whereas getpass(3) would ignore it.
  package static func password(prompt: String) -> String? {
    let number = open("/dev/tty", O_RDWR | O_CLOEXEC | O_NOCTTY)
    guard number >= 0 else { return nil }
    let terminal = FileDescriptor(owning: number)
    var usual = termios()
    guard tcgetattr(terminal.number, &usual) == 0 else { return nil }
    var hidden = usual
    hidden.c_lflag &= ~tcflag_t(ECHO | ISIG)
    // The interrupt character (VINTR) ends the line (VEOL) instead of raising a signal.
    let interrupt = withUnsafeMutableBytes(of: &hidden.c_cc) { characters in
      characters[Int(VEOL)] = characters[Int(VINTR)]
      return characters[Int(VINTR)]
    }
    guard tcsetattr(terminal.number, TCSAFLUSH, &hidden) == 0 else { return nil }
    _ = write(terminal.number, prompt, prompt.utf8.count)
    // The kernel limits a line to this length.
    var buffer = [UInt8](repeating: 0, count: 4096)
    let count = (try? systemCall("read") { read(terminal.number, &buffer, 4096) }) ?? 0
    tcsetattr(terminal.number, TCSAFLUSH, &usual)
    _ = write(terminal.number, "\n", 1)
    let line = buffer.prefix(count)
    if line.last == interrupt { Process.endByInterrupt() }
    return String(decoding: line.prefix { $0 != UInt8(ascii: "\n") }, as: UTF8.self)
  }

  /// The width of standard error's terminal in characters, or 80 if it is unknown.
  package static var columns: Int { size(\.ws_col) ?? 80 }

  /// The height of standard error's terminal in lines, or 24 if it is unknown.
  package static var lines: Int { size(\.ws_row) ?? 24 }

  private static func size(_ side: KeyPath<winsize, UInt16>) -> Int? {
    var size = winsize()
    guard ioctl(STDERR_FILENO, UInt(TIOCGWINSZ), &size) == 0, size[keyPath: side] > 0 else { return nil }
    return Int(size[keyPath: side])
  }
}
