import FSPrimitives
import FSRing
import FSTransport
import FileStoreClient

/// An HTTP/2 load generator with one thread, one ring and several connections, each with several requests in flight.
///
///     let load = try Load(endpoint, tls: nil, plan: plan)
///     let result = try load.run(FileStoreGet(place), .random(SeededRandom(seed: 1), count: 2_000_000))
///
/// **How it works.** All connections are opened first. Each turn then submits the due requests round-robin to
/// connections with a free stream, sends each connection's frames together, and checks and times the responses. The
/// generator shares the machine with the system under test, so it does not allocate per request.
///
/// **Sequences.** If the call `continues` an item, the item's next request follows on the same connection, even after
/// the plan's time is over. The plan and the result count such a sequence once, with the latency of its last request.
///
/// **Invariants.** When `run` returns, every request sent has received a correct response. An error, a wrong response
/// or a timeout fails the run. A load runs only once.
final class Load {
  private static let openingMax = Nanoseconds.seconds(5)

  private let endpoints: [Endpoint]
  private let plan: LoadPlan
  private let ring: Ring
  private let connections: [LoadConnection]
  private let head = HeaderBlock()
  /// The number of connections that have completed the handshake.
  private var opened = 0
  /// The number of items that have begun and not finished.
  private var inFlight = 0
  /// The items whose next request is due. Each counts toward `inFlight`.
  private var continuing: [(item: UInt64, connection: LoadConnection)] = []
  private var nextConnection = 0
  private var result = LoadResult()
  private var lastResponseAt = Instant.zero
  /// The first failure. It ends the run after all completions of the current turn have been processed.
  private var failure: String?
  /// Called for each completed request.
  var observe: ((_ arrived: Instant, _ respondedAt: Instant) -> Void)?

  /// - Parameter tls: Required for an HTTPS endpoint.
  convenience init(_ endpoint: Endpoint, tls: TLSContext?, plan: LoadPlan) throws(BenchError) {
    try self.init(Array(repeating: endpoint, count: plan.shape.connections), tls: tls, plan: plan)
  }

  /// - Parameter endpoints: The endpoint of each connection.
  init(_ endpoints: [Endpoint], tls: TLSContext?, plan: LoadPlan) throws(BenchError) {
    precondition(endpoints.count == plan.shape.connections, "an endpoint for each connection")
    self.endpoints = endpoints
    self.plan = plan
    ring = try BenchError.ring(entries: max(64, 4 * plan.shape.connections))
    let addresses = try endpoints.map { (endpoint) throws(BenchError) in
      do throws(SocketAddress.ParseError) { return try SocketAddress(endpoint.authority) } catch {
        throw .usage("\(error)")
      }
    }
    let scratch = TransportScratch()
    var limits = HTTP2ClientLimits()
    limits.requestsMax = plan.shape.streams
    var made: [LoadConnection] = []
    for (number, endpoint) in endpoints.enumerated() {
      let http = ClientConnection(
        endpoint.isSecure ? tls : nil, expecting: .host(endpoint.host), scratch: scratch, limits: limits)
      let socket = try BenchError.system { () throws(SystemError) in try Sockets.make(for: addresses[number]) }
      made.append(LoadConnection(number, socket: socket, http: http, streams: plan.shape.streams))
    }
    connections = made
    for (connection, address) in zip(connections, addresses) { connection.connect(ring, to: address) }
  }

  /// Waits for all operations, because the kernel must be done with the buffers before they are freed.
  deinit {
    for connection in connections { connection.close(ring) }
    while !connections.allSatisfy(\.isIdle) {
      for completion in ring.wait(until: nil) {
        _ = connections[LoadConnection.number(completion.token)].complete(ring, completion)
      }
    }
  }

  var now: Instant { ring.now() }

  func run(_ call: any Call, _ items: Items) throws(BenchError) -> LoadResult {
    var items = items
    try open(call)
    let start = ring.now()
    let latest = start + Nanoseconds(seconds: plan.secondsMax)
    var (schedule, now) = (Schedule(plan, start: start), start)
    lastResponseAt = start
    while inFlight > 0 || !schedule.isOver(at: now) {
      send(call, &items, &schedule, now)
      try turn(call, until: wake(schedule, now))
      now = ring.now()
      if inFlight > 0, now >= lastResponseAt + silenceMax {
        throw failed("no response for \(plan.silenceSecondsMax) s")
      }
      if now >= latest { throw failed("not done within \(plan.secondsMax) s") }
    }
    result.seconds = Double((lastResponseAt - start).rawValue) / 1e9
    return result
  }

