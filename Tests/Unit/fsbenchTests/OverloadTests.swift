import FSPrimitives
import FileStoreClient
import Testing

@testable import fsbench

@Suite struct OverloadTests {
  /// Puts one key for each status, with which the server responds. Returns the successful, rejected and late requests.
  private func put(statuses: [Int], latency: Nanoseconds = .zero) throws -> [Int] {
    let server = try FakeServer { request in
      .whole(status: statuses[Int(String(request.path.suffix(1))) ?? 0])
    }
    defer { server.stop() }
    let endpoint = Endpoint(isSecure: false, host: "127.0.0.1", port: server.port)
    let call = DeadlineCall(
      FileStorePut(FileStoreTarget(endpoint: endpoint, token: "t", table: "t")), deadline: .seconds(1))
    let load = try Load(endpoint, tls: nil, plan: LoadPlan(shape: .single, amount: .requests(statuses.count)))
    load.observe = { _, _ in call.count(latency: latency) }
    _ = try load.run(call, .sequence(0))
    return [call.successes.count, call.rejected, call.late]
  }

  @Test func onlyTimelySuccessesAreGoodput() throws {
    #expect(try put(statuses: [200, 429, 504, 200]) == [2, 1, 1])
    #expect(try put(statuses: [200, 429, 503, 200], latency: .seconds(2)) == [0, 1, 3])
  }

  @Test func otherErrorsFailTheRun() {
    #expect(throws: BenchError.self) { try put(statuses: [200, 500]) }
  }

  @Test func theDefaultIsTenTimesThePeak() throws {
    let settings = try #require(Fsbench.parseAsRoot(["overload"]) as? OverloadCommand).settings
    #expect(settings.factor == 10 && settings.shape.description == "256x100" && settings.deadline == .seconds(1))
    #expect(throws: (any Error).self) { try Fsbench.parseAsRoot(["overload", "--shape", "1x"]) }
  }
}
