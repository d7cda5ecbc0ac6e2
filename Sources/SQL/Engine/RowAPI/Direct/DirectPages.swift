import FSAPI
import FSPrimitives
import FSSQLSession
import FSSQLStorage
import FSSchema
import FSTables

/// Reads a page of a scan from a shard that this lane leads, at a local snapshot. It copies and prints one block of rows at a time.
final class DirectPages {
  private let node: NodeClient
  private let block = RowBlock(keepsKeys: true)

  private static var stepRows: Int { 8 }
  private static var blockLimits: RowBlock.Limits { RowBlock.Limits(rows: 128, bytes: 24 << 10, lookups: 64) }

  init(_ node: NodeClient) { self.node = node }

  /// Returns the JSON page that `RowReads` would. Throws to decline.
  ///
  /// The table must be in its catalog's shard, so that a later read at the page's snapshot finds the same definition.
  func read(
    _ scan: ScanQuery, of table: RowTable, columns: [Int], bytesMax: Int,
    _ transaction: SQLTransaction
  ) throws -> Reply {
    let layout = try table.layout()
    let range = try RowReads.range(scan, types: table.keyTypes, table, layout)
    let limit = try scan.limit.map { try $0.withBytes { try ReadWriter.limit($0, table.facade) } }
    guard let catalog = node.directory.table(named: node.identity.database.catalogName),
      let snapshot = node.local?.takeLocalSnapshot(of: [layout.stored.id, catalog.id], in: .main)
    else { throw Declined() }
    defer {
      if let local = node.local { local.releaseSnapshot(in: .main) } else { node.host.rollBack(.main) }
    }
    guard try transaction.isCatalogKnownToBeLatest() else { throw Declined() }
    let printer = ResponsePrinter(table: table.facade, columns: columns, format: .json)
    var reply = Reply(outcome: .result)
    var count = 0
    let stepValues = Self.stepRows * table.allPositions.count
    let rest = try visitRows(in: range, limit: limit ?? TableLimits.scanRowsDefault, at: snapshot) { row in
      if count == 0 {
        // The last term is for the cursor, which has two bounds in base64.
        reply.body.reserveCapacity(
          min(bytesMax, 2 * block.byteCount) + 2 * (range.lower.count + range.upper.count) + 128)
        printer.openList(&reply.body)
      } else {
        guard reply.body.count < min(bytesMax, RowReads.pageBytes) else { return false }
        printer.separate(&reply.body)
      }
      guard try table.printer.append(row, of: table, columns: columns, as: .json, to: &reply.body) else {
        throw Declined()
      }
      count += 1
      if count % Self.stepRows == 0 { DirectLimits.endStep(on: node, values: stepValues, bytes: 0) }
      return true
    }
    if count == 0 { printer.openList(&reply.body) }
    let cursor = rest.map { ScanCursor($0).encoded(layout.stored) }
    printer.closeList(cursor: cursor, &reply.body)
    guard reply.body.count <= TableLimits.pageBytesMax else { throw Declined() }
    reply.snapshot = snapshot
    return reply
  }

  /// Passes rows to `take` until it returns false, or until as many have been read as one request to a shard returns. Returns the
  /// rest of the range.
  private func visitRows(
    in range: KeyRange, limit: Int, at snapshot: Timestamp, take: (UnsafeRawBufferPointer) throws -> Bool
  ) throws -> KeyRange? {
    guard !range.isEmpty else { return nil }
    var rest = range
    var rowsLeft = limit
    var bytesLeft = TransactionLimits.responseBytes
    while true {
      var limits = Self.blockLimits
      limits.rows = min(limits.rows, rowsLeft)
      block.begin(limits)
      let outcome = node.local?.scan(rest, at: snapshot, in: .main, into: block) ?? .declined
      if case .declined = outcome { throw Declined() }
      DirectLimits.endStep(on: node, values: 16 * block.lookups, bytes: block.byteCount)
      for index in 0..<block.count {
        let row = block.row(at: index)
        guard bytesLeft > 0, try take(row) else {
          return index == 0 ? rest : range.rest(after: range.through(Array(block.key(at: index - 1))))
        }
        bytesLeft -= block.key(at: index).count + StoredValue.headerBytes + row.count
      }
      guard case .partial(let next) = outcome else { return nil }
      rest = next
      rowsLeft -= block.count
      if rowsLeft == 0 { return rest }
    }
  }
}
