import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLTypes
import FSTables

/// Cuts the sorted entries of a load into runs, writes them to the transaction, and finds the duplicate with the lowest ordinal.
///
/// A duplicate is either next to its twin in the sorted entries, or is rejected by its shard. Runs are staged without waiting, so a
/// rejection arrives some runs later. Once a duplicate is known, the load will fail, and entries with higher ordinals are skipped.
package final class EntrySender {
  package struct Duplicate {
    package let ordinal: Int
    package let target: Int
    package let key: [UInt8]
    package let row: [UInt8]
    package let note: [UInt8]
  }

  /// A run, and the rest of its entries if they can be rejected.
  private struct Piece {
    var target = 0
    var run = SortedRun()
    var ordinals: [Int] = []
    /// By position in the run. Few entries have one. Never iterated.
    var notes: [Int: [UInt8]] = [:]
  }

  private(set) var firstDuplicate: Duplicate?
  /// If false, the entries are locked and written like the rows of any other statement.
  private let usesRuns: Bool
  private let runBytes: Int
  private let environment: any StorageEnvironment
  private let context: any WriteContext
  private var ignoredOrdinal = Int.max

  private var piece = Piece()
  private var kind = SortedRun.Kind.put
  /// The last key since `begin`.
  private let lastKey = UnsafeMutableRawBufferPointer.allocate(byteCount: StateKey.bytesMax, alignment: 16)
  private var lastKeyBytes = 0
  /// The staged runs that may still report duplicates, by ascending number. The node's backpressure bounds them.
  private var unfinished: [(number: Int, piece: Piece)] = []
  /// The runs that wait for their locks.
  private var unlocked: [Piece] = []

  init(usesRuns: Bool, runBytes: Int, _ environment: any StorageEnvironment, _ context: any WriteContext) {
    self.usesRuns = usesRuns
    self.runBytes = runBytes
    self.environment = environment
    self.context = context
  }

  deinit { lastKey.deallocate() }

  func ignoreEntries(from ordinal: Int) { ignoredOrdinal = min(ignoredOrdinal, ordinal) }

  /// Starts a sorted list of entries for one stored table. Equal keys must come by ascending ordinal.
  func begin(target: Int, isUnique: Bool) {
    precondition(piece.run.isEmpty, "the previous list has been ended")
    piece.target = target
    kind = isUnique ? .insert : .put
    lastKeyBytes = 0
  }

  func add(_ entry: LoadEntry) throws {
    guard entry.ordinal < ignoredOrdinal else { return }
    let key = entry.key
    guard !key.equals(UnsafeRawBufferPointer(lastKey).part(0, lastKeyBytes)) else { return noteRepeated(entry) }
    lastKey.copyMemory(from: key)
    lastKeyBytes = key.count
    if usesRuns, piece.run.isEmpty {
      piece.run = SortedRun(capacity: runBytes + SortedRun.entryHeaderBytes + entry.byteCount)
    }
    if kind == .insert {
      if !entry.note.isEmpty { piece.notes[piece.run.count] = [UInt8](copying: entry.note) }
      piece.ordinals.append(entry.ordinal)
    }
    piece.run.append(kind, key: key, row: entry.row)
    if piece.run.byteCount >= runBytes { try flush() }
  }

  /// Writes the entries that have been added. It ends a list.
  func flush() throws {
    guard !piece.run.isEmpty else { return }
    let full = exchange(&piece, with: Piece(target: piece.target))
    try environment.checkInterrupt()
    guard usesRuns else {
      unlocked.append(full)
      if unlocked.reduce(0, { $0 + $1.run.byteCount }) >= runBytes { try lockAndWrite() }
      return
    }
    let number = try environment.storage.stage([full.run])
    if kind == .insert { unfinished.append((number, full)) }
    collectDuplicates()
  }

  /// Waits until all entries have been written or rejected.
  func finish() throws {
    guard usesRuns else { return try lockAndWrite() }
    try environment.storage.awaitRuns()
    collectDuplicates()
  }

  /// One request locks the keys of all tables, in key order.
  private func lockAndWrite() throws {
    let pieces = exchange(&unlocked, with: [])
    var entries: [(key: [UInt8], row: [UInt8], piece: Int, position: Int)] = []
    for (number, piece) in pieces.enumerated() {
      let first = entries.count
      piece.run.countWhile { entry in
        entries.append(([UInt8](copying: entry.key), [UInt8](copying: entry.row), number, entries.count - first))
        return true
      }
    }
    let writes = context.writes
    try writes.lock(entries.map { $0.key }, areNew: true)
    for entry in entries {
      if !pieces[entry.piece].ordinals.isEmpty, writes[entry.key] != nil {
        noteRejected(entry.position, of: pieces[entry.piece], key: entry.key, row: entry.row)
      } else {
        try writes.write(entry.key, entry.row)
      }
    }
    try context.flushWrites()
  }

  // MARK: - Duplicates

  /// The entries of an index that is not unique repeat only if a value repeats a term, or if their rows have the same key, which is
  /// reported for the table.
  @inline(never) private func noteRepeated(_ entry: LoadEntry) {
    #if PLANTED_BUGS
      if PlantedBug.bulkLoadMissesDuplicate.isPlanted { return }
    #endif
    guard kind == .insert else { return }
    note(
      Duplicate(
        ordinal: entry.ordinal, target: piece.target, key: Array(entry.key), row: Array(entry.row),
        note: Array(entry.note)))
  }

  private func collectDuplicates() {
    let storage = environment.storage
    var rest = storage.takeDuplicates()[...]
    for (number, piece) in unfinished {
      let rejected = rest.prefix { $0.run == number }
      rest = rest.dropFirst(rejected.count)
      let first = rejected.min { piece.ordinals[$0.position] < piece.ordinals[$1.position] }
      guard let position = first?.position else { continue }
      var skipped = 0
      piece.run.countWhile { entry in
        if skipped == position { noteRejected(position, of: piece, key: Array(entry.key), row: Array(entry.row)) }
        skipped += 1
        return skipped <= position
      }
    }
    precondition(rest.isEmpty, "only the runs of the current load have duplicates")
    let finished = storage.finishedRuns
    unfinished.removeAll { $0.number < finished }
  }

  private func noteRejected(_ position: Int, of piece: Piece, key: [UInt8], row: [UInt8]) {
    note(
      Duplicate(
        ordinal: piece.ordinals[position], target: piece.target, key: key, row: row, note: piece.notes[position] ?? []))
  }

  /// Within one row, the table's own key comes before its indexes.
  private func note(_ duplicate: Duplicate) {
    if let known = firstDuplicate, (known.ordinal, known.target) <= (duplicate.ordinal, duplicate.target) { return }
    firstDuplicate = duplicate
    ignoreEntries(from: duplicate.ordinal + 1)
  }
}
