import Testing

@testable import FileStoreClient

@Suite struct TraceparentTests {
  @TaskLocal private static var current: String?

  @Test func eachCallSendsTheTraceparentOfItsTask() async throws {
    let server = try LoopbackServer { .init(status: 200, body: $0.traceparent) }
    defer { server.stop() }
    var configuration = FileStore.Configuration(
      endpoints: [Endpoint(isSecure: false, host: "127.0.0.1", port: server.port)], identity: .token("t"))
    configuration.traceparent = { Self.current }
    let store = try await FileStore(configuration)
    let valid = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
    for (given, sent) in [(valid, valid), (nil, ""), ("00\r\nx: y", "")] {
      let response = try await Self.$current.withValue(given) {
        try await store.send("get", ClientRequest(.get, "/v1/tables"))
      }
      #expect(response.body == Array(sent.utf8))
    }
    await store.close()
  }
}