  private var silenceMax: Nanoseconds { Nanoseconds(seconds: plan.silenceSecondsMax) }

  private func failed(_ reason: String) -> BenchError {
    .failed("\(Set(endpoints.map { "\($0)" }).sorted().joined(separator: ", ")): \(reason)")
  }

  private func open(_ call: any Call) throws(BenchError) {
    let latest = ring.now() + Load.openingMax
    while opened < connections.count {
      try turn(call, until: latest)
      if ring.now() >= latest { throw failed("\(opened) of \(connections.count) connections within 5 s") }
    }
  }

  /// Submits due requests round-robin to connections with a free stream. A batch goes to a single connection.
  private func send(_ call: any Call, _ items: inout Items, _ schedule: inout Schedule, _ now: Instant) {
    for (item, connection) in continuing {
      guard submit(call, .init(item: item, arrived: now), on: connection) else { return }
    }
    continuing.removeAll(keepingCapacity: true)
    while inFlight < plan.shape.inFlight, let arrived = schedule.begin(at: now) {
      while !connections[nextConnection].hasFreeStream { goToNextConnection() }
      let item = items.next(on: nextConnection)
      guard submit(call, .init(item: item, arrived: arrived), on: connections[nextConnection]) else { return }
      inFlight += 1
      if plan.batchWindow == .zero { goToNextConnection() }
    }
    if plan.batchWindow > .zero { goToNextConnection() }
  }

  /// Returns false, and fails the run, if the connection rejects the request.
  private func submit(_ call: any Call, _ request: LoadConnection.Request, on connection: LoadConnection) -> Bool {
    let body = call.make(request.item, into: head)
    if connection.submit(head, body: body, request) { return true }
    failure = "a connection rejected a request"
    return false
  }

  private func goToNextConnection() { nextConnection = (nextConnection + 1) % connections.count }

  /// Returns the time at which the loop must wake up even if nothing completes.
  private func wake(_ schedule: Schedule, _ now: Instant) -> Instant {
    let silence = (inFlight > 0 ? lastResponseAt : now) + silenceMax
    guard inFlight < plan.shape.inFlight, !schedule.isOver(at: now) else { return silence }
    return min(silence, schedule.nextArrival.map { $0 + plan.batchWindow } ?? now)
  }

  private func turn(_ call: any Call, until deadline: Instant) throws(BenchError) {
    for connection in connections { connection.flush(ring) }
    for completion in ring.wait(until: deadline) {
      let connection = connections[LoadConnection.number(completion.token)]
      if let reason = connection.complete(ring, completion) { failure = failure ?? reason }
      takeEvents(of: connection, call)
    }
    if let failure { throw failed(failure) }
  }

  private func takeEvents(of connection: LoadConnection, _ call: any Call) {
    while let event = connection.http.nextEvent() {
      switch event {
      case .opened: opened += 1
      case .http2(.response(let handle)): handleResponse(handle, connection, call)
      case .http2(.failed(_, let reason)): failure = failure ?? reason.description
      case .http2(.draining): failure = failure ?? "the server is stopping"
      case .failed(let reason): failure = failure ?? reason.description
      case .ended: failure = failure ?? "the server closed the connection"
      case .http2(.head), .http2(.body): preconditionFailure("responses are never streamed")
      }
    }
  }

  private func handleResponse(_ handle: StreamHandle, _ connection: LoadConnection, _ call: any Call) {
    guard let received = connection.http.http2.response(handle) else {
      preconditionFailure("an announced response must be available")
    }
    let request = connection.finish(handle)
    do throws(UnexpectedResponse) { try call.check(received, to: request.item) } catch {
      failure = failure ?? "\(error)"
    }
    connection.http.http2.release(handle)
    lastResponseAt = ring.now()
    if call.continues(request.item) { return continuing.append((request.item, connection)) }
    inFlight -= 1
    result.add(lastResponseAt - request.arrived)
    observe?(request.arrived, lastResponseAt)
  }
}

/// The results of a load.
struct LoadResult {
  private(set) var latencies = Latencies()
  /// The time from the first request to the last response.
  var seconds = 0.0

  var requests: Int { latencies.count }
  var perSecond: Double { seconds > 0 ? Double(requests) / seconds : 0 }

  mutating func add(_ time: Nanoseconds) { latencies.add(time.rawValue) }
}
