import Synchronization
import Testing

@testable import FileStoreClient

@Suite struct AbortedStreamTests {
  /// Scans a server that aborts its first response after one row and `tail`, and completes later ones.
  private func scan(abortedWith tail: String) throws -> ClientResponse {
    let isFirst = Mutex(true)
    let server = try LoopbackServer { _ in
      let aborts = isFirst.withLock { isFirst in
        defer { isFirst = false }
        return isFirst
      }
      return .init(status: 200, body: "{\"k\":1}\n" + (aborts ? tail : "{\"k\":2}\n"), isAborted: aborts)
    }
    defer { server.stop() }
    let endpoint = Endpoint(isSecure: false, host: "127.0.0.1", port: server.port)
    let client = try Client(ClientConfiguration(endpoints: [endpoint], identity: .token("t")))
    return try client.send(ClientRequest(.get, "/v1/tables/t/rows"))
  }

  @Test func aPermanentErrorIsDeliveredAsAProblem() throws {
    let response = try scan(abortedWith: #"error: {"status":404,"code":"table-not-found","retry":"never"}"#)
    #expect(response.status == 404 && response.problem?.code == "table-not-found")
  }

  @Test(arguments: [#"error: {"status":503,"code":"no-quorum","retry":"later"}"#, #"error: {"status":404,"#, ""])
  func aTransientOrUnknownErrorIsRetried(tail: String) throws {
    let response = try scan(abortedWith: tail)
    #expect(response.isSuccess && response.body == Array("{\"k\":1}\n{\"k\":2}\n".utf8))
  }
}
