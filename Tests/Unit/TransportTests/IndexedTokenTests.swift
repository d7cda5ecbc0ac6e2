import FSPrimitives
import Testing

@testable import FSTransport

@Suite struct IndexedTokenTests {
  static let secret = String(repeating: "aB3-", count: 50)

  /// Sends a request, checks the credentials that the server sees, and returns the request's size on the wire.
  func send(_ authorization: String?, over pair: Pair) throws -> Int {
    try pair.submit(.get, "/", authorization.map { [("authorization" as StaticString, $0)] } ?? [])
    let bytes = try #require(pair.client.takeOutput())
    pair.server.receive(bytes, at: pair.now)
    #expect(pair.client.didSend(bytes.count) == nil)
    pair.takeServerEvents()
    let handle = try #require(pair.requests.last)
    let request = try #require(pair.server.http2?.request(handle))
    #expect(text(request.header(.authorization)) == authorization)
    #expect(request.unknownFSHeader == nil && request.repeatedHeader == nil)
    return bytes.count
  }

  @Test func aTokenCrossesTheConnectionOnce() throws {
    let pair = Pair()
    pair.run()
    #expect(try send("Bearer " + Self.secret, over: pair) > 100)
    #expect(try send("Bearer " + Self.secret, over: pair) < 20)
  }

  @Test func eachRequestHasOnlyItsOwnCredentials() throws {
    let pair = Pair()
    pair.run()
    for authorization in ["Bearer one", "Bearer two", nil, "Bearer one", "Basic YTpi", nil] {
      _ = try send(authorization, over: pair)
    }
  }

  @Test func aPasswordIsNeverIndexed() throws {
    let pair = Pair()
    pair.run()
    for _ in 0..<2 { #expect(try send("Basic " + Self.secret, over: pair) > 100) }
  }

  @Test func aTokenIsNotIndexedUntilTheServerAnnouncesIt() throws {
    let pair = Pair()
    pair.run()
    pair.client.http2.serverAcceptsIndexedTokens = false
    for _ in 0..<2 { #expect(try send("Bearer " + Self.secret, over: pair) > 100) }
    #expect(!Pair().client.http2.serverAcceptsIndexedTokens)
  }

  @Test func bothNamesTogetherAreARepeatedHeader() throws {
    let pair = Pair()
    try pair.submit(.get, "/", [("authorization", "Basic YTpi"), ("fs-authorization", "Bearer one")])
    pair.run()
    let handle = try #require(pair.requests.last)
    #expect(pair.server.http2?.request(handle)?.repeatedHeader == .authorization)
  }
}
