import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Supplies the ranges of a skip scan. It seeks the next value of the skipped column, and applies the conditions within that value.
///
///     index (a, b), b = 7:     seek ─► a = 1     read (1, 7)     seek after a = 1 ─► a = 4     read (4, 7)     seek ─► end
///
/// A serializable transaction validates the keys that a seek has passed, because a new value among them could add rows.
final class SkippingKeys: KeySource {
  /// The position of the skipped column in the index.
  private let column: Int
  private let decoder: TupleDecoder
  /// With more values, the statistics were wrong, and the rest of the index is read without seeks.
  private let seeksMax: Int
  private let reader = RangeReader()
  private let block = RowBlock(keepsKeys: true)
  /// The keys whose values have yet to be found. Nil before the first seek.
  private var rest: KeyRange?
  private var seeks = 0

  /// Returns nil unless the scan skips a column.
  init?(_ scan: Scan) {
    guard let column = scan.access.prefix.firstIndex(where: { $0.isSkipped }),
      case .skipped(let expected) = scan.access.prefix[column].kind,
      let index = scan.access.index ?? scan.table.primaryKey
    else { return nil }
    self.column = column
    decoder = TupleDecoder(scan.table, positions: [scan.table.position(ofColumn: index.columns[column].id)])
    seeksMax = 64 + 8 * expected
  }

  func supply(_ keys: ScanKeys, in layout: TableLayout, _ environment: any ExecutionEnvironment) throws -> Bool {
    if rest == nil, try keys.evaluate() { rest = keys.range(ofFirst: column, layout) }
    guard var range = rest, try seek(range, environment) else { return false }
    seeks += 1
    let key = [UInt8](copying: block.key(at: 0))
    keys.values[column] = try layout.decodeInline(key: key, row: [UInt8](copying: block.row(at: 0)), with: decoder)[0]
    // A value that is stored outside its row has been decoded as null, and does not lead back to the key.
    guard seeks <= seeksMax, let group = keys.range(ofFirst: column + 1, layout), key.starts(with: group.lower) else {
      keys.ranges.append(range)
      return false
    }
    keys.encode(for: layout, environment)
    if range.isDescending { range.upper = group.lower } else { range.lower = group.upper }
    rest = range
    return range.lower.compare(range.upper) < 0
  }

  /// Puts the first entry of a range into the block. Returns false if there is none.
  private func seek(_ range: KeyRange, _ environment: any ExecutionEnvironment) throws -> Bool {
    #if PLANTED_BUGS
      let validation: ReadValidation = PlantedBug.seekNotRecorded.isPlanted ? .never : .ifSerializable
    #else
      let validation = ReadValidation.ifSerializable
    #endif
    var ranges = [range]
    reader.reset()
    reader.begin(&ranges, validation, environment.storage)
    repeat {
      try environment.checkInterrupt()
      try reader.read(rowsMax: 1, into: block, environment.storage)
    } while block.count == 0 && !reader.isFinished
    return block.count > 0
  }

  func reset() {
    rest = nil
    seeks = 0
    reader.reset()
    block.reset()
  }
}
