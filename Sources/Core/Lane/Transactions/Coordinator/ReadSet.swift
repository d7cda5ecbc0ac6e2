import FSPrimitives
import FSSchema
import FSTables

/// The rows and ranges that a serializable transaction has read at its snapshot.
///
/// When it grows too large, it is replaced with one range for each table. That validates more than was read, which can
/// cause a conflict but never hides one.
struct ReadSet {
  private struct Row {
    let version: Timestamp?
    let storedBytes: Int
  }

  /// Iterated only where the order does not matter, or followed by a sort.
  private var rows: [[UInt8]: Row] = [:]
  /// In ascending scan order.
  private(set) var ranges: [KeyRange] = []
  private(set) var byteCount = 0

  private static let entryBytes = 96
  /// Each range is validated by a request of its own, so it counts as this many rows.
  private static let rowsPerRange = 32

  mutating func add(_ key: [UInt8], _ state: RowState, countMax: Int) {
    #if PLANTED_BUGS
      if PlantedBug.readsNotValidated.isPlanted { return }
    #endif
    guard !state.isOwn, rows[key] == nil else { return }
    rows[key] = Row(version: state.version, storedBytes: state.storedBytes)
    byteCount += key.count + Self.entryBytes
    condense(ifOver: countMax)
  }

  /// Notes that the transaction itself has raised the epoch of a schema key. That outlasts a rollback to a savepoint, but it must
  /// not invalidate a read which was current until then.
  mutating func noteEpoch(of key: [UInt8], raisedFrom old: Timestamp?, to new: Timestamp) {
    guard let row = rows[key], row.version == old else { return }
    rows[key] = Row(version: new, storedBytes: row.storedBytes)
  }

  mutating func add(_ range: KeyRange, countMax: Int) {
    #if PLANTED_BUGS
      if PlantedBug.rangesNotValidated.isPlanted { return }
    #endif
    // The pages of one scan are adjacent.
    if let last = ranges.last, StateKey.table(of: last.lower) == StateKey.table(of: range.lower),
      !last.upper.lexicographicallyPrecedes(range.lower), !range.upper.lexicographicallyPrecedes(last.lower)
    {
      return ranges[ranges.count - 1] = Self.hull(last, range)
    }
    ranges.append(KeyRange(lower: range.lower, upper: range.upper))
    byteCount += range.lower.count + range.upper.count + Self.entryBytes
    condense(ifOver: countMax)
  }

  private static func hull(_ a: KeyRange, _ b: KeyRange) -> KeyRange {
    KeyRange(
      lower: a.lower.lexicographicallyPrecedes(b.lower) ? a.lower : b.lower,
      upper: a.upper.lexicographicallyPrecedes(b.upper) ? b.upper : a.upper)
  }

  private mutating func condense(ifOver countMax: Int) {
    guard rows.count + Self.rowsPerRange * ranges.count > countMax else { return }
    var byTable: [TableID: KeyRange] = [:]
    for range in ranges + rows.keys.map(KeyRange.init(only:)) {
      let table = StateKey.table(of: range.lower)
      byTable[table] = Self.hull(byTable[table] ?? range, range)
    }
    (rows, ranges) = ([:], byTable.sorted { $0.key < $1.key }.map(\.value))
    byteCount = ranges.reduce(0) { $0 + $1.lower.count + $1.upper.count + Self.entryBytes }
  }

  /// Returns the checks for the rows that `isLocked` does not already cover, in no particular order.
  func checks(unless isLocked: ([UInt8]) -> Bool) -> [SizedCheck] {
    guard !rows.isEmpty else { return [] }
    return rows.filter { !isLocked($0.key) }.map {
      SizedCheck(
        check: RowCheck(key: $0.key, version: $0.value.version, mode: nil), storedBytes: $0.value.storedBytes)
    }
  }
}

/// A check with the size of the row, which a command has to load.
struct SizedCheck {
  let check: RowCheck
  let storedBytes: Int

  /// See `SizedWrite.weight`.
  var weight: Int { check.key.count + 16 + storedBytes / 8 }
}

extension SizedCheck {
  /// The check of a row that is locked but not written.
  init(locked key: [UInt8], _ entry: WriteBuffer.Entry) {
    self.init(
      check: RowCheck(key: key, version: entry.version, mode: entry.checkedMode), storedBytes: entry.storedBytes)
  }
}
