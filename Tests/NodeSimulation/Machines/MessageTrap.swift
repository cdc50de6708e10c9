import Synchronization

/// A hold on the messages between hosts that a story has chosen.
final class MessageTrap: Sendable {
  typealias Message = (sender: Int, head: [UInt8], body: [UInt8])

  private let isChosen: @Sendable (Message) -> Bool
  private let state = Mutex<(first: Message?, isReleased: Bool, isLost: Bool)>((nil, false, false))

  init(_ isChosen: @escaping @Sendable (Message) -> Bool) { self.isChosen = isChosen }

  /// The message that was held first.
  var first: Message? { state.withLock { $0.first } }
  var sender: Int? { first?.sender }

  /// Lets the messages arrive, unless their sender or receiver has died.
  func release() { state.withLock { $0.isReleased = true } }

  /// Breaks the connections of the messages instead.
  func lose() { state.withLock { ($0.isReleased, $0.isLost) = (true, true) } }

  /// Waits while these bytes are held. False if their connection has ended.
  func pass(_ bytes: ArraySlice<UInt8>, from host: Int) async -> Bool {
    let blankLine = "\r\n\r\n".utf8
    let headEnd = bytes.indices.prefix(1000).first { bytes[$0...].starts(with: blankLine) }
    let body = Array(headEnd.map { bytes[($0 + blankLine.count)...] } ?? bytes)
    let message = (host, Array(bytes.dropLast(body.count)), body)
    guard isChosen(message) else { return true }
    state.withLock { $0.first = $0.first ?? message }
    while !state.withLock({ $0.isReleased }) { guard await pause(0.1) else { return false } }
    return state.withLock { !$0.isLost }
  }
}
