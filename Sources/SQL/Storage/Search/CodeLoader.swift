import FSAPI
import FSPrimitives
import FSSQLTypes
import FSSchema
import FSTables
import FSVectors

/// Gets the codes of an index for one search from the `CodeCache`, and keeps the cache current (Docs/Decisions/0236).
///
/// It asks the shards which keys have changed between the snapshot of the cache's entry and that of the statement:
///
/// | The entry | The keys are known | They are not |
/// |---|---|---|
/// | Has no codes | Collects all codes | Records the snapshot, for the next search |
/// | Has codes | Reads those keys again | The same, which drops the codes |
///
/// A statement whose snapshot is older than the cached codes changes only its own copy. So do the transaction's writes, which are
/// applied last. The session pays for what it does not share, until the loader is released.
///
/// Invariant: codes are recorded only if all reads for them were made within `StorageTransaction.ignoringWrites`.
final class CodeLoader {
  private enum LackOfMemory: Error { case inSession, inCache }

  private let reader: CodeReader
  private let memory: MemoryReservation
  private let bytesMax: Int
  private var codes = CachedCodes()

  private var index: TableLayout { reader.index }
  private var environment: any StorageEnvironment { reader.environment }
  private var cache: CodeCache { environment.codeCache }

  /// The number of searches between two attempts to collect codes that do not fit.
  private static var searchesBeforeRetry: Int { 100 }
  /// The keys that are read before their entries are charged.
  private static var batchKeys: Int { 256 }

  /// Returns nil if the cache cannot serve the statement. A serializable transaction has to make its reads in order to validate them.
  init?(_ reader: CodeReader) {
    let environment = reader.environment
    guard !reader.index.stored.id.isTemporary, environment.storage.isolation != .serializable else { return nil }
    self.reader = reader
    memory = MemoryReservation(environment.memory)
    bytesMax = min(environment.codeCache.capacity, environment.memory.availableBytes / 2)
  }

  /// Returns the codes that the statement sees, or nil if it has to read the index. Call it once.
  func load() throws -> CachedCodes? {
    let entry = cache.entry(of: index.stored.id) ?? CodeCache.Entry(.wanted, of: index.stored.id, at: .zero)
    let isLoaded = try load(entry)
    if !isLoaded || !entry.hasCodes { cache.countMiss() }
    return isLoaded ? codes : nil
  }

  private func load(_ entry: CodeCache.Entry) throws -> Bool {
    if case .tooLarge(let searchesLeft) = entry.contents {
      record(searchesLeft > 0 ? .tooLarge(searchesLeft: searchesLeft - 1) : .wanted, at: entry.snapshot)
      return false
    }
    let storage = environment.storage
    let changed = try changedKeys(since: entry)
    guard let snapshot = storage.statementSnapshot, let ownKeys = changed.own else { return false }
    guard let committedKeys = changed.committed else {
      record(.wanted, at: snapshot)
      return false
    }
    do {
      try storage.ignoringWrites(to: index.stored.id) { try advance(entry, to: snapshot, reading: committedKeys) }
    } catch LackOfMemory.inSession where entry.hasCodes {
      // The codes still serve the other sessions.
      return false
    } catch is LackOfMemory {
      record(.tooLarge(searchesLeft: Self.searchesBeforeRetry), at: snapshot)
      return false
    }
    #if PLANTED_BUGS
      if PlantedBug.rankedScanIgnoresOwnWrites.isPlanted { return true }
    #endif
    do { try refresh(ownKeys) } catch is LackOfMemory { return false }
    return true
  }

  private func changedKeys(since entry: CodeCache.Entry) throws -> ChangedKeys {
    let storage = environment.storage
    // This check is usually a direct call. But only a request for the keys makes the shards start to log them.
    if entry.hasCodes, !storage.hasWritten(to: entry.index) {
      let isUnchanged = try storage.isUnchanged(ReadExtent(whole: entry.index, at: entry.snapshot))
      #if PLANTED_BUGS
        if PlantedBug.rankedScanTrustsCache.isPlanted { return ChangedKeys(committed: [], own: []) }
      #endif
      if isUnchanged { return ChangedKeys(committed: [], own: []) }
    }
    return try storage.changedKeys(in: index.wholeRange, since: entry.snapshot)
  }

