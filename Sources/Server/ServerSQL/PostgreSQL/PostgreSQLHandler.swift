import FSAPI
import FSNode
import FSPGWire
import FSPrimitives
import FSRing
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSServer
import FSTransport

/// The state of a connection that speaks PostgreSQL's protocol.
final class PostgreSQLConnection: PostgreSQLClient {
  fileprivate var handshake: Handshake? = Handshake()
  fileprivate(set) var fiber: SessionFiber?
  fileprivate var credentials = Credentials.certificate
  /// Whether the handshake waits for the access policy or for `Passwords`.
  fileprivate var isWaiting = false
  /// Whether the proof of SCRAM was found wrong. The response may still be delayed.
  fileprivate var hasWrongProof = false
  /// The user who has logged in, and its `Role.incarnation`.
  fileprivate var user = ""
  fileprivate var incarnation: UInt64?
  fileprivate(set) var loggedInAt = Instant.never
  fileprivate var hasMoved = false
  /// Whether the cluster has accepted writes during the session, and no end of the session has been requested since.
  fileprivate var hasSeenPrimary = false
  /// The session's output that has not been reported as sent.
  fileprivate var unacknowledgedBytes = 0
  fileprivate(set) var isInputFull = false

  var hasSession: Bool { fiber != nil }

  func disconnect() { fiber?.terminate(isDisconnected: true) }

  /// Only `PostgreSQLHandler` creates clients. A checked cast would cost each statement two calls of the runtime.
  @inline(__always) static func of(_ client: any PostgreSQLClient) -> PostgreSQLConnection {
    unsafeDowncast(client, to: PostgreSQLConnection.self)
  }

  /// Returns nil if the connection speaks another protocol.
  @inline(__always) static func of(_ connection: Connection) -> PostgreSQLConnection? {
    connection.postgreSQL.map { of($0) }
  }
}

private enum Credentials {
  case certificate
  /// The `authorization` header that the password stands for.
  case token([UInt8])
  case scram(ScramExchange)

  var kind: LoginCredential {
    switch self {
    case .certificate: .certificate
    case .token: .token
    case .scram: .password
    }
  }
}

/// The result of one event of a handshake. An event that waits is handled again later.
private enum HandshakeProgress {
  case handled
  case awaitsPolicy
  /// `Passwords` delays the check or its failure, for a limited time.
  case awaitsPassword
}

/// Serves the connections that speak PostgreSQL's protocol.
///
///     open ─► handshake: startup message, token, certificate or SCRAM ─► session ─► close
///
/// The handler does the handshake. After that it only moves bytes to and from the session's fiber, with backpressure in
/// both directions, and ends the session when its credentials are no longer valid. It uses nothing of the HTTP request path.
final class PostgreSQLHandler {
  private let lanes: Lanes
  private let clock: TurnClock
  private let node: Node
  private let availability: Availability
  private let connections: ConnectionTable
  private let sql: SQLSessions
  private let access: AccessControl
  private let identities: CredentialChecker
  /// False only with the setting `insecure`.
  private let requiresTLS: Bool

  init(
    lanes: Lanes, clock: TurnClock, node: Node, availability: Availability, connections: ConnectionTable,
    sql: SQLSessions, access: AccessControl, identities: CredentialChecker, requiresTLS: Bool
  ) {
    self.lanes = lanes
    self.clock = clock
    self.node = node
    self.availability = availability
    self.connections = connections
    self.sql = sql
    self.access = access
    self.identities = identities
    self.requiresTLS = requiresTLS
  }

  private var now: Instant { clock.now }

  /// With this startup parameter set to `token`, a role that has a password can present a token instead.
  private static let authenticationParameter = "filestore.authentication"
  private static let handshakeBytesMax = 64 << 10
  /// The plaintext of one TLS record. Like PostgreSQL's own records, it fits in the space that libpq reserves for a read.
  private static let recordBytesMax = 8 << 10

  /// Takes over a connection whose first bytes belong to PostgreSQL's protocol.
  func open(_ connection: Connection) { connection.postgreSQL = PostgreSQLConnection() }

