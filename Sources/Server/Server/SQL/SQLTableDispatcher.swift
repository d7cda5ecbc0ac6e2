import FSAPI
import FSNode
import FSSQLCatalog
import FSSQLTypes
import FSTransport

/// Passes the node's requests for tables of SQL to the workers, after finding out on whose behalf they run.
final class SQLTableDispatcher {
  private let connections: ConnectionTable
  private let identities: CredentialChecker
  private let sql: any SQLHandlers

  init(connections: ConnectionTable, identities: CredentialChecker, sql: any SQLHandlers) {
    self.connections = connections
    self.identities = identities
    self.sql = sql
  }

  /// Passes a call of the row API to SQL, with its user. The user is missing if the call is the administrator's, or was authorized
  /// for a table of the row API, which has been converted or replaced since.
  func run(_ original: SQLTableRequest, id: RequestID) {
    var call = completed(original)
    if call.scope.user == nil { call.scope.user = call.client.flatMap(user(of:)) }
    sql.run(call, id: id)
  }

  /// Returns nil if the request has ended or its credentials have expired. The session then refuses the call.
  private func user(of client: RequestID) -> String? {
    // A watch names its user unless the administrator has opened it.
    if WatchHub.isOwn(client) { return Role.administratorName }
    guard let request = connections.pending[client] else { return nil }
    if request.isUnrestricted { return Role.administratorName }
    guard let connection = connections.slots[Int(request.slot)], connection.number == request.connection,
      let view = connection.transport.session?.request(request.stream), identities.problem(view, connection) == nil
    else { return nil }
    return identities.caller(view, connection).user
  }

  /// Adds what does not pass through the node: a large body, and the encoding of a feed's events.
  private func completed(_ call: SQLTableRequest) -> SQLTableRequest {
    guard let request = call.client.flatMap({ connections.pending[$0] }),
      let connection = connections.slots[Int(request.slot)], connection.number == request.connection
    else { return call }
    var call = call
    if case .feed = call.operation, let feed = connection.feeds[request.stream.rawValue] {
      let asMessages = feed.call != nil
      call.encodeEvents = { try FeedEvent.encode($0, asMessages: asMessages, bytes: $1) }
    } else if let body = connection.transport.session?.largeBody(of: request.stream) {
      call.operation = LargeUploads.operation(call.operation, with: body)
    }
    return call
  }
}
