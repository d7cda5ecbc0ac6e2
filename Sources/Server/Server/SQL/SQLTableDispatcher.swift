import FSAPI
import FSNode
import FSPrimitives
import FSSQLTypes
import FSTables
import FSTransport

/// Passes the node's requests for tables of SQL to the workers, after finding out on whose behalf they run.
final class SQLTableDispatcher {
  private let inbox: Inbox
  private let connections: ConnectionTable
  private let identities: CredentialChecker
  private let sql: any SQLHandlers

  init(inbox: Inbox, connections: ConnectionTable, identities: CredentialChecker, sql: any SQLHandlers) {
    self.inbox = inbox
    self.connections = connections
    self.identities = identities
    self.sql = sql
  }

  /// Passes a call of the row API to SQL, with its user. The user is missing if the call was authorized for a table of
  /// the row API, which has been converted or replaced since.
  func run(_ original: SQLTableRequest, id: RequestID) {
    let call = completed(original)
    guard call.scope.user == nil, let request = call.client.flatMap({ connections.pending[$0] }),
      !request.isUnrestricted
    else { return sql.run(call, id: id) }
    guard let connection = connections.slots[Int(request.slot)], connection.number == request.connection,
      let view = connection.transport.session?.request(request.stream), identities.problem(view, connection) == nil
    else {
      return inbox.put(
        .sqlTableReplied(id, Reply(Problem(.conflict, "The table has changed, and nothing was executed: retry."))))
    }
    var checked = call
    checked.scope.user = identities.caller(view, connection).user
    sql.run(checked, id: id)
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
