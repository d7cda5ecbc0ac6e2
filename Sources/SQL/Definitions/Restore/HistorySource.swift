import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSSchema
import FSTables

/// Serves the cluster's own history to a restore, in place of a backup (Docs/Decisions/0313). The caller must be a superuser.
struct HistorySource {
  private let node: NodeClient

  /// The client renews its pin long before this.
  private static let pinMilliseconds: UInt32 = 300_000

  init(_ node: NodeClient) { self.node = node }

  /// Pins a past snapshot, or prolongs that pin.
  func hold(_ snapshot: Timestamp, for user: String) throws -> RestoreCall.Response {
    var response = RestoreCall.Response()
    response.snapshot = snapshot.rawValue
    response.wasPinned = try node.readRetention().owner(ofPin: snapshot) != nil
    _ = try HistoryScanner(node).send(.pinSnapshot(owner: user, milliseconds: Self.pinMilliseconds, past: snapshot))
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
    guard let table = try node.readRetention().table(named: name, at: snapshot), !table.id.isSystem else {
      throw SQLError(.undefinedTable, "the table is not retained")
    }
    var page = Array(#"{"description":"#.utf8)
    table.description.appendJSON(to: &page)
    page += #","rows":["#.utf8
    let firstRow = page.count
    var next: [UInt8]? = start
    while let position = next, page.count - firstRow < HistoryScanner.pageBytes {
      let scanned = try HistoryScanner(node).page(of: table, from: position, at: snapshot)
      for row in scanned.rows {
        if page.count > firstRow { page.append(UInt8(ascii: ",")) }
        Self.append(row, of: table, to: &page)
      }
      next = scanned.next
    }
    page.append(UInt8(ascii: "]"))
    if let next { page += #","cursor":"\#(Hex.encode(next))""#.utf8 }
    page.append(UInt8(ascii: "}"))
    return page
  }

  private static func append(_ stored: KeyedRow, of table: Table, to page: inout [UInt8]) {
    withBytes(stored.key, stored.row) { key, row in
      page.append(UInt8(ascii: "["))
      table.appendJSON(key: key, to: &page)
      page.append(UInt8(ascii: ","))
      table.appendJSON(key: key, row: row, columns: nil, to: &page)
      page.append(UInt8(ascii: "]"))
    }
  }
}
