import FSPrimitives
import FSTransport
import FileStoreClient
import Testing

@testable import fsbench

/// Requests a path that contains a number and expects the path as the response body.
private final class Echo: Call {
  private var path: [UInt8] = []
  private let buffer = OutputBuffer()

  func make(_ item: UInt64, into head: HeaderBlock) -> UnsafeRawBufferPointer {
    head.request(.get, scheme: "http", authority: "test", path: "/\(item)")
    return UnsafeRawBufferPointer(start: nil, count: 0)
  }

  func check(_ response: ResponseView, to item: UInt64) throws(UnexpectedResponse) {
    guard String(decoding: response.body, as: UTF8.self) == "/\(item)" else {
      throw UnexpectedResponse("another number")
    }
  }
}

func failure(_ body: () throws -> Void) -> String? {
  do { try body() } catch { return "\(error)" }
  return nil
}

/// Runs the load generator against unencrypted in-process servers.
@Suite struct LoadTests {
  private func load(_ server: FakeServer, _ plan: LoadPlan) throws -> LoadResult {
    defer { server.stop() }
    let endpoint = Endpoint(isSecure: false, host: "127.0.0.1", port: server.port)
    return try Load(endpoint, tls: nil, plan: plan).run(Echo(), .sequence(0))
  }

  private let echo: @Sendable (FakeServer.Request) -> FakeServer.Response = { .whole(Array($0.path.utf8)) }

  @Test(arguments: ["1x1", "3x5", "16x16"])
  func eachItemIsRequestedOnce(shape: String) throws {
    let server = try FakeServer(echo)
    let result = try load(server, LoadPlan(shape: try #require(Shape(shape)), amount: .requests(2000)))
    #expect(result.requests == 2000)
    #expect(server.requests.compactMap { Int($0.path.dropFirst()) }.sorted() == Array(0..<2000))
    #expect(result.seconds > 0 && result.perSecond == 2000 / result.seconds)
    #expect(result.latencies.mean > 0 && result.latencies.maximum <= result.seconds)
  }

  @Test func requestsAreInFlightTogetherOnAllConnections() throws {
    // Each connection serves two requests sequentially, in 100 ms each.
    let server = try FakeServer { .late(100, .whole(Array($0.path.utf8))) }
    let shape = Shape(connections: 10, streams: 2)
    let result = try load(server, LoadPlan(shape: shape, amount: .requests(20)))
    #expect(result.seconds >= 0.2 && result.seconds < 1, "one after the other they take 2 s")
  }

  @Test func aTimedLoadEndsOnTime() throws {
    let server = try FakeServer(echo)
    let result = try load(server, LoadPlan(shape: Shape(connections: 2, streams: 2), amount: .seconds(0.2)))
    #expect(result.requests == server.requests.count)
    #expect(result.seconds > 0.1 && result.seconds < 2)
  }

  @Test func atARateRequestsArriveEvenly() throws {
    let server = try FakeServer(echo)
    let plan = LoadPlan(shape: Shape(connections: 2, streams: 2), amount: .seconds(0.5), perSecond: 200)
    let result = try load(server, plan)
    #expect(result.requests == 100)
    #expect(result.seconds > 0.45 && result.seconds < 2, "the last one arrives after 0.495 s")
  }

  /// The first response takes 0.3 s and blocks all others. In a closed loop, that is one slow request out of thirty. At
  /// 100 requests per second, all thirty arrive during the stall and wait 0.15 s on average.
  @Test func atAFixedRateAStallDelaysAllRequestsThatArriveDuringIt() throws {
    let standstill: @Sendable (FakeServer.Request) -> FakeServer.Response = { request in
      let response = FakeServer.Response.whole(Array(request.path.utf8))
      return request.path == "/0" ? .late(300, response) : response
    }
    let closed = try load(try FakeServer(standstill), LoadPlan(shape: .single, amount: .requests(30)))
    #expect(closed.latencies.maximum >= 0.3 && closed.latencies.percentile(0.5) < 0.05)
    let plan = LoadPlan(shape: .single, amount: .requests(30), perSecond: 100)
    let open = try load(try FakeServer(standstill), plan)
    #expect(open.latencies.maximum >= 0.3 && open.latencies.percentile(0.5) > 0.1)
  }

  @Test func aWrongResponseFailsTheLoad() throws {
    let server = try FakeServer { .whole(Array(($0.path == "/500" ? "/501" : $0.path).utf8)) }
    let reason = failure { _ = try load(server, LoadPlan(shape: .single, amount: .requests(1000))) }
    #expect(reason?.contains("another number") == true)
  }

  @Test func aConnectionThatEndsFailsTheLoad() throws {
    let server = try FakeServer { $0.path == "/77" ? .cut : .whole(Array($0.path.utf8)) }
    let plan = LoadPlan(shape: Shape(connections: 2, streams: 3), amount: .requests(1000))
    #expect(failure { _ = try load(server, plan) }?.contains("http://127.0.0.1:\(server.port): ") == true)
  }

  @Test func silenceFailsTheLoad() throws {
    let server = try FakeServer { $0.path == "/3" ? .never : .whole(Array($0.path.utf8)) }
    var plan = LoadPlan(shape: .single, amount: .requests(10))
    plan.silenceSecondsMax = 0.1
    #expect(failure { _ = try load(server, plan) }?.contains("no response for 0.1 s") == true)
  }

  @Test func aLoadThatTakesTooLongFails() throws {
    let server = try FakeServer { .late(5, .whole(Array($0.path.utf8))) }
    var plan = LoadPlan(shape: .single, amount: .requests(1000))
    plan.secondsMax = 0.1
    #expect(failure { _ = try load(server, plan) }?.contains("not done within 0.1 s") == true)
  }

  @Test func aConnectionFailureIsReported() throws {
    let server = try FakeServer(echo)
    let endpoint = Endpoint(isSecure: false, host: "127.0.0.1", port: server.port)
    server.stop()
    let reason = failure {
      let load = try Load(endpoint, tls: nil, plan: LoadPlan(shape: .single, amount: .requests(1)))
      _ = try load.run(Echo(), .sequence(0))
    }
    #expect(reason?.contains("refused") == true)
  }
}
