import FSPrimitives
import Synchronization
import Testing

@testable import FileStoreClient

private final class Counter: Sendable {
  let value = Mutex(0)
}

/// Tests the client against small in-process servers, without TLS.
@Suite struct ClientTests {
  private func client(_ servers: [LoopbackServer], identity: ClientIdentity = .token("t")) throws -> Client {
    let endpoints = servers.map { Endpoint(isSecure: false, host: "127.0.0.1", port: $0.port) }
    return try Client(ClientConfiguration(endpoints: endpoints, identity: identity))
  }

  @Test func aRequestReceivesItsResponse() throws {
    let server = try LoopbackServer { .init(status: 201, body: "\($0.method) \($0.path) \($0.body)", etag: "\"7\"") }
    let response = try client([server]).send(ClientRequest(.put, "/v1/x", body: Array("row".utf8)))
    #expect(response.status == 201)
    #expect(String(decoding: response.body, as: UTF8.self) == "put /v1/x row")
    #expect(response.etag == "\"7\"")
  }

  @Test func theTokenIsSentWithEachRequest() throws {
    let server = try LoopbackServer { .init(status: 200, body: $0.authorization) }
    let response = try client([server]).send(ClientRequest(.get, "/"))
    #expect(String(decoding: response.body, as: UTF8.self) == "Bearer t")
  }

  @Test func manyRequestsAreInFlightTogether() throws {
    let server = try LoopbackServer { .init(status: 200, body: $0.path) }
    let client = try client([server])
    var bodies: Set<String> = []
    for number in 0..<1000 {
      client.submit(ClientRequest(.get, "/\(number)")) { result in
        if case .success(let response) = result { bodies.insert(String(decoding: response.body, as: UTF8.self)) }
      }
    }
    while client.openRequests > 0 { try client.turn() }
    #expect(bodies.count == 1000)
  }

  @Test func anUnreachableNodeFailsOverToTheNext() throws {
    let gone = try LoopbackServer { _ in .init(status: 200, body: "") }
    gone.stop()
    let server = try LoopbackServer { _ in .init(status: 200, body: "here") }
    let response = try client([gone, server]).send(ClientRequest(.put, "/"))
    #expect(response.endpoint == 1)
  }

  @Test func aLostWriteIsNotRetriedUnlessSafe() throws {
    let cut = try LoopbackServer { _ in nil }
    let server = try LoopbackServer { _ in .init(status: 200, body: "") }
    let client = try client([cut, server])
    #expect(throws: ClientError.self) { try client.send(ClientRequest(.put, "/", isSafeToRetry: false)) }
    do {
      _ = try client.send(ClientRequest(.put, "/", isSafeToRetry: false))
      #expect(Bool(true), "the next write goes to the working node")
    } catch {
      #expect(Bool(false), "the failed node must not be used again: \(error)")
    }
  }

  @Test func aLostWriteThatIsSafeIsRetriedOnAnotherNode() throws {
    let cut = try LoopbackServer { _ in nil }
    let server = try LoopbackServer { _ in .init(status: 200, body: "") }
    let response = try client([cut, server]).send(ClientRequest(.put, "/", isSafeToRetry: true))
    #expect(response.endpoint == 1)
  }

  @Test func redirectsToTheLeaderAreFollowed() throws {
    let leader = try LoopbackServer { _ in .init(status: 200, body: "") }
    let problem =
      #"{"code":"wrong-node","retry":"elsewhere","leader":"n3","leader_address":"http://127.0.0.1:\#(leader.port)"}"#
    let other = try LoopbackServer { _ in .init(status: 421, body: problem) }
    let third = try LoopbackServer { _ in .init(status: 421, body: problem) }
    let response = try client([other, third, leader]).send(ClientRequest(.put, "/"))
    #expect(response.endpoint == 2)
  }

  @Test(arguments: [#"{"code":"not-ready","retry":"later"}"#, #"{"code":"removed","retry":"elsewhere"}"#])
  func aNodeThatCannotServeIsAvoided(problem: String) throws {
    let requested = Counter()
    let broken = try LoopbackServer { _ in
      requested.value.withLock { $0 += 1 }
      return .init(status: 503, body: problem)
    }
    let server = try LoopbackServer { _ in .init(status: 200, body: "") }
    let client = try client([broken, server])
    for _ in 0..<2 { #expect(try client.send(ClientRequest(.put, "/")).endpoint == 1) }
    #expect(requested.value.withLock { $0 } == 1)
  }

  @Test func aRequestEndsAtItsDeadline() throws {
    let gone = try LoopbackServer { _ in .init(status: 200, body: "") }
    gone.stop()
    var request = ClientRequest(.get, "/")
    request.timeoutMilliseconds = 200
    let client = try client([gone])
    #expect { try client.send(request) } throws: { error in
      if case ClientError.unreachable(let reason) = error { return reason.contains("refused") }
      return false
    }
  }

  @Test func aPinnedRequestStaysWithItsNode() throws {
    let first = try LoopbackServer { _ in .init(status: 200, body: "") }
    let second = try LoopbackServer { _ in .init(status: 200, body: "") }
    var request = ClientRequest(.get, "/readyz")
    request.endpoint = 1
    #expect(try client([first, second]).send(request).endpoint == 1)
  }

  @Test func aSecureEndpointNeedsAnAuthority() {
    let endpoints = [Endpoint(host: "127.0.0.1", port: 7101)]
    #expect(throws: ClientError.self) { try Client(ClientConfiguration(endpoints: endpoints)) }
  }
}