  private func record(_ contents: CodeCache.Contents, at snapshot: Timestamp) {
    cache.record(CodeCache.Entry(contents, of: index.stored.id, at: snapshot))
  }

  // MARK: - Committed entries

  /// Sets `codes` to the committed ones at the statement's snapshot, and shares them unless the cache has newer ones.
  private func advance(_ entry: CodeCache.Entry, to snapshot: Timestamp, reading keys: [[UInt8]]) throws {
    if case .codes(let cached) = entry.contents {
      codes = cached
      try refresh(keys)
      guard snapshot >= entry.snapshot else { return }
      try compact(afterChanges: keys.count)
    } else {
      codes.replace(0..<0, with: try segments(in: index.wholeRange))
    }
    guard codes.byteCount <= cache.capacity else { throw LackOfMemory.inCache }
    memory.releaseAll()
    codes.charge(to: cache.pool)
    record(.codes(codes), at: snapshot)
  }

  /// Reads the ranges of parts with large deltas again. The work is in proportion to the changes that this search has found, so a part
  /// may have to wait for a later search. A part with its neighbours costs up to twice `codesPerChange` for each of its changes, and the
  /// budget is twice that again, so none waits for long.
  private func compact(afterChanges count: Int) throws {
    var budget = 4 * CachedCodes.codesPerChange * count
    var start = 0
    while budget > 0, let positions = codes.partsToCompact(from: start) {
      let (lower, upper) = codes.bounds(of: positions)
      let fresh = try segments(in: try index.rangeOfCodes(from: lower, to: upper))
      codes.replace(positions, with: fresh)
      start = positions.lowerBound + fresh.count
      let entriesRead = fresh.reduce(0) { $0 + $1.count }
      cache.countRefreshed(entries: entriesRead)
      budget -= entriesRead
    }
  }

  private func segments(in range: KeyRange) throws -> [CodeSegment] {
    var segments: [CodeSegment] = []
    try reader.read(range, wanted: { -Float.infinity...Float.infinity }) { entries in
      guard entries.count > 0 else { return }
      let segment = try CodeSegment(entries, of: index, for: reader.query)
      try reserve(segment.byteCount)
      segments.append(segment)
    }
    return segments
  }

  // MARK: - Changes

  /// Reads the entries with these state keys, and applies them to `codes`.
  private func refresh(_ keys: [[UInt8]]) throws {
    guard !keys.isEmpty else { return }
    var rest = try readChanges(keys)[...]
    cache.countRefreshed(entries: rest.count)
    while !rest.isEmpty {
      let (count, delta) = codes.applyFirst(of: rest, for: reader.query)
      rest = rest.dropFirst(count)
      try reserve(delta.byteCount)
      environment.charge(work: 16 * count + delta.byteCount / 32)
    }
  }

  /// Returns one change for each distinct key, in their order.
  private func readChanges(_ keys: [[UInt8]]) throws -> [CodeChange] {
    environment.charge(work: 16 * keys.count)
    let rowKeys = KeyCounts(sorting: keys.map(index.rowKey(ofCodeKey:))).keys
    var changes: [CodeChange] = []
    while changes.count < rowKeys.count {
      try environment.checkInterrupt()
      let batch = rowKeys[changes.count...].prefix(Self.batchKeys)
      let entries = try environment.storage.get(try batch.map(index.codeKey(of:)))
      for (key, entry) in zip(batch, entries) {
        let change = CodeChange(key: key, entry: entry)
        try reserve(change.byteCount)
        changes.append(change)
      }
    }
    return changes
  }

  private func reserve(_ bytes: Int) throws {
    guard memory.bytes + bytes <= bytesMax, (try? memory.add(bytes)) != nil else { throw LackOfMemory.inSession }
  }
}