  /// Handles the bytes that have arrived on a connection.
  func receive(_ connection: Connection) {
    guard let state = PostgreSQLConnection.of(connection) else { return }
    if let fiber = state.fiber {
      state.isInputFull = !fiber.deliverInput { connection.transport.moveBytes(to: &$0) }
      return
    }
    let bytes = connection.transport.takeBytes()
    guard state.handshake != nil else { return }
    state.handshake?.receive(bytes)
    guard !state.isWaiting else {
      state.isInputFull = state.handshake?.input.count ?? 0 > Self.handshakeBytesMax
      return
    }
    continueHandshake(from: nil, since: now, state, connection)
  }

  /// `first` is an event that has waited since `start`.
  private func continueHandshake(
    from first: Handshake.Event?, since start: Instant, _ state: PostgreSQLConnection, _ connection: Connection
  ) {
    do {
      var waiting = first
      while let event = try waiting.take() ?? state.handshake?.nextEvent() {
        let progress = try handle(event, since: start, state, connection)
        guard progress != .handled else { continue }
        state.isWaiting =
          (progress == .awaitsPassword || now < start + .seconds(5))
          && access.wait(at: now) { [unowned self] in
            guard !connection.isEnding else { return }
            state.isWaiting = false
            state.isInputFull = false
            continueHandshake(from: event, since: start, state, connection)
            connections.markDirty(connection)
          }
        guard !state.isWaiting else { break }
        throw SQLError(
          .cannotConnectNow, "the node cannot read the roles", hint: "Connect to another node, or retry later.")
      }
      sendHandshakeOutput(state, connection)
    } catch {
      state.handshake?.output.report(SQLError(error).with(severity: .fatal))
      sendHandshakeOutput(state, connection)
      close(state, connection)
    }
  }

  private func sendHandshakeOutput(_ state: PostgreSQLConnection, _ connection: Connection) {
    connection.transport.send(state.handshake?.output.bytes ?? [])
    state.handshake?.output.bytes = []
  }

  private func close(_ state: PostgreSQLConnection, _ connection: Connection) {
    state.handshake = nil
    state.fiber = nil
    state.isInputFull = false
    connection.transport.finish()
    connections.markDirty(connection)
  }

  private func handle(
    _ event: Handshake.Event, since start: Instant, _ state: PostgreSQLConnection, _ connection: Connection
  )
    throws -> HandshakeProgress
  {
    switch event {
    case .cancel(let key):
      // Clients send this without TLS. The key is secret, and can only cancel a statement.
      cancel(key, state, connection)
      return .handled
    case .started(let request): return try chooseMethod(request, since: start, state, connection)
    case .password(let password, let request):
      state.credentials = .token(Array("Bearer ".utf8) + password)
      // Every token has this prefix. Any other text was meant as a password.
      guard password.starts(with: "fst".utf8) || Self.requestsToken(request) else {
        var error = rejectLogin(request, "The role has no password.", state, connection)
        error.hint = "Set one with `fscluster users passwd`, or give a token from `fscluster token` as the password."
        throw error
      }
      return try logIn(request, state, connection)
    case .scram(let message, let request):
      guard case .scram(let exchange) = state.credentials else {
        let verifier = access.passwords.verifier(of: request.user, now: clock.wallSeconds)
        let binding = state.handshake?.binding ?? .notOffered
        let exchange = try ScramExchange(message, verifier: verifier, nonce: Entropy.bytes(18), binding: binding)
        state.credentials = .scram(exchange)
        state.handshake?.continueScram(exchange.challenge)
        return .handled
      }
      guard access.lease.isValid(at: now) else { return .awaitsPolicy }
      var signature: [UInt8]?
      let attempt = LoginAttempt(user: request.user, address: connection.address, start: start)
      let outcome = try access.passwords.checkProof(attempt, hasFailed: &state.hasWrongProof) {
        // The password may have changed during the exchange.
        let isCurrent = exchange.verifier == access.passwords.verifier(of: request.user, now: clock.wallSeconds)
        signature = try isCurrent ? exchange.finish(message) : nil
        return signature != nil
      }
      guard outcome != .pending else { return .awaitsPassword }
      guard outcome == .accepted, let signature else {
        throw rejectLogin(request, outcome == .throttled ? Problem.throttledLogin.detail : nil, state, connection)
      }
      state.handshake?.finishScram(signature)
      return try logIn(request, state, connection)
    }
  }

