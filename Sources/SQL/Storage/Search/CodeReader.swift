import FSAPI
import FSSQLTypes
import FSTables
import FSVectors

/// Reads the entries of an approximate index in the order of their keys.
///
/// Blocks of entries are read directly if possible. Otherwise the shards compute the bounds of a query, and return only the entries that
/// are wanted.
struct CodeReader {
  let index: TableLayout
  let query: CodeQuery
  /// Whether the shards may run programs, which see only committed rows.
  let usesPrograms: Bool
  let environment: any StorageEnvironment

  private static var blockRows: Int { 4_000 }
  /// The memory of a block with its words, its codes and its bounds, which the caller reserves.
  static var blockBytes: Int { 1 << 20 }

  /// Calls `visit` with each block of a range. The entries whose bounds are not `wanted` may be missing.
  func read(_ range: KeyRange, wanted: () -> ClosedRange<Float>, visit: (CellColumn) throws -> Void) throws {
    let storage = environment.storage
    let block = RowBlock(keepsKeys: false)
    func take(_ entries: CellColumn) throws {
      environment.charge(work: entries.count + block.byteCount / 256)
      try withExtendedLifetime(block) { try visit(entries) }
    }
    let reader = RangeReader()
    var ranges = [range]
    reader.begin(&ranges, .ifSerializable, storage)
    while !reader.isFinished {
      try environment.checkInterrupt()
      if try reader.readDirectly(rowsMax: Self.blockRows, into: block, storage) {
        try take(block.rows)
      } else if usesPrograms {
        try readInShards(reader.current, wanted: wanted, into: block, visit: take)
        reader.advance(to: nil)
      } else {
        try reader.request(rowsMax: SQLLimits.batchRowsMax, into: block, storage)
        try take(block.rows)
      }
    }
  }

  private func readInShards(
    _ range: KeyRange, wanted: () -> ClosedRange<Float>, into block: RowBlock, visit: (CellColumn) throws -> Void
  ) throws {
    let first = ScanProgram(selectingCodesOf: query, within: wanted())
    guard let cells = CellLocator(.wholeRows, columns: first.columns, in: index.stored) else { throw index.corruption }
    let shards = ShardScan(first, on: range, isReadToEnd: false, index, environment)
    while shards.hasSeveralParts || shards.rest != nil {
      shards.program = ScanProgram(selectingCodesOf: query, within: wanted())
      guard cells.locate(try shards.next(limit: ScanResult.countMax, resultsRead: 0), in: block),
        cells[0].hasOnlyValues
      else { throw index.corruption }
      try withExtendedLifetime(cells) { try visit(cells[0]) }
    }
  }
}
