import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLTypes
import FSTables

/// Cuts the sorted entries of a load into runs, writes them to the transaction, and finds the duplicate with the lowest ordinal.
///
/// A duplicate is either next to its twin in the sorted entries, or is rejected by its shard. Runs are staged without waiting, so a
/// rejection arrives some runs later. Once a duplicate is known, the load will fail, and entries with higher ordinals are skipped.
///
/// The entries of one key take effect in the order of their ordinals, although a run has each key only once:
///
///     deletion, addition    one `put`. The key was the statement's own, so it is not checked
///     addition, deletion    two runs. A unique key then belonged to another row, and its shard rejects the first run's entry
///     addition, addition    a duplicate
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
  /// Whether the current list is sent as fills. Its keys are new, so a duplicate can only be next to its twin.
  private var isFill = false
  /// The last key since `begin`.
  private let lastKey = UnsafeMutableRawBufferPointer.allocate(byteCount: StateKey.bytesMax, alignment: 16)
  private var lastKeyBytes = 0
  /// The ordinal of a deletion of the last key, while an addition may still replace it.
  private var heldDeletion: Int?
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
  ///
  /// With `isFill`, the conditions of `RunRequest.isFill` hold.
  func begin(target: Int, isUnique: Bool, isFill: Bool) {
    precondition(piece.run.isEmpty && heldDeletion == nil, "the previous list has been ended")
    piece.target = target
    kind = isUnique ? .insert : .put
    self.isFill = isFill && usesRuns
    lastKeyBytes = 0
  }

  func add(_ entry: LoadEntry) throws {
    guard entry.ordinal < ignoredOrdinal else { return }
    let isRepeated = entry.key.equals(previousKey)
    guard !entry.isDeletion, heldDeletion == nil else { return try addBesideDeletion(entry, isRepeated: isRepeated) }
    guard !isRepeated else { return noteRepeated(entry) }
    remember(entry.key)
    try append(entry, as: isFill ? .put : kind)
  }

  /// Writes the entries that have been added. It ends a list.
  func flush() throws {
    #if PLANTED_BUGS
      if PlantedBug.lastSortedDeletionLost.isPlanted { heldDeletion = nil }
    #endif
    try appendHeldDeletion()
    try sendPiece()
  }

  /// Whether a shard or a lock can reject an entry of the current list.
  private var mayBeRejected: Bool { kind == .insert && !isFill }

  private var previousKey: UnsafeRawBufferPointer { UnsafeRawBufferPointer(lastKey).part(0, lastKeyBytes) }

  @inline(__always) private func remember(_ key: UnsafeRawBufferPointer) {
    lastKey.copyMemory(from: key)
    lastKeyBytes = key.count
  }

  /// Adds an entry that is a deletion, or follows one.
  @inline(never) private func addBesideDeletion(_ entry: LoadEntry, isRepeated: Bool) throws {
    precondition(usesRuns && !isFill, "deletions are sent only in runs of intents")
    if !isRepeated {
      try appendHeldDeletion()
      remember(entry.key)
    } else if heldDeletion == nil {
      try sendPiece()
    }
    heldDeletion = entry.isDeletion ? entry.ordinal : nil
    if !entry.isDeletion { try append(entry, as: isRepeated ? .put : kind) }
  }

  private func appendHeldDeletion() throws {
    guard let ordinal = heldDeletion.take() else { return }
    if kind == .insert { piece.ordinals.append(ordinal) }
    piece.run.append(.delete, key: previousKey, row: UnsafeRawBufferPointer(start: nil, count: 0))
    if piece.run.byteCount >= runBytes { try sendPiece() }
  }

  @inline(__always) private func append(_ entry: LoadEntry, as entryKind: SortedRun.Kind) throws {
    if usesRuns, piece.run.isEmpty {
      piece.run = SortedRun(capacity: runBytes + SortedRun.entryHeaderBytes + entry.byteCount)
      piece.run.mayBeFill = isFill
    }
    if mayBeRejected {
      if !entry.note.isEmpty { piece.notes[piece.run.count] = [UInt8](copying: entry.note) }
      piece.ordinals.append(entry.ordinal)
    }
    piece.run.append(entryKind, key: entry.key, row: entry.row)
    if piece.run.byteCount >= runBytes { try sendPiece() }
  }

  private func sendPiece() throws {
    guard !piece.run.isEmpty else { return }
    let full = exchange(&piece, with: Piece(target: piece.target))
    try environment.checkInterrupt()
    guard usesRuns else {
      unlocked.append(full)
      if unlocked.reduce(0, { $0 + $1.run.byteCount }) >= runBytes { try lockAndWrite() }
      return
    }
    let number = try environment.storage.stage([full.run])
    if mayBeRejected { unfinished.append((number, full)) }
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
