import FSAPI
import FSEncoding
import FSPrimitives
import FSTables

/// The rows that a transaction has locked, its writes that are not stored in a shard yet, and its savepoints.
///
/// The *generation* increases at every savepoint and whenever the writes are taken to be stored as intents. A rollback
/// to a savepoint drops the locks and writes from its generation on. Intents cannot be dropped here, so their generations
/// are listed in `discarded`, which the shards honour.
///
/// A *command* also starts a generation. Its reads ignore the writes from that generation on (Docs/Decisions/0124).
///
/// Finding or adding a row takes O(log n) steps, or O(1) in ascending order. The rows are kept in key order, so a scan visits only its range and a commit
/// sorts nothing. They are also kept in the order in which they were locked, and so a rollback visits only what it undoes.
package final class WriteBuffer {
  struct Write {
    let generation: UInt32
    /// Nil is a deletion.
    let row: [UInt8]?
  }

  struct Entry {
    fileprivate(set) var mode: LockMode
    let lockedIn: UInt32
    /// The shard that has granted the lock.
    let shard: ShardID
    /// The committed row when it was locked. See `RowState`.
    fileprivate(set) var version: Timestamp?
    fileprivate(set) var storedBytes: Int
    fileprivate var origin: Timestamp?
    /// Whether the transaction saw a row when it took the lock, and whether that was its own intent.
    fileprivate var exists: Bool
    fileprivate var isIntent: Bool
    /// Whether the shard may lack the lock, so that the write has to take it. See `DeferredLocks`.
    fileprivate(set) var isDeferred = false
    fileprivate(set) var write: Write?
    /// The writes that a rollback to a savepoint can restore or a command can read, oldest first; one for each generation.
    /// Nil is cheaper to copy than an empty array.
    fileprivate var earlierWrites: [Write]?

    var isWritten: Bool { write != nil }

    /// Returns the latest write of an earlier generation, or of any for nil.
    func lastWrite(before generation: UInt32?) -> Write? {
      guard let generation, let latest = write, latest.generation >= generation else { return write }
      return earlierWrites?.last { $0.generation < generation }
    }

    /// The mode that a commit requires of a row that is not written. With the row's version, any mode that excludes writers will do.
    var checkedMode: LockMode { mode.isValidatedByHolder ? mode : .share }

    /// The row when it was locked. Its contents are not kept.
    var base: RowState {
      RowState(version: version, storedBytes: storedBytes, row: exists ? [] : nil, isOwn: isIntent, origin: origin)
    }

    /// The row as the transaction sees it. Its contents are known only if it is written.
    var state: RowState {
      guard let write else { return base }
      return RowState(version: version, storedBytes: storedBytes, row: write.row, isOwn: true)
    }
  }

  typealias Gap = OrderedKeyMap<Entry>.Gap

  /// What a transaction has done with a row so far. Unlike an `Entry`, it is copied without reference counting.
  enum LockState {
    case unlocked(Gap)
    /// See `Entry.version`.
    case locked(LockMode, version: Timestamp?)
    case written(LockMode)
  }

  private var entries: OrderedKeyMap<Entry>
  private var savepoints: [(name: String, generation: UInt32)] = []
  /// Oldest first. Nil is cheaper than an empty array.
  private var commands: [(number: CommandNumber, generation: UInt32)]?
  /// The undo log: each row's first write after each savepoint, oldest first.
  private var undoLog: [(generation: UInt32, position: Int)] = []
  /// The upgrades of locks after a savepoint, oldest first, each with the mode that it replaced.
  private var upgrades: [(generation: UInt32, key: [UInt8], mode: LockMode)] = []
  /// The locks of the writes that were last taken, until they are stored. Nil is cheaper than an empty array.
  private var takenLocks: [(claim: LockClaim, shard: ShardID)]?
  private(set) var generation: UInt32 = 0
  private(set) var discarded: [Range<UInt32>] = []
  /// The generations below this one may have intents.
  private var storedBefore: UInt32 = 0
  /// The approximate memory of everything, and of the writes alone, in bytes.
  private(set) var byteCount = 0
  private(set) var writeBytes = 0

  /// The memory of an entry apart from its key and its rows, in bytes.
  static let entryBytes = 160

  /// Clients must not be able to learn `seed`. It affects only the speed.
  init(seed: UInt64) { entries = OrderedKeyMap(seed: seed) }

  package var count: Int { entries.count }
  var savepointCount: Int { savepoints.count }

  // MARK: Single rows

  subscript(key: [UInt8]) -> Entry? { key.withBytes { self[$0] } }
  subscript(key: UnsafeRawBufferPointer) -> Entry? { entries.find(key).map { entries[$0] } }

  private func position(of key: [UInt8]) -> Int? { key.withBytes { entries.find($0) } }

  func lockState(of key: UnsafeRawBufferPointer) -> LockState {
    switch entries.locate(key) {
    case .gap(let gap): .unlocked(gap)
    case .element(let position):
      entries[position].isWritten
        ? .written(entries[position].mode) : .locked(entries[position].mode, version: entries[position].version)
    }
  }

  package func noteLocked(_ key: [UInt8], _ mode: LockMode, _ state: RowState, in shard: ShardID) {
    switch key.withBytes({ entries.locate($0) }) {
    case .gap(let gap): noteFirstLock(key, mode, state, in: shard, at: gap)
    case .element(let position): noteRepeatedLock(at: position, mode, state)
    }
  }

  private func noteRepeatedLock(at position: Int, _ mode: LockMode, _ state: RowState) {
    let held = entries[position].mode
    if held.isValidatedByHolder {
      // The earlier lock has allowed other transactions to change the row.
      entries[position].version = state.version
      entries[position].storedBytes = state.storedBytes
      entries[position].origin = state.origin
      entries[position].exists = state.row != nil
      entries[position].isIntent = state.isOwn
    }
    guard !held.covers(mode) else { return }
    if let savepoint = savepoints.last, entries[position].lockedIn < savepoint.generation {
      upgrades.append((generation, entries.key(at: position), held))
    }
    entries[position].mode = held.joined(with: mode)
  }

  /// Returns whether the row is locked in a mode that allows `write`.
  func canWrite(_ key: [UInt8]) -> Bool { position(of: key).map { entries[$0].mode.allowsWrite } ?? false }

  /// Returns whether the row's lock is checked together with its version, so that a read of the row needs no check.
  func validatesVersion(of key: [UInt8]) -> Bool {
    position(of: key).map { !entries[$0].mode.isValidatedByHolder } ?? false
  }

  /// Like `noteLocked`, for a row that `lockState` has just found to be unlocked.
  func noteFirstLock(_ key: [UInt8], _ mode: LockMode, _ state: RowState, in shard: ShardID, at gap: Gap) {
    let entry = Entry(
      mode: mode, lockedIn: generation, shard: shard, version: state.version, storedBytes: state.storedBytes,
      origin: state.origin,
      exists: state.row != nil, isIntent: state.isOwn)
    entries.insert(key, consume entry, at: gap)
    byteCount += key.count + Self.entryBytes
  }

  /// Treats a key that is not in the buffer as locked for an insert, and as having no row.
  func noteDeferredLock(_ key: [UInt8], in shard: ShardID) {
    guard case .gap(let gap) = key.withBytes({ entries.locate($0) }) else { return }
    let entry = Entry(
      mode: .noKeyUpdate, lockedIn: generation, shard: shard, version: nil, storedBytes: 0, origin: nil, exists: false,
      isIntent: false, isDeferred: true)
    entries.insert(key, consume entry, at: gap)
    byteCount += key.count + Self.entryBytes
  }

  /// Notes that the transaction itself has raised the epoch of a schema key, if it still has that lock.
  func noteVersion(_ version: Timestamp, of key: [UInt8]) {
    if let position = position(of: key) { entries[position].version = version }
  }

  /// Buffers a write of a row for which `canWrite` is true.
  package func write(_ key: [UInt8], _ row: [UInt8]?) {
    guard let position = position(of: key), entries[position].mode.allowsWrite else {
      preconditionFailure("a row is locked before it is written")
    }
    // An earlier write is needed only if a savepoint or a command lies in between.
    let boundary = max(savepoints.last?.generation ?? 0, commands?.last?.generation ?? 0)
    let isLogged = removeWrites(at: position, from: boundary)
    if !isLogged, !savepoints.isEmpty { undoLog.append((generation, position)) }
    if let earlier = entries[position].write { keep(earlier, at: position) }
    entries[position].write = Write(generation: generation, row: row)
    count(keyBytes: key.count, rowBytes: row?.count ?? 0, sign: 1)
  }

  /// Keeps a write that is being replaced, and drops the ones before it whose savepoints and commands have ended. A loop that
  /// changes one row thus keeps few versions.
  @inline(never) private func keep(_ write: Write, at position: Int) {
    let savepoint = savepoints.last { $0.generation <= write.generation }?.generation ?? 0
    let command = commands?.last { $0.generation <= write.generation }?.generation ?? 0
    var kept = entries[position].earlierWrites.take() ?? []
    while let last = kept.last, last.generation >= max(savepoint, command) {
      count(keyBytes: entries.key(at: position).count, rowBytes: last.row?.count ?? 0, sign: -1)
      kept.removeLast()
    }
    kept.append(write)
    entries[position].earlierWrites = kept
  }

  /// Removes a row's writes of a generation and later ones. Returns whether there were any.
  @discardableResult private func removeWrites(at position: Int, from generation: UInt32) -> Bool {
    var hasRemoved = false
    while let write = entries[position].write, write.generation >= generation {
      count(keyBytes: entries.key(at: position).count, rowBytes: write.row?.count ?? 0, sign: -1)
      let earlier = entries[position].earlierWrites?.popLast()
      entries[position].write = earlier
      hasRemoved = true
    }
    return hasRemoved
  }

  private func count(keyBytes: Int, rowBytes: Int, sign: Int) {
    writeBytes += sign * (keyBytes + rowBytes + Self.entryBytes)
    byteCount += sign * (rowBytes + 32)
  }

  // MARK: Ranges

  /// Visits each row in key order, with its latest write if it has one, and otherwise with the check of its lock.
  @inline(__always) func forEach(written: (consuming SizedWrite) -> Void, locked: (consuming SizedCheck) -> Void) {
    var next = entries.first
    while let position = next {
      let key = entries.key(at: position)
      let version = entries[position].version
      let storedBytes = entries[position].storedBytes
      if let write = entries[position].write {
        var row = RowWrite(key: key, version: version, row: write.row, generation: write.generation)
        row.mode = entries[position].mode
        row.takesLock = entries[position].isDeferred
        written(SizedWrite(write: row, storedBytes: storedBytes))
      } else {
        let check = RowCheck(key: key, version: version, mode: entries[position].checkedMode)
        locked(SizedCheck(check: check, storedBytes: storedBytes))
      }
      next = entries.next(after: position)
    }
  }

  /// Whether different shards have granted the locks on the written rows.
  var hasWritesInSeveralShards: Bool {
    var shard: ShardID?
    var next = entries.first
    while let position = next {
      next = entries.next(after: position)
      guard entries[position].isWritten else { continue }
      if let shard, shard != entries[position].shard { return true }
      shard = entries[position].shard
    }
    return false
  }

  func containsKey(where matches: ([UInt8]) -> Bool) -> Bool {
    var next = entries.first
    while let position = next, !matches(entries.key(at: position)) { next = entries.next(after: position) }
    return next != nil
  }

  /// Applies the buffered writes to the stored rows of a range.
  ///
  /// - Parameter stored: All stored rows of the range, in scan order.
  /// - Parameter generation: If set, the writes from this generation on are ignored.
  /// - Returns: The first `limit` rows that the transaction sees, in scan order, and the part of the range that they cover.
  func overlay(_ stored: [KeyedRow], in range: KeyRange, limit: Int, before generation: UInt32? = nil) -> (
    rows: [KeyedRow], covered: KeyRange
  ) {
    var next = writeBytes > 0 ? nextWrite(in: range, after: nil) : nil
    guard next != nil || stored.count > limit else { return (stored, range) }
    var rows: [KeyedRow] = []
    var rest = stored[...]
    // One row more than the limit shows whether the range is exhausted.
    while rows.count <= limit {
      guard let position = next else {
        rows += rest.prefix(limit + 1 - rows.count)
        break
      }
      guard let write = entries[position].lastWrite(before: generation) else {
        next = nextWrite(in: range, after: position)
        continue
      }
      if let row = rest.first {
        let order = row.key.withBytes { entries.compare(position, with: $0) }
        let isStoredFirst = range.isDescending ? order < 0 : order > 0
        if isStoredFirst || order == 0 { rest.removeFirst() }
        if isStoredFirst {
          rows.append(row)
          continue
        }
      }
      if let row = write.row, !ChangeNote.isNote(row) {
        rows.append(KeyedRow(key: entries.key(at: position), row: row))
      }
      next = nextWrite(in: range, after: position)
    }
    guard rows.count > limit else { return (rows, range) }
    rows.removeLast()
    return (rows, range.through(rows[limit - 1].key))
  }

  /// Whether a row of the range has a buffered write.
  func hasWrites(in range: KeyRange) -> Bool { writeBytes > 0 && nextWrite(in: range, after: nil) != nil }

  /// Returns the keys of a range that have buffered writes, or nil if there are more than `countMax`.
  func writtenKeys(in range: KeyRange, countMax: Int) -> [[UInt8]]? {
    var keys: [[UInt8]] = []
    var next = writeBytes > 0 ? nextWrite(in: range, after: nil) : nil
    while let position = next {
      guard keys.count < countMax else { return nil }
      keys.append(entries.key(at: position))
      next = nextWrite(in: range, after: position)
    }
    return keys
  }

  /// Returns the next written row of a range in scan order, or the first one if `previous` is nil.
  private func nextWrite(in range: KeyRange, after previous: Int?) -> Int? {
    func step(from position: Int) -> Int? {
      range.isDescending ? entries.previous(before: position) : entries.next(after: position)
    }
    return withBytes(range.lower, range.upper) { (lower, upper) -> Int? in
      var next: Int?
      if let previous {
        next = step(from: previous)
      } else {
        next = range.isDescending ? entries.neighbours(of: upper).before : entries.neighbours(of: lower).atOrAfter
      }
      while let position = next,
        range.isDescending ? entries.compare(position, with: lower) >= 0 : entries.compare(position, with: upper) < 0
      {
        if entries[position].isWritten { return position }
        next = step(from: position)
      }
      return nil
    }
  }

  /// Returns the locks that a shard has granted, by ascending generation. Granting them in this order rebuilds what a rollback to a
  /// savepoint restores.
  func claims(in shard: ShardID) -> [LockClaim] {
    var claims = (takenLocks ?? []).filter { $0.shard == shard }.map { $0.claim }
    // Going back through the upgrades finds the mode that each one has reached, and in the end the first mode. Never iterated.
    var earlierModes: [Int: LockMode] = [:]
    for upgrade in upgrades.reversed() {
      guard let position = position(of: upgrade.key), entries[position].shard == shard, !entries[position].isDeferred,
        entries[position].lockedIn < upgrade.generation
      else { continue }
      let reached = earlierModes.updateValue(upgrade.mode, forKey: position) ?? entries[position].mode
      claims.append(LockClaim(key: upgrade.key, mode: reached, generation: upgrade.generation))
    }
    var next = entries.first
    while let position = next {
      next = entries.next(after: position)
      guard entries[position].shard == shard, !entries[position].isDeferred else { continue }
      let mode = earlierModes[position] ?? entries[position].mode
      claims.append(LockClaim(key: entries.key(at: position), mode: mode, generation: entries[position].lockedIn))
    }
    return claims.sorted { $0.generation < $1.generation }
  }

  // MARK: Intents

  /// The latest write of each row, in key order.
  var writes: [SizedWrite] {
    var writes: [SizedWrite] = []
    var next = writeBytes > 0 ? entries.first : nil
    while let position = next {
      if let write = entries[position].write {
        writes.append(SizedWrite(entries.key(at: position), entries[position], write))
      }
      next = entries.next(after: position)
    }
    return writes
  }

  /// Returns the checks for at most `countMax` rows that are locked but not written, in key order from `start` on.
  func lockChecks(from start: [UInt8], countMax: Int) -> LockChecks {
    var checks = LockChecks()
    var next = start.withBytes { entries.neighbours(of: $0).atOrAfter }
    while let position = next, checks.rows.count < countMax {
      if !entries[position].isWritten {
        checks.rows.append(SizedCheck(locked: entries.key(at: position), entries[position]))
      }
      next = entries.next(after: position)
    }
    checks.rest = next.map { entries.key(at: $0) }
    return checks
  }

  /// Removes the first `countMax` written rows, whose intents replace their locks. Returns the writes in rounds that are stored one
  /// after another. Each round is sorted by key and has a row at most once.
  ///
  /// If written rows are left, they must be taken too before the buffer is used in any other way. The locks remain among the `claims`
  /// until the next call, or `noteWritesStored`.
  func takeWrites(countMax: Int = .max) -> [[SizedWrite]] {
    var rounds: [[SizedWrite]] = []
    var taken: [(claim: LockClaim, shard: ShardID)] = []
    func add(_ write: SizedWrite, toRound round: Int) {
      if round == rounds.count { rounds.append([]) }
      rounds[round].append(write)
    }
    var rowCount = 0
    var next = entries.first
    while let position = next, rowCount < countMax, writeBytes > 0 {
      next = entries.next(after: position)
      guard let latest = entries[position].write else { continue }
      let key = entries.key(at: position)
      let entry = entries[position]
      var round = 0
      if let earlier = entry.earlierWrites {
        for write in earlier {
          add(SizedWrite(key, entry, write), toRound: round)
          round += 1
        }
      }
      var last = SizedWrite(key, entry, latest)
      last.write.releasesLock = true
      add(last, toRound: round)
      removeWrites(at: position, from: 0)
      removeEntry(at: position)
      rowCount += 1
      guard !entry.isDeferred else { continue }
      taken.append((LockClaim(key: key, mode: entry.mode, generation: entry.lockedIn), entry.shard))
    }
    takenLocks = taken
    undoLog = []
    generation += 1
    storedBefore = generation
    return rounds
  }

  func noteWritesStored() { takenLocks = nil }

  /// Removes the entry of a lock that its shard has stored, unless the row has been written or the lock upgraded meanwhile.
  func noteStored(_ lock: RowWrite) {
    guard let position = position(of: lock.key), !entries[position].isWritten, lock.mode.covers(entries[position].mode)
    else { return }
    removeEntry(at: position)
  }

  private func removeEntry(at position: Int) {
    assert(!entries[position].isWritten, "the writes of an entry are removed first")
    byteCount -= entries.key(at: position).count + Self.entryBytes
    entries.remove(at: position)
  }

  /// Returns a generation for something that is stored in a shard without being buffered.
  func takeGeneration() -> UInt32 {
    generation += 1
    storedBefore = generation
    return generation - 1
  }

  /// Returns generations for the requests of a `LockAttempt`, or nil if the remaining ones must be left for savepoints and commands.
  func reserveGenerations(_ count: Int) -> Range<UInt32>? {
    guard generation < UInt32.max / 4 else { return nil }
    generation += UInt32(count)
    return (generation - UInt32(count))..<generation
  }

  // MARK: Commands

  /// See `SessionCall.setCommands`. Commands end in the reverse order of their starts.
  func setCommands(_ numbers: [CommandNumber]) {
    var list = commands.take() ?? []
    let keptCount = zip(list, numbers).prefix { $0.0.number == $0.1 }.count
    list.removeSubrange(keptCount...)
    if keptCount < numbers.count { generation += 1 }
    for number in numbers[keptCount...] { list.append((number, generation)) }
    commands = list
  }

  /// Returns the first generation that a command does not see, or nil if it sees all.
  func generation(of command: CommandNumber) -> UInt32? {
    command == SessionRequest.commandBeforeAllWrites ? 0 : commands?.last { $0.number == command }?.generation
  }

  // MARK: Savepoints

  /// Adds a savepoint. It hides an earlier one of the same name until it is released, as in PostgreSQL.
  func addSavepoint(_ name: String) {
    generation += 1
    savepoints.append((name, generation))
  }

  /// Removes a savepoint and all later ones, and keeps their writes. Returns false if there is no such savepoint.
  func release(savepoint name: String) -> Bool {
    guard let index = index(ofSavepoint: name) else { return false }
    savepoints.removeSubrange(index...)
    if savepoints.isEmpty {
      undoLog.removeAll(keepingCapacity: true)
      upgrades = []
    }
    return true
  }

  /// Undoes everything since a savepoint, which remains. Returns the undone generations and the rows that others can
  /// change again, or nil if there is no such savepoint.
  func rollBack(toSavepoint name: String) -> (
    generations: Range<UInt32>, unlocked: [(key: [UInt8], base: RowState)]
  )? {
    guard let index = index(ofSavepoint: name) else { return nil }
    let undone = savepoints[index].generation..<generation + 1
    while let last = undoLog.last, last.generation >= undone.lowerBound {
      removeWrites(at: last.position, from: undone.lowerBound)
      undoLog.removeLast()
    }
    var unlocked: [(key: [UInt8], base: RowState)] = []
    while let newest = entries.newest, entries[newest].lockedIn >= undone.lowerBound {
      if !entries[newest].mode.isValidatedByHolder { unlocked.append((entries.key(at: newest), entries[newest].base)) }
      removeEntry(at: newest)
    }
    while let last = upgrades.last, last.generation >= undone.lowerBound {
      upgrades.removeLast()
      guard let position = position(of: last.key) else { continue }
      if last.mode.isValidatedByHolder, !entries[position].mode.isValidatedByHolder {
        unlocked.append((last.key, entries[position].base))
      }
      entries[position].mode = last.mode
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

/// Some of the checks that a commit validates.
struct LockChecks {
  /// Sorted by key.
  var rows: [SizedCheck] = []
  /// The key from which the buffer has further locks to check.
  var rest: [UInt8]?
}

/// A write with the size of the row that it replaces, which the command has to load.
struct SizedWrite {
  var write: RowWrite
  let storedBytes: Int

  /// The share of a request's size limit. Old rows are not sent, so they count less.
  var weight: Int { write.byteCount + storedBytes / 8 }
}

extension SizedWrite {
  init(_ key: [UInt8], _ entry: WriteBuffer.Entry, _ write: WriteBuffer.Write) {
    self.write = RowWrite(key: key, version: entry.version, row: write.row, generation: write.generation)
    self.write.mode = entry.mode
    self.write.takesLock = entry.isDeferred
    storedBytes = entry.storedBytes
  }
}