  /// Closes the connection only after all lanes have acted. A client waits for that before it sends its next statement, which a late
  /// request would cancel.
  private func cancel(_ key: CancelKey, _ state: PostgreSQLConnection, _ connection: Connection) {
    state.handshake = nil
    do throws(Problem) {
      try lanes.gather({ $0.sql.sessions.cancel(processID: key.processID, secret: key.secret) }) { [unowned self] _ in
        if !connection.isEnding { close(state, connection) }
      }
    } catch {
      // A lane hangs, but the session may be in another one.
      lanes.runInAll { $0.sql.sessions.cancel(processID: key.processID, secret: key.secret) }
      close(state, connection)
    }
  }

  /// A role without a password presents a token. A missing role is treated like one with a password.
  private func chooseMethod(
    _ request: StartupRequest, since start: Instant, _ state: PostgreSQLConnection, _ connection: Connection
  )
    throws -> HandshakeProgress
  {
    guard !requiresTLS || connection.transport.isEncrypted else {
      throw SQLError(
        .invalidAuthorization, "the server accepts only connections with TLS", hint: "Connect with sslmode=verify-full."
      )
    }
    try checkAvailability()
    let isAdministrator = request.user == Role.administratorName
    guard
      isAdministrator && (!access.lease.isStored || access.lease.isCutOff(at: now))
        || access.lease.isConfirmed(since: start, at: now)
    else { return .awaitsPolicy }
    if case .client = connection.transport.identity { return try logIn(request, state, connection) }
    let role = access.lease.policy.role(named: request.user)
    if role != nil && role?.password == nil || Self.requestsToken(request) {
      state.handshake?.requestPassword()
    } else {
      state.handshake?.requestScram(certificateHash: connection.transport.channelBinding)
    }
    return .handled
  }

  private static func requestsToken(_ request: StartupRequest) -> Bool {
    request.parameters.contains { $0 == (Self.authenticationParameter, "token") }
  }

  /// Returns why the connection's token or certificate does not identify `user` now.
  private func credentialsProblem(_ user: String, _ state: PostgreSQLConnection, _ connection: Connection) -> String? {
    func check(_ header: UnsafeRawBufferPointer?) -> String? {
      if let problem = identities.problem(header, connection, since: .zero) { return problem.detail }
      let owner = identities.user(header, connection)
      return owner.utf8.elementsEqual(user.utf8) ? nil : "The credentials belong to user \"\(owner)\"."
    }
    switch state.credentials {
    case .certificate: return check(nil)
    case .token(let header): return header.withUnsafeBytes { check($0) }
    case .scram: return nil
    }
  }

  private func rejectLogin(
    _ request: StartupRequest, _ detail: String?, _ state: PostgreSQLConnection, _ connection: Connection
  )
    -> SQLError
  {
    if access.isAuditing {
      access.auditor.record(
        .loginFailed, detail ?? "The password is wrong.", user: request.user, address: connection.address)
    }
    let (code, method): (SQLState, String) =
      if case .certificate = state.credentials { (.invalidAuthorization, "certificate") } else {
        (.invalidPassword, "password")
      }
    return SQLError(code, "\(method) authentication failed for user \"\(request.user)\"", detail: detail)
  }

