import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSSchema
import FSTables

/// Serves the cluster's own history to a restore, in place of a backup (Docs/Decisions/0313). The caller must be a superuser.
///
/// It reads as the snapshot of a change feed does, because only such a read reaches the closed shards of a dropped table.
struct HistorySource {
  private let node: NodeClient

  /// The client renews its pin long before this.
  private static let pinMilliseconds: UInt32 = 300_000
  /// A page ends after the request that takes it beyond this size.
  private static let pageBytes = 512 << 10
  private static let retryPause = Nanoseconds.milliseconds(50)

  init(_ node: NodeClient) { self.node = node }

  /// Pins a past snapshot, or prolongs that pin.
  func hold(_ snapshot: Timestamp, for user: String) throws -> RestoreCall.Response {
    var response = RestoreCall.Response()
    response.snapshot = snapshot.rawValue
    response.wasPinned = try node.readRetention().owner(ofPin: snapshot) != nil
    _ = try send(.pinSnapshot(owner: user, milliseconds: Self.pinMilliseconds, past: snapshot))
    return response
  }

  /// Returns `{"description":{…},"rows":[[key,row],…],"cursor":"…"}`, in which the last page has no cursor.
  ///
  /// Throws 42P01 if no retained table had this name at the snapshot, and 72000 if its versions are gone.
  func read(_ past: RestoreCall.Past) throws -> [UInt8] {
    try node.require(.fourth, for: "reading the past")
    guard let snapshot = UInt64(past.point).map({ Timestamp($0) }), let name = past.storage,
      let start = Hex.decode((past.cursor ?? "").utf8)
    else { throw SQLError.invalidParameter("a read of the history needs a snapshot and a stored table") }
    guard let (table, createdAt) = try node.readRetention().firstTable(named: name, after: snapshot),
      createdAt <= snapshot, !table.id.isSystem
    else { throw SQLError(.undefinedTable, "the table is not retained") }
    var page = Array(#"{"description":"#.utf8)
    table.description.appendJSON(to: &page)
    page += #","rows":["#.utf8
    let firstRow = page.count
    var next: [UInt8]? = start
    while let position = next, page.count - firstRow < Self.pageBytes {
      let response = try scan(table, from: position, at: snapshot)
      node.leaveLane()
      for change in response.changes {
        if page.count > firstRow { page.append(UInt8(ascii: ",")) }
        Self.append(change, of: table, to: &page)
      }
      next = response.covered.end.isEmpty ? nil : response.covered.end
    }
    page.append(UInt8(ascii: "]"))
    if let next { page += #","cursor":"\#(Hex.encode(next))""#.utf8 }
    page.append(UInt8(ascii: "}"))
    return page
  }

  private static func append(_ change: RowChange, of table: Table, to page: inout [UInt8]) {
    guard let after = change.after else { preconditionFailure("a scan returns rows") }
    withBytes(change.key, after) { key, row in
      page.append(UInt8(ascii: "["))
      table.appendJSON(key: key, to: &page)
      page.append(UInt8(ascii: ","))
      table.appendJSON(key: key, row: row, columns: nil, to: &page)
      page.append(UInt8(ascii: "]"))
    }
  }

  private func scan(_ table: Table, from start: [UInt8], at snapshot: Timestamp) throws -> ChangeResponse {
    let request = ChangeRequest(ChangeSpan([table.id], start: start), .scan(at: snapshot), bytesMax: Self.pageBytes)
    let body = try send(.changes(request)).body
    return try decode(body) { (reader) throws(DecodeError) in try ChangeResponse(from: &reader) }
  }

  /// Repeats an operation through elections, until the call's deadline.
  private func send(_ operation: Operation) throws -> Reply {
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
