import FSAPI
import FSNode
import FSPrimitives
import FSTransport

/// Serves the connections and requests of one lane that need an SQL session.
package protocol SQLHandlers: AnyObject {
  // MARK: - PostgreSQL's protocol

  /// Takes over a connection whose first bytes belong to PostgreSQL's protocol.
  func open(_ connection: Connection)
  /// Continues a session that has arrived from another lane.
  func install(_ client: any PostgreSQLClient, _ connection: Connection)
  /// Handles the bytes that have arrived on a connection.
  func receive(_ connection: Connection)
  /// Lets the session continue once its output has been sent. Call it after each flush.
  func acknowledgeOutput(_ client: any PostgreSQLClient, _ connection: Connection)
  /// Ends a session whose credentials are no longer valid. Call it once a second, and after a change of the access policy.
  func checkCredentials(_ client: any PostgreSQLClient, _ connection: Connection)
  /// Ends the sessions that `Availability` rules out. Call it once a second, and after a change of the quorum or the cluster's role.
  func endUnservedSessions()
  /// Proposes moves of sessions to other lanes. Call it once a second if there are several lanes.
  func moveSessions(utilizationPercent: Int, at now: Instant)

  // MARK: - Authorized requests over HTTP and gRPC

  func serve(
    _ request: SQLRequest, _ head: RequestHead, _ view: RequestView, _ handle: StreamHandle, _ connection: Connection,
    _ session: ServerSession)
  func serve(
    _ call: AccessCall, _ head: RequestHead, _ view: RequestView, _ handle: StreamHandle, _ connection: Connection,
    _ session: ServerSession)
  func serve(
    _ call: RestoreCall, _ head: RequestHead, _ view: RequestView, _ handle: StreamHandle, _ connection: Connection,
    _ session: ServerSession)
  func serve(
    _ call: CheckCall, _ head: RequestHead, _ view: RequestView, _ handle: StreamHandle, _ connection: Connection,
    _ session: ServerSession)
  /// `database` is nil for the default database. The node must be ready.
  func serveLeaderProbe(database: String?, _ handle: StreamHandle, _ connection: Connection)
  func serveWarnings(snapshotAgeSeconds: UInt64, _ handle: StreamHandle, _ connection: Connection)

  // MARK: - The row API on tables of SQL

  /// Sets the function that sends the reply of a direct call to its client.
  func deliverDirectReplies(to deliver: @escaping (RequestID, Reply) -> Void)
  /// Offers a request that has a scope, or is the administrator's. Returns false if the caller must pass it to the node.
  func takeDirectCall(_ request: Request, isAdministrator: Bool) -> Bool
  /// Takes the node's reply if it is for the batch of a direct write. Returns false if the caller must deliver it.
  func takeDirectReply(_ reply: Reply, to id: RequestID) -> Bool
  /// Runs a call that the node has passed to SQL. The reply goes to the inbox.
  func run(_ request: SQLTableRequest, id: RequestID)
  /// Call it once a second.
  func releaseIdleWorkers()

  /// The use of the sessions for statements and for the row API.
  var usage: [LimitUsage] { get }
}

/// The components that `SQLHandlers` share with the other handlers of their lane.
package struct SQLHandlerParts {
  package let lanes: Lanes
  package let clock: TurnClock
  package let limits: EdgeLimits
  package let availability: Availability
  package let admission: AdmissionController
  package let scheduler: InputScheduler
  package let connections: ConnectionTable
  package let access: AccessControl
  package let identities: CredentialChecker
  package let replies: ReplyWriter
  /// False only with the setting `insecure`.
  package let requiresTLS: Bool
}

/// The state of a connection that speaks PostgreSQL's protocol.
package protocol PostgreSQLClient: AnyObject {
  /// False before the login, and after the session has ended.
  var hasSession: Bool { get }
  /// Whether the session has as much unread input as it may have.
  var isInputFull: Bool { get }
  /// Ends the session, because its connection has closed.
  func disconnect()
}

/// The response to a statement over HTTP or gRPC.
package protocol StatementResponse: AnyObject {
  /// Lets the session produce more output.
  func drained()
  /// Ends the session, because its stream has closed.
  func disconnect()
}
