import FSAPI
import FSSQLCatalog
import FSSQLStorage
import FSSchema
import FSTables

extension FeedCursor {
  /// Creates a page's cursor, moved past the chunks of large values that it has reached. They follow the rows of their table, and can
  /// take so long to read that a client would take the silence for a failure.
  package init(skippingChunksAfter page: FeedPage) {
    self = page.cursor
    guard var round = page.cursor.round else { return }
    func isChunk(_ key: [UInt8], of id: TableID) -> Bool {
      guard TableLayout.isChunk(key: key),
        let table = page.events.last(where: { $0.tableWithRow?.id == id })?.tableWithRow
      else { return false }
      return StorageName.parse(table.name)?.id != nil && !StorageName.isTyped(table.name)
    }
    if round.isSnapshot { round.parts.removeAll { isChunk($0.span.start, of: $0.span.tables[0]) } }
    for index in round.parts.indices {
      guard let row = ChangeRequest.row(at: round.parts[index].from), isChunk(row.key, of: row.table) else { continue }
      round.parts[index].from = row.endOfTable
    }
    self.round = round
  }
}

extension FeedEvent {
  /// The stored table, if the event has one of its rows.
  package var tableWithRow: Table? {
    switch self {
    case .change(_, let table, _), .row(_, let table, _): table
    default: nil
    }
  }
}