  private func logIn(_ request: StartupRequest, _ state: PostgreSQLConnection, _ connection: Connection) throws
    -> HandshakeProgress
  {
    if let detail = credentialsProblem(request.user, state, connection) {
      throw rejectLogin(request, detail, state, connection)
    }
    guard connection.cachedToken.isAdministrator || access.lease.isValid(at: now) else { return .awaitsPolicy }
    let role = access.lease.policy.role(named: request.user)
    guard let role, role.canLogIn else {
      let message = "role \"\(request.user)\" \(role == nil ? "does not exist" : "is not permitted to log in")"
      _ = rejectLogin(request, message, state, connection)
      throw SQLError(.invalidAuthorization, message)
    }
    if access.failsClosed(for: request.user), !access.auditor.queue.isHealthy {
      throw SQLError(
        .cannotConnectNow, "the node cannot write audit records", detail: "The parameter audit_fail_closed is on.",
        hint: "Connect to another node.")
    }
    state.user = request.user
    state.incarnation = role.incarnation
    try startSession(request, isSuperuser: role.isSuperuser, state, connection)
    if access.isAuditing {
      access.auditor.record(.login, state.credentials.kind.rawValue, user: request.user, address: connection.address)
    }
    return .handled
  }

  /// Throws 57P03, which is the only error after which libpq tries its next host.
  private func checkAvailability() throws {
    let stopping = availability.isDraining ? "the node is shutting down" : nil
    guard let obstacle = stopping ?? availability.obstacleToSessions else { return }
    throw SQLError(.cannotConnectNow, obstacle, hint: "Connect to another node.")
  }

  private func startSession(
    _ request: StartupRequest, isSuperuser: Bool, _ state: PostgreSQLConnection, _ connection: Connection
  ) throws {
    try checkAvailability()
    guard connections.admit(connection) || isSuperuser && connections.reserve.admitsSuperuserSession,
      let handshake = state.handshake
    else {
      throw SQLError(
        .tooManyConnections, "sorry, too many clients already",
        hint: "Connect to another node. A superuser can end sessions with `fscluster sql` and pg_terminate_backend.")
    }
    let request = withDefaultParameters(request)
    let fiber: SessionFiber
    let credential = state.credentials.kind
    let endpoints = Self.endpoints(of: connection)
    do throws(SQLSessions.StartError) {
      fiber = try sql.start(
        .connection, for: .role(request.user), deliver: { [unowned self] in deliver($0, state, connection) }
      ) {
        fiber, engine, key in
        fiber.endpoints = endpoints
        Backend(fiber, host: fiber).run(
          engine: engine, user: request.user, credential: credential, request: request, key: key)
      }
    } catch .refused(let owner) {
      throw TrapLedger.rejection(of: owner)
    } catch { throw SQLError(.tooManyConnections, "could not start a session: \(error)") }
    sendHandshakeOutput(state, connection)
    state.handshake = nil
    state.fiber = fiber
    state.loggedInAt = now
    state.hasSeenPrimary = availability.acceptsWrites
    connection.isOpened = true
    state.isInputFull = !fiber.deliverInput { $0 += handshake.input }
  }

  /// Returns nil if the client has already disconnected.
  private static func endpoints(of connection: Connection) -> SessionEndpoints? {
    guard let client = try? SocketAddress(peerOf: connection.socket.descriptor),
      let server = try? SocketAddress(boundTo: connection.socket.descriptor)
    else { return nil }
    return SessionEndpoints(
      client: (client.host, client.port), server: (server.host, server.port),
      encryption: connection.transport.encryption)
  }

  /// Continues a session that `SessionMover` has sent from another lane.
  func install(_ state: PostgreSQLConnection, _ connection: Connection) {
    guard let fiber = state.fiber else { preconditionFailure("only a connection with a session moves") }
    connection.postgreSQL = state
    connection.isOpened = true
    connection.isAuthenticated = true
    connection.isAdmitted = true
    state.hasMoved = true
    sql.install(fiber) { [unowned self] in deliver($0, state, connection) }
    // The session has missed what the lanes announced while it was on its way.
    checkCredentials(state, connection)
    if availability.isDraining { fiber.stopAfterTransaction(.nodeStops) }
    endIfUnserved(state, connection, obstacle: availability.obstacleToSessions)
  }

  private func withDefaultParameters(_ request: StartupRequest) -> StartupRequest {
    let timeouts = [
      ("idle_in_transaction_session_timeout", node.settings.sqlIdleInTransactionTimeout),
      ("idle_session_timeout", node.settings.sqlIdleTimeout),
    ]
    var request = request
    for (name, timeout) in timeouts where timeout > .zero {
      request.nodeDefaults.append((name, "\(timeout.wholeMilliseconds)ms"))
    }
    return request
  }

