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
/// At cluster version 4, the totals are kept in `TallyParts`. After the split, each of the two shards *inherits* its parts if it has
/// several, and a later split between two of them reads no row (Docs/Decisions/0285).
///
/// Invariant: `parts` has the totals of the rows in `from..<next`. A replica may therefore forget its tally at any time; that
/// only makes it read those rows again.
///
///     from, next: sized | rows 8 | bytes 8 | hash 8 | progress 8          little-endian
///     if it has parts: `TallyParts` | commands left 4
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

    static func + (a: Totals, b: Totals) -> Totals {
      Totals(count: a.count + b.count, bytes: a.bytes + b.bytes, hash: a.hash &+ b.hash)
    }
  }

  /// The most that one command reads. It exceeds the proposal window, so that reading outpaces a bulk load.
  private static let stepBytesMax: Int64 = 8 << 20
  /// A shard's record has no space for a longer `next`.
  private static let storedKeyBytesMax = 1 << 10
  /// The space in that record for `next` and the parts together.
  private static let storedBytesMax = 1_504
  /// The leaves and overflow pages that are read ahead of `next`.
  private static let pagesAhead = 64
  /// An inherited tally ends after this many commands unless a split uses it, because following them has a cost.
  private static let inheritedCommandsMax: UInt32 = 1 << 24

  /// The state key of the first departing row, or a prefix of it. The range ends with that row's table.
  let from: [UInt8]
  /// The state key at which reading resumes.
  private(set) var next: [UInt8]
  private(set) var parts = TallyParts()
  /// The bytes by which the unread rows have shrunk. Writes that add to those rows reduce it, so a goal for it makes the
  /// next command read that much more.
  package private(set) var progress: Int64 = 0
  /// The number of commands that an inherited tally still follows. Nil once a job uses the tally.
  private var commandsLeft: UInt32?
  /// The progress at which a read that has missed a page was going to stop. It is not stored.
  private var interruptedStop: Int64?

  /// Creates a tally that has read nothing. `from` must begin with a table's row prefix.
  init(from: [UInt8]) {
    self.from = from
    next = from
  }

  /// Returns the tally for the split or detach of the rows from `start` on: the shard's own if it `covers` them, or else a new one.
  static func covering(_ start: [UInt8], kept: SplitTally?) -> SplitTally {
    if let kept, kept.covers(start) { return kept }
    return SplitTally(from: start)
  }

  private var table: TableID { StateKey.table(of: from) }
  var totals: Totals { parts.sum }
  package var isComplete: Bool { next == StateKey.rowsEnd(of: table) }
  package var countedBytes: UInt64 { totals.bytes }
  package var hasParts: Bool { parts.partBytes != nil }

  /// The tally as it fits into a shard's record, with fewer parts if necessary. Nil if it cannot fit.
  package var storable: SplitTally? {
    guard next.count <= Self.storedKeyBytesMax else { return nil }
    var tally = self
    tally.parts.shrink(toEncodedBytes: Self.storedBytesMax - next.count)
    tally.interruptedStop = nil
    return tally
  }

  /// Whether the tally yields the totals of the rows from this state key on. Bounds can disappear until it is complete.
  func covers(_ start: [UInt8]) -> Bool { start == from || isComplete && parts.bounds.contains(start) }

  /// The encoded key that divides the counted rows most evenly among those at which a split reads no row. Nil if there is none.
  package var middleKey: [UInt8]? {
    guard isComplete, let bound = parts.middleBound else { return nil }
    return Array(bound.dropFirst(StateKey.rowPrefixBytes))
  }

  // MARK: Reading

  /// Notes that a job uses the tally. With `partBytes`, the rows that are read from now on are divided into parts of that size.
  mutating func use(partBytes: UInt64?) {
    commandsLeft = nil
    if !hasParts { parts.partBytes = partBytes }
  }

  /// Counts rows until `progress` reaches `goal`. If a page is missing, the rows before it stay counted, and `Store.takeReadAhead`
  /// returns the next pages. A retry ends at the same row as a replica that had all pages, so replicas choose the same parts.
  mutating func read(until goal: Int64, in shard: ShardView) throws(PageMissing) {
    guard !isComplete else { return }
    let stop = min(goal, interruptedStop ?? progress + Self.stepBytesMax)
    interruptedStop = nil
    do throws(PageMissing) { try count(until: stop, in: shard) } catch {
      interruptedStop = stop
      withBytes(next, StateKey.rowsEnd(of: table)) { from, to in
        shard.store.noteReadAhead(shard.shard, scanning: from, to: to, count: Self.pagesAhead)
      }
      throw error
    }
  }

  private mutating func count(until stop: Int64, in shard: ShardView) throws(PageMissing) {
    let table = table
    let cursor = try shard.cursor()
    // The prefix of some rows that have to stay together, and of which one has been counted.
    var group: [UInt8]?
    var isOn = try cursor.seek(atOrAfter: next)
    while isOn, try StateKey.hasRowPrefix(cursor.key(), table) {
      guard progress < stop else { return }
      let (key, value) = try cursor.row()
      if parts.isLastFull, group.map({ key.starts(with: $0) }) != true {
        group = shard.catalog.table(table).flatMap { Self.bound(before: key, of: $0) }
        if let group, !group.lexicographicallyPrecedes(next) { parts.beginPart(at: group) }
      }
      parts.addToLast(bytes: key.count + value.count, hash: entryHash(key: key, value: value))
      progress += Int64(key.count + value.count)
      next.removeAll(keepingCapacity: true)
      next.append(contentsOf: key)
      next.append(0)
      isOn = try cursor.next()
    }
    next = StateKey.rowsEnd(of: table)
    parts.finish()
  }

  /// Returns the longest prefix of a row's state key at which its table may be split automatically.
  private static func bound(before key: UnsafeRawBufferPointer, of table: Table) -> [UInt8]? {
    ShardSpan.splitKey(near: Array(key.rest(StateKey.rowPrefixBytes)), of: table).map {
      StateKey.rowPrefix(table.id) + $0
    }
  }

  /// Returns at most `limit` missing pages among those that a read until `goal` probably needs.
  func missingPages(until goal: Int64, in shard: ShardView, limit: Int) -> [PageMissing] {
    guard goal > progress else { return [] }
    // Pages are about half full at worst. The read begins within one page, and looks at the row after its last.
    let count = Int(min(goal - progress, Self.stepBytesMax)) / (Store.pageBytes / 2) + 2
    return Array(missingPages(count: count, in: shard).prefix(limit))
  }

  /// Returns the missing pages that the next few commands will need.
  func missingPagesAhead(in shard: ShardView) -> [PageMissing] { missingPages(count: Self.pagesAhead, in: shard) }

  private func missingPages(count: Int, in shard: ShardView) -> [PageMissing] {
    withBytes(next, StateKey.rowsEnd(of: table)) { from, to in
      shard.store.missingPages(shard.shard, scanning: from, to: to, count: count)
    }
  }

  // MARK: Splitting

  /// Divides a complete tally that `covers` the rows from `start` on. Returns the totals of those rows, and the tallies that the
  /// parent and the child inherit.
  func divided(at start: [UInt8]) -> (departing: Totals, parent: SplitTally?, child: SplitTally?) {
    precondition(isComplete && covers(start), "a split knows the totals of its rows")
    guard let (before, after) = parts.divided(at: start) else {
      return (totals, nil, Self.inheriting(parts, from: from))
    }
    return (after.sum, Self.inheriting(before, from: from), Self.inheriting(after, from: start))
  }

  private static func inheriting(_ parts: TallyParts, from start: [UInt8]) -> SplitTally? {
    guard !parts.bounds.isEmpty else { return nil }
    var tally = SplitTally(from: start)
    tally.next = StateKey.rowsEnd(of: tally.table)
    tally.parts = parts
    tally.commandsLeft = inheritedCommandsMax
    return tally
  }

  // MARK: Following writes

  /// Returns the tally as it will be after the staged changes, or nil if they purge its table or it has expired.
  func following(_ area: StagingArea) throws(PrepareFailure) -> SplitTally? {
    #if PLANTED_BUGS
      if PlantedBug.tallyIgnoresWrites.isPlanted { return self }
      if PlantedBug.inheritedTallyIgnoresWrites.isPlanted, commandsLeft != nil { return self }
    #endif
    let staged = area.buffers.staging
    let prefix = StateKey.rowPrefix(table)
    if staged.ranges.contains(where: { staged.bytes[$0.from].starts(with: prefix) }) { return nil }
    guard commandsLeft != 1 else { return nil }
    var tally = self
    tally.commandsLeft = commandsLeft.map { $0 - 1 }
    // The size that the command's earlier steps have given to each row. Never iterated.
    var sizes: [ArraySlice<UInt8>: Int] = [:]
    for step in staged.steps where step.isRow {
      let key = staged.bytes[step.key]
      guard key.starts(with: prefix), !key.lexicographicallyPrecedes(from) else { continue }
      let isCounted = key.lexicographicallyPrecedes(next)
      if let hash = step.oldHash {
        let size = if let known = sizes[key] { known } else { try Self.storedSize(of: key, area) }
        if isCounted {
          key.withUnsafeBytes { tally.parts.remove($0, bytes: size, hash: hash) }
        } else {
          tally.progress += Int64(size)
        }
      }
      if let hash = step.newHash, let value = step.value {
        let size = key.count + value.count
        sizes[key] = size
        if isCounted {
          key.withUnsafeBytes { tally.parts.add($0, bytes: size, hash: hash) }
        } else {
          tally.progress -= Int64(size)
        }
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
          parts.add(key, bytes: size, hash: entryHash(key: key, value: value))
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
    totals.encode(into: &writer)
    writer.write(UInt64(bitPattern: progress))
    guard hasParts else { return }
    parts.encode(into: &writer)
    writer.write(commandsLeft ?? 0)
  }

  /// Decodes a tally. The shard's record says whether it `hasParts`.
  package init(from reader: inout ByteReader, hasParts: Bool) throws(DecodeError) {
    from = try Self.readStart(&reader)
    next = Array(try reader.readSized(limit: Self.storedKeyBytesMax))
    let sum = try Totals(from: &reader)
    parts = TallyParts(sum)
    progress = try Self.readProgress(&reader)
    guard !next.lexicographicallyPrecedes(from) else { throw .invalid("an invalid tally") }
    guard hasParts else { return }
    parts = try TallyParts(from: &reader, start: from, end: next, sum: sum)
    guard parts.encodedBytes <= Self.storedBytesMax - next.count else { throw .invalid("a tally is too large") }
    let count: UInt32 = try reader.read()
    commandsLeft = count == 0 ? nil : count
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

extension SplitTally.Totals {
  func encode(into writer: inout ByteWriter) { for number in [count, bytes, hash] { writer.write(number) } }

  init(from reader: inout ByteReader) throws(DecodeError) {
    self.init(count: try reader.read(), bytes: try reader.read(), hash: try reader.read())
    guard max(count, bytes) < 1 << 62 else { throw .invalid("the totals of a tally are out of range") }
  }
}
