import FSPrimitives
import FSTables

/// The rows that a transaction has locked, its writes that are not stored in a shard yet, and its savepoints.
///
/// The *generation* increases at every savepoint and whenever the writes are taken to be stored as intents. A rollback
/// to a savepoint drops the locks and writes from its generation on. Intents cannot be dropped here, so their generations
/// are listed in `discarded`, which the shards honour.
struct WriteBuffer {
  struct Entry {
    var mode: LockMode
    let lockedIn: UInt32
    /// The row when it was locked. Its contents are not kept.
    let base: RowState
    /// At most one for each generation, oldest first. A nil row is a deletion.
    var writes: [(generation: UInt32, row: [UInt8]?)] = []

    /// The row as the transaction sees it. Its contents are known only if `writes` is not empty.
    var state: RowState {
      guard let last = writes.last else { return base }
      return RowState(version: base.version, storedBytes: base.storedBytes, row: last.row, isOwn: true)
    }
  }

  /// Iterated only where the order does not matter, or followed by a sort.
  private var entries: [[UInt8]: Entry] = [:]
  private var savepoints: [(name: String, generation: UInt32)] = []
  private(set) var generation: UInt32 = 0
  private(set) var discarded: [Range<UInt32>] = []
  /// The generations below this one may have intents.
  private var storedBefore: UInt32 = 0
  /// The approximate memory of everything, and of the writes alone, in bytes.
  private(set) var byteCount = 0
  private(set) var writeBytes = 0

  private static let entryBytes = 160

  var count: Int { entries.count }
  var savepointCount: Int { savepoints.count }

  subscript(key: [UInt8]) -> Entry? { entries[key] }

  mutating func noteLocked(_ key: [UInt8], _ mode: LockMode, _ state: RowState) {
    guard entries[key] == nil else {
      if mode == .update { entries[key]?.mode = mode }
      return
    }
    var base = state
    base.row = state.row.map { _ in [] }
    entries[key] = Entry(mode: mode, lockedIn: generation, base: base)
    byteCount += key.count + Self.entryBytes
  }

  /// Buffers a write of a row that is locked for update.
  mutating func write(_ key: [UInt8], _ row: [UInt8]?) {
    guard var entry = entries.removeValue(forKey: key), entry.mode == .update else {
      preconditionFailure("a row is locked before it is written")
    }
    // An earlier write is needed only if a savepoint lies in between.
    while let last = entry.writes.last, savepoints.last?.generation ?? 0 <= last.generation {
      count(key, entry.writes.removeLast().row, sign: -1)
    }
    entry.writes.append((generation, row))
    count(key, row, sign: 1)
    entries[key] = entry
  }

  private mutating func count(_ key: [UInt8], _ row: [UInt8]?, sign: Int) {
    writeBytes += sign * (key.count + (row?.count ?? 0) + Self.entryBytes)
    byteCount += sign * ((row?.count ?? 0) + 32)
  }

  private mutating func remove(_ key: [UInt8]) {
    guard let entry = entries.removeValue(forKey: key) else { return }
    for write in entry.writes { count(key, write.row, sign: -1) }
    byteCount -= key.count + Self.entryBytes
  }

  /// Returns the latest write of each row in `range`, in no particular order.
  func writes(in range: KeyRange) -> [(key: [UInt8], row: [UInt8]?)] {
    guard writeBytes > 0 else { return [] }
    return entries.compactMap { key, entry in range.contains(key) ? entry.writes.last.map { (key, $0.row) } : nil }
  }

  /// All entries, sorted by key.
  var sorted: [(key: [UInt8], value: Entry)] { entries.sorted { [UInt8].precedes($0.key, $1.key) } }

  /// Removes the written rows, whose intents replace their locks. Returns the writes in rounds that are stored one after
  /// another. Each round is sorted by key and has a row at most once.
  mutating func takeWrites() -> [[SizedWrite]] {
    var rounds: [[SizedWrite]] = []
    for (key, entry) in sorted where !entry.writes.isEmpty {
      for (round, write) in entry.writes.enumerated() {
        if round == rounds.count { rounds.append([]) }
        var sized = SizedWrite(key, entry, write)
        sized.write.releasesLock = round == entry.writes.count - 1
        rounds[round].append(sized)
      }
      remove(key)
    }
    generation += 1
    storedBefore = generation
    return rounds
  }

  /// Returns a generation for something that is stored in a shard without being buffered.
  mutating func takeGeneration() -> UInt32 {
    generation += 1
    storedBefore = generation
    return generation - 1
  }

  // MARK: Savepoints

  /// Adds a savepoint. It hides an earlier one of the same name until it is released, as in PostgreSQL.
  mutating func addSavepoint(_ name: String) {
    generation += 1
    savepoints.append((name, generation))
  }

  /// Removes a savepoint and all later ones, and keeps their writes. Returns false if there is no such savepoint.
  mutating func release(savepoint name: String) -> Bool {
    guard let index = index(ofSavepoint: name) else { return false }
    savepoints.removeSubrange(index...)
    return true
  }

  /// Undoes everything since a savepoint, which remains. Returns the undone generations and the rows that are no longer
  /// locked, or nil if there is no such savepoint.
  mutating func rollBack(toSavepoint name: String) -> (
    generations: Range<UInt32>, unlocked: [(key: [UInt8], base: RowState)]
  )? {
    guard let index = index(ofSavepoint: name) else { return nil }
    let undone = savepoints[index].generation..<generation + 1
    var unlocked: [(key: [UInt8], base: RowState)] = []
    for (key, var entry) in sorted {
      guard entry.lockedIn < undone.lowerBound else {
        unlocked.append((key, entry.base))
        remove(key)
        continue
      }
      while let last = entry.writes.last, last.generation >= undone.lowerBound {
        count(key, entry.writes.removeLast().row, sign: -1)
      }
      entries[key] = entry
    }
    if storedBefore > undone.lowerBound {
      discarded = discarded.filter { $0.lowerBound < undone.lowerBound } + [undone]
    }
    generation += 1
    savepoints.removeSubrange(index...)
    savepoints.append((name, generation))
    return (undone, unlocked)
  }

  private func index(ofSavepoint name: String) -> Int? {
    savepoints.lastIndex { $0.name.utf8.elementsEqual(name.utf8) }
  }
}

/// A write with the size of the row that it replaces, which the command has to load.
struct SizedWrite {
  var write: RowWrite
  let storedBytes: Int

  init(_ key: [UInt8], _ entry: WriteBuffer.Entry, _ write: (generation: UInt32, row: [UInt8]?)) {
    self.write = RowWrite(key: key, version: entry.base.version, row: write.row, generation: write.generation)
    storedBytes = entry.base.storedBytes
  }

  /// The share of a request's size limit. Old rows are not sent, so they count less.
  var weight: Int { write.byteCount + storedBytes / 8 }
}
