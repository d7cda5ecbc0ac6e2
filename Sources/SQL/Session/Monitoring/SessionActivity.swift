import FSEncoding
import FSSQLTypes
import Synchronization

/// What a client's session is doing, for other threads to read.
package final class SessionActivity: Sendable {
  /// Times are in microseconds since 1970.
  package struct State {
    package var database = ""
    /// Until it is set, `database` is the default database, whichever the client has asked for.
    var hasFoundDatabase = false
    package var user = ""
    package var application = ""
    /// Nil while a statement runs.
    package var status: BlockStatus? = .idle
    /// The current statement, or else the last one.
    package var statement: StatementSummary?
    package var statementStart: Int64?
    package var transactionStart: Int64?
    package var changedAt: Int64
    var copy: CopyProgress.State?
    /// Set for a replication connection.
    package var sender: SenderStatus?
  }

  let processID: Int32
  private let startedAt: Int64
  private let endpoints: SessionEndpoints?
  package let state: SessionMutex<State>
  /// Set while the session parses a text, which is therefore not yet `State.statement`.
  package let isParsing = Atomic(false)

  package init(processID: Int32, startedAt: Int64, endpoints: SessionEndpoints? = nil) {
    self.endpoints = endpoints
    self.processID = processID
    self.startedAt = startedAt
    state = SessionMutex(State(changedAt: startedAt))
  }

  /// The row of `pg_stat_activity` as a JSON object. During a COPY, it also has that of `pg_stat_progress_copy`.
  func row(transactionID: Int64?) -> [UInt8] {
    let state = self.state.withLock { $0 }
    let name =
      switch state.status {
      case nil: "active"
      case .idle: "idle"
      case .inBlock: "idle in transaction"
      case .failed: "idle in transaction (aborted)"
      }
    var json = JSONObjectWriter()
    json.add("pid", integer: processID)
    json.add("datname", state.database)
    json.add("usename", state.user)
    json.add("application_name", state.application)
    if let endpoints {
      json.add("client_addr", endpoints.client.host)
      json.add("client_port", integer: endpoints.client.port)
      json.add("tls_version", endpoints.encryption?.version ?? "")
    }
    if let encryption = endpoints?.encryption {
      json.add("tls_cipher", encryption.cipher)
      json.add("tls_bits", integer: encryption.bits)
    }
    json.add("backend_start", integer: startedAt)
    json.add("xact_start", integer: state.transactionStart)
    json.add("query_start", integer: state.statementStart)
    json.add("state_change", integer: state.changedAt)
    json.add("state", name)
    json.add("backend_xid", integer: transactionID.map { UInt32(truncatingIfNeeded: $0) })
    json.add("query_id", integer: state.statement?.fingerprint)
    json.add("query", state.statement?.text ?? "")
    state.copy?.add(to: &json)
    state.sender?.add(to: &json)
    return json.finish()
  }
}
