import KVDialect
import Testing

@testable import KVServer

@Suite struct ClientLifeTests {
  private static func http(keepsAlive: Bool = true, headOnly: Bool = false) -> ConnectionState.Exchange {
    ConnectionState.Exchange(dialect: .http, keepsAlive: keepsAlive, wantsHeadOnly: headOnly)
  }

  @Test func aClassicConnectionServesOneRequest() {
    var life = ConnectionState()
    let recognised = life.recordDialect(.classic)
    life.receivedRequest(ConnectionState.Exchange(dialect: .classic))
    let answer = life.beginResponse(isBodyRead: true, isFollowed: false)
    let sent = life.responseSent()
    let (isOpen, ending) = (life.isOpen, life.ending)
    // Until the answer is out, whatever ends the connection resets it.
    #expect(recognised == nil)
    #expect(answer.dialect == .classic)
    #expect(sent == .setResetOnClose(false))
    #expect(!isOpen && ending == .inOrder)
  }

  @Test func anHTTPConnectionGoesOn() {
    var life = ConnectionState()
    let recognised = [life.recordDialect(.http), life.recordDialect(.http)]
    #expect(recognised == [.setResetOnClose(false), nil])
    for _ in 0..<3 {
      life.receivedRequest(Self.http())
      _ = life.beginResponse(isBodyRead: true, isFollowed: false)
      let (sent, isOpen) = (life.responseSent(), life.isOpen)
      #expect(sent == nil)
      #expect(isOpen)
    }
  }

  /// However the empty lines come, each counts.
  @Test func forgivesTwoEmptyLinesBeforeEachRequest() {
    var life = ConnectionState()
    _ = life.recordDialect(.http)
    for _ in 0..<2 {
      let forgiven = [life.tolerateEmptyLine(), life.tolerateEmptyLine(), life.tolerateEmptyLine()]
      #expect(forgiven == [true, true, false])
      life.receivedRequest(Self.http())
      _ = life.beginResponse(isBodyRead: true, isFollowed: false)
    }
  }

  @Test(arguments: [(true, true, true), (true, false, false), (false, true, false)])
  func goesOnOnlyIfTheClientWantsAndTheBodyWasRead(keepsAlive: Bool, isBodyRead: Bool, isOpen: Bool) {
    var life = ConnectionState()
    _ = life.recordDialect(.http)
    life.receivedRequest(Self.http(keepsAlive: keepsAlive))
    let answer = life.beginResponse(isBodyRead: isBodyRead, isFollowed: false)
    let isOpenThen = life.isOpen
    #expect(answer.keepsAlive == isOpen)
    #expect(isOpenThen == isOpen)
  }

  @Test func aValueThatIsNotWholeEndsInAReset() {
    var life = ConnectionState()
    _ = life.recordDialect(.http)
    life.receivedRequest(Self.http())
    _ = life.beginResponse(isBodyRead: true, isFollowed: true)
    let begun = life.responseSent()
    life.abandon()
    let (isOpen, ending) = (life.isOpen, life.ending)
    #expect(begun == .setResetOnClose(true))
    #expect(!isOpen && ending == .byReset)
  }

  @Test func aWholeValueEndsCleanly() {
    var life = ConnectionState()
    _ = life.recordDialect(.http)
    life.receivedRequest(Self.http())
    _ = life.beginResponse(isBodyRead: true, isFollowed: true)
    let actions = [life.responseSent(), life.sentValue(), life.sentValue()]
    let isOpen = life.isOpen
    #expect(actions == [.setResetOnClose(true), .setResetOnClose(false), nil])
    #expect(isOpen)
  }

  @Test func aHeadAloneIsFollowedByNothing() {
    var life = ConnectionState()
    _ = life.recordDialect(.http)
    life.receivedRequest(Self.http(headOnly: true))
    _ = life.beginResponse(isBodyRead: true, isFollowed: true)
    let (sent, isOpen) = (life.responseSent(), life.isOpen)
    #expect(sent == nil)
    #expect(isOpen)
  }

  @Test func aRefusalCloses() {
    var life = ConnectionState()
    _ = life.recordDialect(.http)
    life.receivedRequest(Self.http())
    life.closeAfterAnswer()
    let answer = life.beginResponse(isBodyRead: true, isFollowed: false)
    let (isOpen, ending) = (life.isOpen, life.ending)
    #expect(!answer.keepsAlive)
    #expect(!isOpen && ending == .inOrder)
  }

  @Test func nonsenseIsAnsweredAndCloses() {
    var life = ConnectionState()
    life.receivedInvalidRequest()
    let answer = life.beginResponse(isBodyRead: true, isFollowed: false)
    let isOpen = life.isOpen
    #expect(answer == ConnectionState.Exchange(dialect: .classic))
    #expect(!isOpen)
  }

  @Test func whoAskedForNothingTakesNothingForAnAnswer() {
    var orderly = ConnectionState()
    var broken = ConnectionState()
    let actions = [orderly.recordDisconnect(inOrder: true), broken.recordDisconnect(inOrder: false)]
    #expect(actions == [.setResetOnClose(false), nil])
    let endings = [orderly.ending, broken.ending]
    #expect(endings == [.atOnce, .atOnce])
  }
}
