import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// The totals of the rows that a split or a detach is going to move, computed while the shard keeps serving
/// (Docs/Decisions/0097).
///
///     from             next                        end of the table
///      ├── counted ─────┼───────── unread ──────────┤
///
/// Each tally command reads some unread rows. Each write to a counted row corrects the totals, and a write to an unread
/// row is seen when the row is read. The split reads only what is still unread.
///
/// Invariant: `totals` are those of the rows in `from..<next`. A replica may therefore forget its tally at any time; that
/// only makes it read those rows again.
///
///     from, next: sized | rows 8 | bytes 8 | hash 8 | progress 8          little-endian
package struct SplitTally: Equatable, Sendable {
  /// Sums over a set of rows.
  struct Totals: Equatable, Sendable {
    var count: UInt64 = 0
    /// The size of the keys and values.
    var bytes: UInt64 = 0
    /// The rows' share of the state hash.
    var hash: UInt64 = 0

    mutating func add(bytes size: Int, hash share: UInt64) {
      count += 1
      bytes += UInt64(size)
      hash &+= share
    }

    mutating func remove(bytes size: Int, hash share: UInt64) {
      count -= 1
      bytes -= UInt64(size)
      hash &-= share
    }
  }

  /// The most that one command reads. It exceeds the proposal window, so that reading outpaces a bulk load.
  private static let stepBytesMax: Int64 = 8 << 20
  /// A shard's record has no space for a longer `next`.
  private static let storedKeyBytesMax = 1 << 10

  /// The state key of the first departing row, or a prefix of it. The range ends with that row's table.
  let from: [UInt8]
  /// The state key at which reading resumes.
  private(set) var next: [UInt8]
  private(set) var totals = Totals()
  /// The bytes by which the unread rows have shrunk. Writes that add to those rows reduce it, so a goal for it makes the
  /// next command read that much more.
  package private(set) var progress: Int64 = 0

  /// Creates a tally that has read nothing. `from` must begin with a table's row prefix.
  init(from: [UInt8]) {
    self.from = from
    next = from
  }

  private var table: TableID { StateKey.table(of: from) }
  package var isComplete: Bool { next == StateKey.rowsEnd(of: table) }
  package var countedBytes: UInt64 { totals.bytes }
  /// Whether the tally fits into a shard's record.
  package var isStorable: Bool { next.count <= Self.storedKeyBytesMax }

  // MARK: Reading

  /// Counts rows until `progress` reaches `goal`. If a page is missing, the rows before it stay counted. The goal is
  /// absolute, so a retry ends at the same row as a replica that had all pages, unless that replica read `stepBytesMax`.
  mutating func read(until goal: Int64, in shard: ShardView) throws(PageMissing) {
    let stop = min(goal, progress + Self.stepBytesMax)
    let table = table
    let cursor = try shard.cursor()
    var isOn = try cursor.seek(atOrAfter: next)
    while isOn, try StateKey.hasRowPrefix(cursor.key(), table) {
      guard progress < stop else { return }
      let (key, value) = try cursor.row()
      totals.add(bytes: key.count + value.count, hash: entryHash(key: key, value: value))
      progress += Int64(key.count + value.count)
      next.removeAll(keepingCapacity: true)
      next.append(contentsOf: key)
      next.append(0)
      isOn = try cursor.next()
    }
    next = StateKey.rowsEnd(of: table)
  }

  // MARK: Following writes

  /// Returns the tally as it will be after the staged changes, or nil if they purge its table.
  func following(_ area: StagingArea) throws(PrepareFailure) -> SplitTally? {
    #if PLANTED_BUGS
      if PlantedBug.tallyIgnoresWrites.isPlanted { return self }
    #endif
    let staged = area.buffers.staging
    let prefix = StateKey.rowPrefix(table)
    if staged.ranges.contains(where: { staged.bytes[$0.from].starts(with: prefix) }) { return nil }
    var tally = self
    // The size that the command's earlier steps have given to each row. Never iterated.
    var sizes: [ArraySlice<UInt8>: Int] = [:]
    for step in staged.steps where step.isRow {
      let key = staged.bytes[step.key]
      guard key.starts(with: prefix), !key.lexicographicallyPrecedes(from) else { continue }
      let isCounted = key.lexicographicallyPrecedes(next)
      if let hash = step.oldHash {
        let size = if let known = sizes[key] { known } else { try Self.storedSize(of: key, area) }
        if isCounted { tally.totals.remove(bytes: size, hash: hash) } else { tally.progress += Int64(size) }
      }
      if let hash = step.newHash, let value = step.value {
        let size = key.count + value.count
        sizes[key] = size
        if isCounted { tally.totals.add(bytes: size, hash: hash) } else { tally.progress -= Int64(size) }
      }
    }
    for changes in staged.sorted where changes.table == table { tally.follow(newRows: changes) }
    return tally
  }

  private mutating func follow(newRows: SortedChanges) {
    withBytes(from, next) { from, next in
      newRows.forEach { key, value in
        guard key.order(from) >= 0 else { return }
        let size = key.count + value.count
        if key.order(next) < 0 {
          totals.add(bytes: size, hash: entryHash(key: key, value: value))
        } else {
          progress -= Int64(size)
        }
      }
    }
  }

  /// Returns the size of a row in the tree, with its key.
  private static func storedSize(of key: ArraySlice<UInt8>, _ area: StagingArea) throws(PrepareFailure) -> Int {
    try staging { () throws(PageMissing) in
      try Array(key).withBytes { (key) throws(PageMissing) in
        try key.count + area.store.valueCountToWrite(area.shard, key)
      }
    }
  }

  // MARK: Encoding

  package func encode(into writer: inout ByteWriter) {
    writer.writeSized(from)
    writer.writeSized(next)
    for number in [totals.count, totals.bytes, totals.hash, UInt64(bitPattern: progress)] { writer.write(number) }
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    from = try Self.readStart(&reader)
    next = Array(try reader.readSized(limit: Self.storedKeyBytesMax))
    totals = Totals(count: try reader.read(), bytes: try reader.read(), hash: try reader.read())
    progress = try Self.readProgress(&reader)
    guard !next.lexicographicallyPrecedes(from), max(totals.count, totals.bytes) < 1 << 62 else {
      throw .invalid("an invalid tally")
    }
  }

  /// Reads the start of a range of departing rows.
  static func readStart(_ reader: inout ByteReader) throws(DecodeError) -> [UInt8] {
    let key = Array(try reader.readSized(limit: StateKey.rowPrefixBytes + ShardSpan.keyBytesMax))
    guard key.count >= StateKey.rowPrefixBytes, key[0] == StateKey.rowKind else {
      throw .invalid("a tally that does not start at a row")
    }
    return key
  }

  /// Reads a value of `progress`, or a goal for it.
  package static func readProgress(_ reader: inout ByteReader) throws(DecodeError) -> Int64 {
    let progress = Int64(bitPattern: try reader.read())
    guard progress.magnitude < 1 << 62 else { throw .invalid("the progress of a tally is out of range") }
    return progress
  }
}
