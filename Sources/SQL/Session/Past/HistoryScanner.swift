import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLTypes
import FSSchema
import FSTables

/// Reads stored rows at a past snapshot as a change feed does. Unlike a transaction, it also reaches the closed shards of named storage
/// that has been dropped or replaced (Docs/Decisions/0312). It checks no privileges.
package struct HistoryScanner {
  private let node: NodeClient

  /// A page ends with the row that takes it beyond this size.
  package static let pageBytes = 512 << 10
  private static let retryPause = Nanoseconds.milliseconds(50)

  package init(_ node: NodeClient) { self.node = node }

  /// Returns one page of rows, and the start of the next one unless it is the last. All keys lack the table's prefix, and the first page
  /// starts at the empty key. Throws 72000 if the versions are gone.
  package func page(of table: Table, from start: [UInt8], at snapshot: Timestamp) throws -> (
    rows: [KeyedRow], next: [UInt8]?
  ) {
    let request = ChangeRequest(ChangeSpan([table.id], start: start), .scan(at: snapshot), bytesMax: Self.pageBytes)
    let body = try send(.changes(request)).body
    node.leaveLane()
    let response = try decode(body) { (reader) throws(DecodeError) in try ChangeResponse(from: &reader) }
    let rows = response.changes.map { (change: RowChange) -> KeyedRow in
      guard let row = change.after else { preconditionFailure("a scan returns rows") }
      return KeyedRow(key: change.key, row: row)
    }
    return (rows, response.covered.end.isEmpty ? nil : response.covered.end)
  }

  /// Repeats an operation through elections, until the call's deadline.
  package func send(_ operation: Operation) throws -> Reply {
    while true {
      try node.checkInterrupt()
      let reply = try node.passToNode(operation)
      guard let problem = reply.problem else { return reply }
      guard problem.code != .snapshotTooOld, problem.code != .cursorTooOld else {
        throw SQLError(.snapshotTooOld, "the rows of that time are no longer retained")
      }
      guard problem.retry != .never, problem.code != .draining else { throw node.error(for: .problem(problem)) }
      try node.timer.sleep(Self.retryPause)
    }
  }
}
