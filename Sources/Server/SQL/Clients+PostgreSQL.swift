import FSAPI
import FSPGWire
import FSPrimitives
import FSRing
import FSSQL
import FSTransport

// Connections that speak PostgreSQL's protocol. The node's thread does the handshake and TLS, and otherwise only moves bytes to and
// from the session's thread.

/// The state of such a connection.
final class PostgreSQLConnection {
  fileprivate var handshake: Handshake? = Handshake()
  fileprivate(set) var thread: SessionThread?
  /// The `authorization` header that the password stands for, or nil for a client certificate.
  fileprivate var authorization: [UInt8]?
  /// The session's output that has not been reported as sent.
  fileprivate var unacknowledgedBytes = 0
  /// Whether the session has as much unread input as it may have.
  fileprivate(set) var isInputFull = false
}

extension Clients {
  func receivePostgreSQL(_ connection: Connection) {
    let bytes = connection.transport.takeBytes()
    guard let state = connection.postgreSQL else { return }
    guard state.handshake != nil else { return state.isInputFull = state.thread?.deliver(input: bytes) == false }
    state.handshake?.receive(bytes)
    do {
      while let event = try state.handshake?.nextEvent() { try handle(event, state, connection) }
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
    (state.handshake, state.thread, state.isInputFull) = (nil, nil, false)
    connection.transport.finish()
    markDirty(connection)
  }

  private func handle(_ event: Handshake.Event, _ state: PostgreSQLConnection, _ connection: Connection) throws {
    switch event {
    case .cancel(let key):
      // Clients send this without TLS. The key is secret, and can only cancel a statement.
      sql.cancel(key)
      close(state, connection)
    case .started(let request):
      guard context == nil || connection.transport.isEncrypted else {
        throw SQLError(
          .invalidAuthorization, "the server accepts only connections with TLS",
          hint: "Connect with sslmode=verify-full.")
      }
      if case .client = connection.transport.identity {
        try startSession(request, state, connection)
      } else {
        state.handshake?.requestPassword()
      }
    case .password(let password, let request):
      state.authorization = Array("Bearer ".utf8) + password
      try startSession(request, state, connection)
    }
  }

  /// Returns the user whom the connection's credentials identify now, or why they are not valid.
  private func user(_ state: PostgreSQLConnection, _ connection: Connection) -> Result<String, Problem> {
    (state.authorization ?? []).withUnsafeBytes { bytes in
      let (header, identity) = (state.authorization == nil ? nil : bytes, connection.transport.identity)
      return authenticator.rejection(header, identity, &connection.cachedToken, now: wallSeconds).map { .failure($0) }
        ?? .success(authenticator.user(header, identity, connection.cachedToken))
    }
  }

  private func startSession(_ request: StartupRequest, _ state: PostgreSQLConnection, _ connection: Connection) throws {
    func rejection(_ detail: String) -> SQLError {
      let (code, method): (SQLState, String) =
        state.authorization == nil ? (.invalidAuthorization, "certificate") : (.invalidPassword, "password")
      return SQLError(code, "\(method) authentication failed for user \"\(request.user)\"", detail: detail)
    }
    switch user(state, connection) {
    case .failure(let problem): throw rejection(problem.detail)
    case .success(let user):
      guard user.utf8.elementsEqual(request.user.utf8) else {
        throw rejection("The credentials belong to user \"\(user)\".")
      }
    }
    guard !isDraining else {
      throw SQLError(.cannotConnectNow, "the node is shutting down", hint: "Connect to another node.")
    }
    guard admit(connection), let handshake = state.handshake else {
      throw SQLError(.tooManyConnections, "sorry, too many clients already")
    }
    let thread: SessionThread
    do {
      thread = try sql.start(.connection, deliver: { [unowned self] in deliver($0, state, connection) }) {
        thread, engine, key in
        Backend(thread).run(engine: engine, host: thread, user: request.user, request: request, key: key)
      }
    } catch { throw SQLError(.tooManyConnections, "could not start a session: \(error)") }
    sendHandshakeOutput(state, connection)
    (state.handshake, state.thread, connection.isOpened) = (nil, thread, true)
    state.isInputFull = !thread.deliver(input: handshake.input)
  }

  private func deliver(_ message: SessionThread.Message, _ state: PostgreSQLConnection, _ connection: Connection) {
    guard !connection.isEnding else { return }
    switch message {
    case .output(let bytes):
      connection.transport.send(bytes)
      state.unacknowledgedBytes += bytes.count
    case .resumedInput: state.isInputFull = false
    case .finished: close(state, connection)
    case .event, .sweepRequested, .completed, .replied: preconditionFailure("these messages are not for the client")
    }
    markDirty(connection)
  }

  /// Lets the session continue once its output has been sent. Called after each flush.
  func acknowledgeOutput(_ state: PostgreSQLConnection, _ connection: Connection) {
    guard state.unacknowledgedBytes > 0, !connection.socket.isSending else { return }
    state.thread?.acknowledge(bytes: exchange(&state.unacknowledgedBytes, with: 0))
  }

  /// Ends a session whose credentials have expired or were revoked. Called once a second.
  func checkCredentials(_ state: PostgreSQLConnection, _ connection: Connection) {
    if let thread = state.thread, case .failure = user(state, connection) { thread.terminate(isDisconnected: false) }
  }
}
