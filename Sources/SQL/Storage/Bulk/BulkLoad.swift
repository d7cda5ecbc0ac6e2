import FSEncoding
import FSPrimitives
import FSSQLTypes

/// The sizes at which a load changes its method. Tests and the simulator lower them.
package struct LoadSettings: Sendable {
  /// A statement that writes this many rows, or `runBytes`, is a load.
  package var rowsMin: Int
  /// The size of the runs that are sent to the shards, in bytes.
  package var runBytes: Int
  /// The most memory for the unsorted entries of one statement, in bytes.
  package var bufferBytesMax: Int
  /// An UPDATE, a DELETE or a MERGE of this many rows reads its rows and writes its index entries in key order (Docs/Decisions/0283).
  package var changedRowsMin: Int

  package init(
    rowsMin: Int = 256, runBytes: Int = 256 << 10, bufferBytesMax: Int = 128 << 20, changedRowsMin: Int = 1_024
  ) {
    self.changedRowsMin = changedRowsMin
    self.rowsMin = rowsMin
    self.runBytes = runBytes
    self.bufferBytesMax = bufferBytesMax
  }
}

/// Sorts the new entries of some stored tables, and writes them in bounded memory (Docs/Decisions/0103).
///
/// Shards store sorted runs most cheaply if they do not overlap. Each table's entries therefore take one of two routes:
///
///     in key order so far    buffer ───────────────────────────────────► runs, while the input is still being read
///     otherwise              buffer ─► sorted sections on disk ─► merge ─► runs, at the end
///
/// If the temporary space or the memory of a merge would run out, the table's entries are sent early. Later runs then overlap them,
/// which is slower but has no limit.
///
/// The index entries of a large UPDATE or DELETE always take the second route, and include deletions (Docs/Decisions/0283).
///
/// The entries of a new index are sent as fills, which need no intents, unless they overlap earlier runs (Docs/Decisions/0356).
///
/// Invariant: a table's entries are sent all at once. Of two equal keys, the one that is sent later thus has the higher ordinal.
package final class BulkLoad {
  /// One stored table.
  private final class Target {
    let buffer: EntryBuffer
    /// Whether a key that exists is an error.
    let isUnique: Bool
    var spill: EntrySpill?
    /// Whether an attempt to spill has failed since the entries were last sent. The file then accepts no further section.
    var hasFailedSpill = false
    /// Whether all entries that have left the buffer came in key order.
    var isInOrder = true
    var lastKey: [UInt8] = []
    /// See `fillNewIndex`.
    var isNewIndex = false
    var hasSentEntries = false

    init(isUnique: Bool, _ account: MemoryAccount) {
      self.isUnique = isUnique
      buffer = EntryBuffer(account)
    }

    var continuesInOrder: Bool {
      isInOrder && buffer.isSorted && (buffer.count == 0 || lastKey.withBytes { $0.order(buffer[0].key) < 0 })
    }
  }

  private var targets: [Target]
  /// Whether the entries are those of changed rows, as opposed to loaded ones.
  private let isForChanges: Bool
  private let settings: LoadSettings
  private let environment: any StorageEnvironment
  private let context: any WriteContext
  /// Chosen when the first entries are sent.
  private var sender: EntrySender?

  /// The load gives memory back if the node has less left than it holds, but it may always hold this much.
  private static var bufferBytesMin: Int { 1 << 20 }
  private static var prefetchDistance: Int { 12 }

  /// `areUnique` has one element for each stored table.
  package init(areUnique: [Bool], _ environment: any StorageEnvironment, _ context: any WriteContext) {
    targets = areUnique.map { Target(isUnique: $0, environment.memory) }
    isForChanges = false
    settings = environment.loadSettings
    self.environment = environment
    self.context = context
  }

  /// Creates a load for the index entries of changed rows. It has no stored table yet, and sends runs at any size.
  package init(forChangesIn environment: any StorageEnvironment, _ context: any WriteContext) {
    targets = []
    isForChanges = true
    settings = environment.loadSettings
    self.environment = environment
    self.context = context
  }

  /// Adds a stored table, and returns its number.
  package func addTarget(isUnique: Bool) -> Int {
    targets.append(Target(isUnique: isUnique, environment.memory))
    return targets.count - 1
  }

  /// Declares that a stored table belongs to an index that the current statement has created, and that nothing else writes before the
  /// load has finished. If the load fails or is rolled back, the table must never be used, because it may keep the entries.
  package func fillNewIndex(_ target: Int) {
    // The entries get the version of the transaction's begin, and an imported snapshot is older.
    targets[target].isNewIndex = environment.storage.fixedSnapshot == nil
  }

  package func buffer(of target: Int) -> EntryBuffer { targets[target].buffer }

  /// Whether the load is known to fail.
  package var hasDuplicate: Bool { sender?.firstDuplicate != nil }

  private var heldBytes: Int { targets.reduce(0) { $0 + $1.buffer.byteCount } }

  /// The memory for buffers, and also that for a merge, in bytes.
  private var bytesMax: Int {
    // This is a third of what the other statements leave of the session's share.
    let share = (environment.freeMemoryBytes + heldBytes) / 3
    return min(settings.bufferBytesMax, max(share, Self.bufferBytesMin))
  }

  /// Sends the runs that are complete, and brings the buffers under their limit. Call it after adding about a batch of entries.
  package func advance() throws {
    for (number, target) in targets.enumerated() where target.buffer.byteCount >= settings.runBytes {
      if target.continuesInOrder { try send(number) }
    }
    try limitMemory(maySend: true)
  }

  /// Brings the buffers under their limit. Without `maySend`, the entries that cannot be spilled stay in memory.
  package func limitMemory(maySend: Bool) throws {
    while heldBytes > bytesMax {
      let sizes = targets.map { $0.buffer.byteCount }
      guard let largest = sizes.indices.max(by: { sizes[$0] < sizes[$1] }) else { return }
      environment.leaveLane()
      if try spill(targets[largest]) { continue }
      guard maySend else { return }
      try send(largest)
    }
  }

  /// Writes all remaining entries, unless there is a duplicate. Returns the duplicate with the lowest ordinal.
  package func finish() throws -> EntrySender.Duplicate? {
    // The tables that can have a duplicate come first.
    for number in targets.indices where targets[number].isUnique { try send(number) }
    for number in targets.indices where !targets[number].isUnique && !hasDuplicate {
      #if PLANTED_BUGS
        if PlantedBug.bulkLoadDropsLastRun.isPlanted, number > 0 { continue }
      #endif
      try send(number)
    }
    try sender?.finish()
    return sender?.firstDuplicate
  }

  /// Ends a load that has failed at `ordinal`. Returns the first duplicate before that, if there is one.
  package func abandon(at ordinal: Int) throws -> EntrySender.Duplicate? {
    let sender = chooseSender()
    sender.ignoreEntries(from: ordinal)
    for number in targets.indices where targets[number].isUnique { try send(number) }
    try sender.finish()
    return sender.firstDuplicate.flatMap { $0.ordinal < ordinal ? $0 : nil }
  }

  /// A small load takes locks like any other statement, so that it can commit in one phase.
  private func chooseSender() -> EntrySender {
    if let sender { return sender }
    let isLarge = targets.contains { $0.buffer.count >= settings.rowsMin || $0.spill != nil }
    let usesRuns = isForChanges || isLarge || heldBytes >= min(settings.runBytes, bytesMax)
    let chosen = EntrySender(usesRuns: usesRuns, runBytes: settings.runBytes, environment, context)
    sender = chosen
    return chosen
  }

  private func send(_ number: Int) throws {
    let target = targets[number]
    let buffer = target.buffer
    guard buffer.count > 0 || target.spill != nil else { return }
    let sender = chooseSender()
    target.isInOrder = target.continuesInOrder
    try buffer.sort(environment)
    let isFill = target.isNewIndex && (target.isInOrder || !target.hasSentEntries)
    target.hasSentEntries = true
    sender.begin(target: number, isUnique: target.isUnique, isFill: isFill)
    if let spill = target.spill {
      try spill.merge(with: buffer) { try sender.add($0) }
    } else {
      for position in 0..<buffer.count {
        // Sorting has not moved the entries, so each one would miss the processor's cache.
        prefetch(buffer[min(position + Self.prefetchDistance, buffer.count - 1)].start, bytes: 128)
        try sender.add(buffer[position])
      }
    }
    try sender.flush()
    if target.isInOrder { target.lastKey = [UInt8](copying: buffer[buffer.count - 1].key) }
    target.spill = nil
    target.hasFailedSpill = false
    buffer.removeAll()
  }

  /// Moves a buffer to disk. Returns false if that is not possible.
  private func spill(_ target: Target) throws -> Bool {
    guard environment.spillDirectory != nil, !target.hasFailedSpill,
      target.spill?.mergeBytes ?? 0 < max(bytesMax, Self.bufferBytesMin) / 2
    else { return false }
    target.isInOrder = false
    try target.buffer.sort(environment)
    do {
      let spill = try target.spill ?? EntrySpill(environment)
      target.spill = spill
      try spill.append(target.buffer)
    } catch let error as SQLError where continuesWithoutFile(after: error) {
      target.hasFailedSpill = true
      return false
    }
    target.buffer.removeAll()
    return true
  }

  /// PostgreSQL needs no temporary file for an UPDATE or a DELETE, so `temp_file_limit` must not fail one.
  private func continuesWithoutFile(after error: SQLError) -> Bool {
    error.state == .diskFull || error.state == .insufficientResources
      || isForChanges && error.state == .configurationLimitExceeded
  }
}
