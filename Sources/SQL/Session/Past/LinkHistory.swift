import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLTypes
import FSSchema
import FSTables

/// Shows how old a cluster's past states were while another cluster was the primary (Docs/Decisions/0310).
///
/// A time mark says when this cluster had a state. The row `LinkProgress` of that state says when the primary had it.
struct LinkHistory {
  private let node: NodeClient
  private let retention: Retention

  /// The lag of a working link, and the age of a mark, in microseconds.
  private static let lagMax: Int64 = 5_000_000

  init(_ node: NodeClient, _ retention: Retention) {
    self.node = node
    self.retention = retention
  }

  /// Whether the link can have brought, after a snapshot, changes that had been made well before `time`. That is in microseconds since
  /// 2000. `present` must have been issued. Throws 72000 if the versions at the snapshot are gone.
  func mayLackChanges(at snapshot: Timestamp, before time: Int64, present: Timestamp) throws -> Bool {
    guard let table = retention.linkProgressTable, let latest = try progress(in: table, at: present),
      latest.version > snapshot
    else { return false }
    guard retention.existed(table.id, at: snapshot), let position = try progress(in: table, at: snapshot)?.position
    else { return true }
    let reached: Int64 = position.time.microseconds - Microseconds.unixEpoch
    return position != latest.position && reached < time - Self.lagMax
  }

  private func progress(in table: Table, at snapshot: Timestamp) throws -> (position: TimeMark?, version: Timestamp)? {
    let request = ChangeRequest(ChangeSpan([table.id]), .scan(at: snapshot))
    let body = try HistoryScanner(node).send(.changes(request)).body
    let response = try decode(body) { (reader) throws(DecodeError) in try ChangeResponse(from: &reader) }
    guard let change = response.changes.first, let row = change.after else { return nil }
    let found = try LinkProgress(row: row, in: table)
    return (position: found.position, version: change.timestamp)
  }
}
