import FSPrimitives
import FSRing
import FSTransport

/// The low-level client underneath `FileStore`, also used by the command-line tools. It speaks HTTP/2 over TLS 1.3 to
/// any node, multiplexes requests and retries them safely.
///
///     var configuration = ClientConfiguration(endpoints: […], authority: "ca/nodes.pem", identity: .token("fst3.…"))
///     let client = try Client(configuration)
///     let response = try client.send(ClientRequest(.get, "/v1/tables/packages/rows/bash"))
///
/// **How it works.** The client uses one thread and one io_uring. It opens one main connection per endpoint, on
/// demand, and one for each lane that leads a shard in use (`LaneConnections`).
/// Requests go to the *current* node until its connection fails, and then to the next node. A request may
/// instead name a node, or a table whose leaders `Routes` tracks. `turn` assigns requests to connections, waits for the
/// kernel and calls the completions. `RetryPolicy` decides what happens after each attempt. Host names are resolved in
/// the background, and an endpoint has failed only when all of its addresses have (`EndpointAddresses`).
///
/// - Public/: `FileStore` and the other types that applications use. The rest of the module implements them.
///
/// **Invariants.** Every submitted request completes exactly once, no later than its deadline plus one 20 ms tick. A
/// request that is not safe to execute twice is retried only if it certainly was not executed. Completions run inside
/// `turn` and may submit further requests.
///
/// **Limitations.** Only the thread that created the client may use it.
/// Requests that are still open when it is deinitialized never complete.
package final class Client {
  /// The maximum delay in noticing a deadline.
  static let tick = Nanoseconds.milliseconds(20)
  /// How long to wait for a response beyond the timeout that was sent to the node.
  static let responseGrace = Nanoseconds.milliseconds(500)
  /// How long a connection is kept at least before the client leaves an unavailable node for another address.
  private static let dwellTime = Nanoseconds.milliseconds(250)
  /// Tokens that no connection operation uses.
  private static let wakeUpToken: UInt64 = 0
  private static let lookupToken: UInt64 = 0xFF

  package let configuration: ClientConfiguration
  let ring: Ring
  private var tls: ClientTLS?
  private let scratch = TransportScratch()
  let head = HeaderBlock()
  private var policy: RetryPolicy {
    RetryPolicy(endpoints: routes.endpoints.count, followsPrimary: configuration.followsPrimary)
  }
  private var random: SeededRandom
  let authorization: String?
  var routes: Routes
  private var addresses: EndpointAddresses
  private var slots = WriteSlots(client: Entropy.bytes(16))

  private var connections: [UInt32: Connection] = [:]
  private var nextConnection: UInt32 = 1
  /// The main connection to each endpoint, if there is one that is not closing.
  private(set) var byEndpoint: [Int: Connection] = [:]
  private var byLane = LaneConnections()
  private(set) var current = 0
  /// Exchanges that are not in flight, oldest first.
  private var waiting: [Exchange] = []
  private var sweptAt = Instant.zero
  private var isListeningForWakeUp = false
  /// Whether a connection that has requests is closed if its node does not respond to a ping.
  var pingsSilentNodes = false

  package init(_ configuration: ClientConfiguration) throws(ClientError) {
    guard !configuration.endpoints.isEmpty else { throw .configuration("no endpoints are configured") }
    self.configuration = configuration
    do throws(RingError) { ring = try Ring(entries: 256) } catch { throw .configuration(error.description) }
    do throws(SystemError) {
      addresses = EndpointAddresses(resolver: try Resolver(ring: ring, token: Client.lookupToken))
    } catch { throw .configuration(error.description) }
    tls = try ClientTLS(configuration)
    routes = Routes(configuration.endpoints)
    random = SeededRandom(seed: Entropy.number())
    authorization = try configuration.identity.authorization()
  }

  /// Waits for the kernel to return all buffers before they are freed.
  deinit {
    for connection in connections.values {
      connection.exchanges = [:]
      connection.close(ring)
    }
    while !connections.isEmpty {
      for (id, connection) in connections where connection.isReleasable {
        connections[id] = nil
        Sockets.closeNow(connection.socket)
      }
      if connections.isEmpty { return }
      for completion in Array(ring.wait(until: nil)) {
        guard let (id, operation) = Connection.decode(completion.token) else { continue }
        _ = connections[id]?.complete(ring, operation, completion, now: .zero)
      }
    }
  }

  // MARK: requests

  /// Starts a request. `completion` is called during a later `turn`.
  package func submit(_ request: ClientRequest, _ completion: @escaping (Result<ClientResponse, ClientError>) -> Void) {
    if let endpoint = request.endpoint {
      precondition(configuration.endpoints.indices.contains(endpoint), "a request's endpoint index must be valid")
    }
    submit(Exchange(request, now: ring.now(), completion: completion))
  }

  func submit(_ exchange: Exchange) { waiting.append(exchange) }

  /// Sends a request and waits for its response, which may be an error response (see `problem`).
  package func send(_ request: ClientRequest) throws(ClientError) -> ClientResponse {
    var result: Result<ClientResponse, ClientError>?
    submit(request) { result = $0 }
    while true {
      if let result { return try result.get() }
      try turn()
    }
  }

  /// The number of requests that have not completed.
  package var openRequests: Int { waiting.count + connections.values.reduce(0) { $0 + $1.exchanges.count } }

  // MARK: the loop

  /// Runs one event-loop iteration, waiting at most one 20 ms tick for an event.
  package func turn() throws(ClientError) { turn(maySleep: false) }

  /// Runs one event-loop iteration, waiting no later than `deadline`.
  package func turn(by deadline: Instant) throws(ClientError) { turn(maySleep: false, by: deadline) }

  /// Runs one event-loop iteration that another thread can interrupt. An idle client sleeps without a tick.
  func turn(until wakeUp: borrowing WakeUp) {
    if !isListeningForWakeUp { ring.pollReadable(wakeUp.descriptor, token: Client.wakeUpToken) }
    isListeningForWakeUp = true
    turn(maySleep: true)
    if !isListeningForWakeUp { wakeUp.reset() }
  }

  private func turn(maySleep: Bool, by deadline: Instant = .never) {
    dispatch(ring.now())
    for connection in connections.values { connection.send(ring) }
    let isIdle = maySleep && openRequests == 0 && connections.values.allSatisfy { $0.state == .open }
    let completions = Array(ring.wait(until: isIdle ? nil : min(deadline, nextWake(ring.now()))))
    let now = ring.now()
    for completion in completions { take(completion, now) }
    for connection in connections.values { drainEvents(connection, now) }
    if now >= sweptAt + Client.tick {
      if pingsSilentNodes { pingSilentNodes(after: now - sweptAt, now) }
      sweptAt = now
      sweep(now)
    }
  }

  private func nextWake(_ now: Instant) -> Instant {
    var wake = now + Client.tick
    for exchange in waiting where exchange.notBefore > now { wake = min(wake, exchange.notBefore) }
    return wake
  }

  /// Assigns waiting exchanges to connections that have free streams.
  private func dispatch(_ now: Instant) {
    guard !waiting.isEmpty else { return }
    let candidates = waiting
    waiting.removeAll(keepingCapacity: true)
    for exchange in candidates where exchange.notBefore > now || !start(exchange, now) { waiting.append(exchange) }
  }

  /// Returns true if the exchange was sent or otherwise handled, and false if it must keep waiting.
  private func start(_ exchange: Exchange, _ now: Instant) -> Bool {
    guard !exchange.isAbandoned, now < exchange.deadline else {
      finish(exchange, .failure(exchange.error))
      return true
    }
    // Thousands of exchanges may be waiting for one connection, so skip the route lookup until it has a free stream.
    if let last = exchange.preferred, let known = byLane.open(to: exchange.lane, of: last) ?? byEndpoint[last],
      known.exchanges.count == configuration.streamsMax
    {
      return false
    }
    let endpoint = route(exchange, now)
    exchange.preferred = endpoint
    let connection: Connection
    if let open = byLane.open(to: exchange.lane, of: endpoint) {
      connection = open
    } else if let main = byEndpoint[endpoint] {
      connection = main
      if let lane = exchange.lane, main.state == .open { connect(to: lane, beside: main, now) }
    } else {
      switch connect(to: endpoint, now) {
      case .started(let made): connection = made
      case .pending: return false
      case .failed(let reason):
        rotate(from: endpoint)
        conclude(exchange, .notSent("\(routes.endpoints[endpoint]): \(reason)"), now)
        return true
      }
    }
    guard connection.state == .open, connection.exchanges.count < configuration.streamsMax else { return false }
    if exchange.request.usesIdempotencyKey, exchange.slot == nil {
      guard let slot = slots.take() else { return false }
      exchange.slot = slot
    }
    guard let handle = send(exchange, on: connection, now) else { return false }
    connection.exchanges[handle] = exchange
    return true
  }

  // MARK: connections

  enum ConnectResult {
    case started(Connection)
    /// The endpoint's host name is being resolved.
    case pending
    case failed(String)
  }

  /// Starts a connection to the endpoint's next address. A lookup may take as long as a connection.
  func connect(to index: Int, _ now: Instant) -> ConnectResult {
    let endpoint = routes.endpoints[index]
    let timeout = Nanoseconds.milliseconds(UInt64(configuration.connectMilliseconds))
    switch addresses.next(for: endpoint, now) {
    case .resolving(let since): return now < since + timeout ? .pending : .failed("timed out resolving the host name")
    case .unresolved(let reason): return .failed("cannot resolve the host name: \(reason)")
    case .address(let address):
      do throws(SystemError) {
        return .started(try connect(to: index, at: address, within: timeout, now))
      } catch { return addresses.hasUntried(endpoint) ? connect(to: index, now) : .failed(error.description) }
    }
  }

  private func connect(to lane: LaneID, beside main: Connection, _ now: Instant) {
    guard byLane.beginAttempt(to: lane, of: main.endpoint, now) else { return }
    let timeout = Nanoseconds.milliseconds(UInt64(configuration.connectMilliseconds))
    _ = try? connect(to: main.endpoint, lane: lane, at: main.address, within: timeout, now)
  }

  private func connect(
    to index: Int, lane: LaneID? = nil, at address: SocketAddress, within timeout: Nanoseconds, _ now: Instant
  ) throws(SystemError) -> Connection {
    let endpoint = routes.endpoints[index]
    let socket = try Sockets.make(for: address)
    let http = ClientConnection(
      endpoint.isSecure ? tls?.currentContext() : nil, expecting: configuration.expectation ?? .host(endpoint.host),
      scratch: scratch, lane: lane)
    let connection = Connection(
      id: nextConnection, endpoint: index, lane: lane, address: address, socket: socket, http: http, now: now,
      openBy: now + timeout
    )
    nextConnection &+= 1
    connections[connection.id] = connection
    if let lane { byLane.add(connection, to: lane) } else { byEndpoint[index] = connection }
    connection.connect(ring)
    return connection
  }

  private func rotate(from endpoint: Int) {
    if current == endpoint { current = routes.endpoint(after: endpoint) }
  }

  private func take(_ completion: Completion, _ now: Instant) {
    if completion.token == Client.wakeUpToken { isListeningForWakeUp = false }
    if completion.token == Client.lookupToken { addresses.resolver.complete(completion.result) }
    guard let (id, operation) = Connection.decode(completion.token), let connection = connections[id] else { return }
    if let reason = connection.complete(ring, operation, completion, now: now) {
      connection.http.inputEnded(reason)
    }
    releaseIfDone(connection)
  }

  private func releaseIfDone(_ connection: Connection) {
    guard connection.isReleasable else { return }
    connections[connection.id] = nil
    Sockets.closeNow(connection.socket)
  }

  private func drainEvents(_ connection: Connection, _ now: Instant) {
    while connection.state != .closing, let event = connection.http.nextEvent() {
      switch event {
      case .opened:
        connection.state = .open
        if connection.lane == nil { addresses.opened(routes.endpoints[connection.endpoint], at: connection.address) }
      case .http2(let event): handle(event, on: connection, now)
      case .failed(.tls(let failure)): end(connection, failure.description, isTrusted: false, now)
      case .failed(let failure): end(connection, failure.description, now)
      case .ended: end(connection, connection.http.http2.failure ?? "the connection was closed", now)
      }
    }
    if connection.isDraining, connection.exchanges.isEmpty, connection.state == .open {
      end(connection, "the node is stopping", now)
    }
  }

  /// Closes a connection. Attempts in flight count as lost, and exchanges waiting for it are rerouted.
  private func end(_ connection: Connection, _ reason: String, isTrusted: Bool = true, _ now: Instant) {
    let endpoint = routes.endpoints[connection.endpoint]
    let text = "\(endpoint): \(reason)"
    if let lane = connection.lane {
      byLane.remove(connection, to: lane)
      close(connection, because: text, now)
      return releaseIfDone(connection)
    }
    let wasOpen = connection.state == .open
    addresses.refresh(endpoint, now)
    let triesNextAddress = !wasOpen && addresses.hasUntried(endpoint)
    // The address may have passed to another server, which the lookup will show.
    let mayHaveMoved = addresses.isResolving(endpoint)
    if !triesNextAddress { rotate(from: connection.endpoint) }
    if byEndpoint[connection.endpoint] === connection { byEndpoint[connection.endpoint] = nil }
    close(connection, because: text, now)
    redirect(from: connection.endpoint, now) { exchange in
      if triesNextAddress {
        exchange.lastReason = text
        waiting.append(exchange)
      } else if wasOpen {
        exchange.preferred = exchange.request.endpoint
        waiting.append(exchange)
      } else {
        // Treat an untrusted leader as unreachable, so that the node that named it forwards the request.
        let isNamed =
          exchange.routing == .leader(connection.endpoint) || connection.endpoint >= configuration.endpoints.count
        conclude(exchange, isTrusted || isNamed || mayHaveMoved ? .notSent(text) : .notTrusted(text), now)
      }
    }
    releaseIfDone(connection)
  }

  private func close(_ connection: Connection, because reason: String, _ now: Instant) {
    let lost = connection.exchanges
    connection.exchanges = [:]
    connection.close(ring)
    for (_, exchange) in lost { conclude(exchange, .lost(reason), now) }
  }

  /// Removes the exchanges that are waiting for a connection to `endpoint` from the queue and passes them to `body`.
  private func redirect(from endpoint: Int, _ now: Instant, _ body: (Exchange) -> Void) {
    let stranded = waiting.filter { $0.preferred == endpoint && $0.notBefore <= now }
    waiting.removeAll { $0.preferred == endpoint && $0.notBefore <= now }
    for exchange in stranded { body(exchange) }
  }

  private func handle(_ event: HTTP2ClientSession.Event, on connection: Connection, _ now: Instant) {
    switch event {
    case .response(let handle):
      stream(handle, on: connection, now)
      guard let exchange = connection.exchanges.removeValue(forKey: handle) else { return }
      let response = connection.http.http2.response(handle).map { ClientResponse($0, endpoint: connection.endpoint) }
      connection.http.http2.release(handle)
      guard let response else { preconditionFailure("a response event must have a response") }
      if !response.isSuccess, shouldLeave(connection, after: response, now) { retire(connection) }
      conclude(exchange, .responded(response), now)
    case .failed(let handle, let failure):
      stream(handle, on: connection, now)
      let cause = connection.http.http2.response(handle).flatMap {
        ClientResponse(aborted: $0, endpoint: connection.endpoint)
      }
      connection.http.http2.release(handle)
      guard let exchange = connection.exchanges.removeValue(forKey: handle) else { return }
      if let cause { return conclude(exchange, .responded(cause), now) }
      let text = "\(routes.endpoints[connection.endpoint]): \(failure)"
      conclude(exchange, failure.isUnprocessed ? .notSent(text) : .lost(text), now)
    case .draining: retire(connection)
    case .body(let handle): stream(handle, on: connection, now)
    case .head: break
    }
  }

  private func stream(_ handle: StreamHandle, on connection: Connection, _ now: Instant) {
    guard let exchange = connection.exchanges[handle], let take = exchange.takeBody,
      let response = connection.http.http2.response(handle), response.status == 200
    else { return }
    connection.http.http2.consume(handle, take(response.body))
    (exchange.hasStreamed, exchange.attemptStarted) = (true, now + .microseconds(1))
    exchange.attemptDeadline = now + .milliseconds(UInt64(exchange.request.attemptMilliseconds))
  }

  /// Returns whether the node cannot serve requests, and the endpoint's host name also leads to other nodes.
  private func shouldLeave(_ connection: Connection, after response: ClientResponse, _ now: Instant) -> Bool {
    guard !connection.isDraining, now >= connection.createdAt + Client.dwellTime,
      addresses.hasSeveral(routes.endpoints[connection.endpoint]), let problem = response.problem
    else { return false }
    return problem.isNodeSpecific && problem.leader == nil
  }

  /// Sends no further requests on a connection. It is closed after its last response.
  private func retire(_ connection: Connection) {
    connection.isDraining = true
    if let lane = connection.lane { return byLane.remove(connection, to: lane) }
    rotate(from: connection.endpoint)
    if byEndpoint[connection.endpoint] === connection { byEndpoint[connection.endpoint] = nil }
  }

  // MARK: attempt outcomes

  private func conclude(_ exchange: Exchange, _ outcome: AttemptOutcome, _ now: Instant) {
    exchange.attempts = max(exchange.attempts, 1)
    let mayHaveExecutedBefore = exchange.mayHaveExecuted
    exchange.note(outcome)
    updateRoute(of: exchange, outcome, now)
    if case .responded(let response) = outcome, let problem = response.problem, problem.isNodeSpecific,
      named(problem.leader, by: outcome) == nil
    {
      rotate(from: response.endpoint)
    }
    let decision = policy.decide(
      outcome, of: exchange.request, attempt: exchange.attempts, left: exchange.deadline - now, random: &random)
    switch exchange.hasStreamed ? .deliver : decision {
    case .deliver:
      if case .responded(var response) = outcome {
        response.mayHaveExecutedBefore = mayHaveExecutedBefore
        finish(exchange, .success(response))
      } else {
        finish(exchange, .failure(exchange.error))
      }
    case .retry(let after, let address):
      switch outcome {
      case .notSent, .notTrusted: exchange.attempts += 1
      case .responded, .lost: break
      }
      exchange.notBefore = now + after
      exchange.preferred = exchange.request.endpoint ?? named(address, by: outcome)
      waiting.append(exchange)
    }
  }

  private func finish(_ exchange: Exchange, _ result: Result<ClientResponse, ClientError>) {
    if let slot = exchange.slot { slots.release(slot) }
    exchange.finish(result)
  }

  /// Returns the endpoint for an address named in a response. Returns nil if the node named itself, as a leader does
  /// when it is shutting down.
  private func named(_ address: String?, by outcome: AttemptOutcome) -> Int? {
    guard let endpoint = address.flatMap(routes.index) else { return nil }
    if case .responded(let response) = outcome, response.endpoint == endpoint { return nil }
    return endpoint
  }

  private func pingSilentNodes(after interval: Nanoseconds, _ now: Instant) {
    for connection in connections.values where connection.state == .open && !connection.exchanges.isEmpty {
      switch connection.silence.advance(by: interval) {
      case .wait: break
      case .ping: connection.http.http2.ping()
      case .disconnect: end(connection, "the node did not respond to a ping", now)
      }
    }
  }

  /// Handles expired deadlines.
  private func sweep(_ now: Instant) {
    let expired = waiting.filter { $0.deadline <= now }
    waiting.removeAll { $0.deadline <= now }
    for exchange in expired { finish(exchange, .failure(exchange.error)) }
    for connection in connections.values where connection.state != .closing {
      if connection.state != .open, connection.openBy <= now {
        end(connection, "no connection within \(configuration.connectMilliseconds) ms", now)
      } else {
        sweep(connection, now)
      }
    }
  }

  private func sweep(_ connection: Connection, _ now: Instant) {
    var silentSince: Instant?
    for (handle, exchange) in connection.exchanges where exchange.attemptDeadline <= now {
      connection.exchanges[handle] = nil
      connection.http.http2.release(handle)
      if connection.heardAt < exchange.attemptStarted { silentSince = exchange.attemptStarted }
      conclude(exchange, .lost("\(routes.endpoints[connection.endpoint]): timed out waiting for a response"), now)
    }
    guard let silentSince else { return }
    // Each other connection to a node that hangs would cost another timeout.
    for other in connections.values
    where other.address == connection.address && other.state != .closing && other.heardAt < silentSince {
      end(other, "the node sent nothing before the attempt timed out", now)
    }
  }
}