  /// The transport encrypts each call separately.
  @inline(never) private func sendInRecords(_ bytes: [UInt8], _ connection: Connection) {
    for start in stride(from: 0, to: bytes.count, by: Self.recordBytesMax) {
      connection.transport.send(Array(bytes[start...].prefix(Self.recordBytesMax)))
    }
  }

  private func deliver(_ message: SessionFiber.Message, _ state: PostgreSQLConnection, _ connection: Connection) {
    guard !connection.isEnding else { return }
    switch message {
    case .output(let bytes):
      if bytes.count > Self.recordBytesMax, connection.transport.isEncrypted {
        sendInRecords(bytes, connection)
      } else {
        connection.transport.send(bytes)
      }
      state.unacknowledgedBytes += bytes.count
    case .resumedInput: state.isInputFull = false
    case .trapped(let error):
      guard state.fiber?.isInsideMessage == false else { break }
      var message = MessageWriter()
      message.report(error)
      connection.transport.send(message.bytes)
    case .finished: if state.fiber != nil { close(state, connection) }
    case .completed, .replied: preconditionFailure("these messages are not for the client")
    }
    connections.markDirty(connection)
  }

  /// Lets the session continue once its output has been sent. Called after each flush.
  func acknowledgeOutput(_ state: PostgreSQLConnection, _ connection: Connection) {
    guard state.unacknowledgedBytes > 0, !connection.socket.isSending else { return }
    state.fiber?.acknowledge(bytes: exchange(&state.unacknowledgedBytes, with: 0))
  }

  /// Ends a session whose token or certificate has expired or was revoked, or whose role can no longer log in, or that was
  /// terminated while it moved between lanes. Called once a second.
  func checkCredentials(_ state: PostgreSQLConnection, _ connection: Connection) {
    guard let fiber = state.fiber else { return }
    // This renews the lease for the next call.
    if !connection.cachedToken.isAdministrator { _ = access.lease.isValid(at: now) }
    if let problem = credentialsProblem(state.user, state, connection) {
      let kind = if case .certificate = state.credentials { "client certificate" } else { "token" }
      let message = "terminating connection because its \(kind) is no longer valid"
      return fiber.terminate(reporting: SQLError(.adminShutdown, message, detail: problem))
    }
    let role = access.lease.policy.role(named: state.user)
    guard
      role?.canLogIn != true || role?.incarnation != state.incarnation
        || state.hasMoved && sql.shared.moved.isTerminated(fiber.key.processID)
    else { return }
    fiber.terminate(isDisconnected: false)
  }

  /// Ends the sessions that this node cannot serve, so that pools and clients with several hosts connect elsewhere.
  func endUnservedSessions() {
    let obstacle = availability.obstacleToSessions
    for case let connection? in connections.slots where !connection.isEnding {
      if let state = PostgreSQLConnection.of(connection) { endIfUnserved(state, connection, obstacle: obstacle) }
    }
  }

  private func endIfUnserved(_ state: PostgreSQLConnection, _ connection: Connection, obstacle: String?) {
    guard let fiber = state.fiber else { return }
    if let obstacle {
      // The handler sends the error itself, because a session that waits for a commit cannot be interrupted.
      let error = SQLError(
        .connectionFailure, "terminating connection because \(obstacle)",
        detail: "The outcome of a commit in progress is unknown. Any other open transaction is rolled back.",
        hint: "Connect to another node.")
      var message = MessageWriter()
      message.report(error.with(severity: .fatal))
      fiber.terminate(isDisconnected: true)
      if !fiber.isInsideMessage { connection.transport.send(message.bytes) }
      close(state, connection)
    } else if availability.acceptsWrites {
      state.hasSeenPrimary = true
    } else if availability.isStandby, exchange(&state.hasSeenPrimary, with: false) {
      // The node still works, so the client can learn the outcome of its transaction.
      fiber.stopAfterTransaction(.primaryMoved)
    }
  }
}
