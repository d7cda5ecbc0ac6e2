import FSSQLPlanner
import FSSQLTypes

/// Connects routines to the client, and to the statements that only a `StatementDispatcher` can run.
package struct NestedDispatcher {
  /// Nil for a service without a client, such as the row API. The dispatcher holds the session, which holds this.
  unowned(unsafe) var dispatcher: StatementDispatcher?

  package static var withoutClient: NestedDispatcher { NestedDispatcher(dispatcher: nil) }

  /// Runs a statement that is neither a query nor a modification, as if in a transaction block.
  func run(utility statement: PreparedStatement, _ session: SessionState) throws -> StatementResult {
    if let dispatcher { return try dispatcher.runNested(statement) }
    let client = AbsentClient()
    let activity = SessionActivity(processID: session.identity.processID, startedAt: session.node.host.wallTime)
    let own = StatementDispatcher(session, blocks: TransactionBlocks(session), client: client, activity: activity)
    return try withExtendedLifetime(client) { try own.runNested(statement) }
  }

  func endTransaction(commits: Bool) throws {
    guard let blocks = dispatcher?.blocks else {
      preconditionFailure("only a client runs CALL or DO outside a function")
    }
    if commits { try blocks.commit() } else { blocks.rollBack() }
  }

  /// Sends a notice to the client, if there is one.
  func send(_ notice: SQLError) throws { try dispatcher?.client.notify(notice) }
}

/// A routine gets the results of its statements itself, and cannot use COPY.
private final class AbsentClient: SessionClient {
  var hasCopyData: Bool { false }

  func begin(_ columns: [ResultColumn]) {}
  func send(_ rows: ResultRows) {}
  func complete(tag: CommandTag?) {}
  func notify(_ notice: SQLError) {}
  func beginCopy(isInput: Bool, isBinary: Bool, columnCount: Int) {}
  func receiveCopyData() -> UnsafeRawBufferPointer? { nil }
  func sendCopyData(_ data: [UInt8]) {}
  func endCopyOutput() {}
}
