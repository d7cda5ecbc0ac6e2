import FSPrimitives
import FSSchema
import FSStore

/// Writes the row locks that a transaction has moved from the leader's memory into the shard (Docs/Internals/Locks.md).
/// TransactionEntries.swift has their layout.
///
/// A row has one entry for each holder. The entries count among the intents of the holder's `Participant`, so they are removed when
/// it is resolved, and splits, merges and detaches wait for them. Unlike intents, they never delay a read.
struct StoredLocks {
  let area: StagingArea

  static let kind: UInt8 = 0x39
  static let listKind: UInt8 = 0x3A
  /// The bytes of a holder's begin timestamp.
  static let holderBytes = 8

  private var entries: TransactionEntryWriter { TransactionEntryWriter(area: area) }

  private static func key(_ row: some Collection<UInt8>, _ begin: Timestamp) -> [UInt8] {
    var key: [UInt8] = []
    key.reserveCapacity(row.count + holderBytes)
    key.append(kind)
    key += row.dropFirst()
    key.appendBigEndian(begin.rawValue)
    return key
  }

  private static func list(_ begin: Timestamp) -> [UInt8] { TransactionKey.withKey(listKind, begin) { Array($0) } }

  static func isEntry(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool {
    guard key.count >= holderBytes + StateKey.rowPrefixBytes else { return false }
    return key[0] == listKind ? value.isEmpty : value.count == 1 && LockMode(rawValue: value[0]) != nil
  }

  /// Returns the conflict if a row has changed although its lock forbids that. The commit does not check these rows again.
  func conflict(with rows: [RowWrite]) throws(PageMissing) -> Conflict? {
    for row in rows {
      let latest = try area.applied.getInOrder(row.key).map { StoredValue.version($0) }
      guard latest == row.version || latest != nil && row.mode.isValidatedByHolder else {
        return Conflict(.changed, key: row.key, committedAt: latest)
      }
    }
    return nil
  }

  /// Stages or upgrades the locks on ascending rows. The leader has checked that the transaction holds them.
  func store(_ rows: [RowWrite], for own: inout Participant) throws(PrepareFailure) {
    guard let first = rows.first, let last = rows.last else { return }
    own.cover(first.key)
    own.cover(last.key)
    let list = Self.list(own.id.begin)
    for row in rows {
      let key = Self.key(row.key, own.id.begin)
      let held = try area.entry(key).flatMap { LockMode(rawValue: $0.value[0]) }
      let mode = held?.joined(with: row.mode) ?? row.mode
      if mode != held { try entries.set(key, to: [mode.rawValue]) }
      guard held == nil else { continue }
      try entries.set(list + row.key, to: [])
      own.intents += 1
      own.storedLocks += 1
    }
  }

  /// Removes the first `countMax` locks of a decided participant.
  func remove(of own: inout Participant, countMax: Int) throws(PrepareFailure) {
    let list = Self.list(own.id.begin)
    for listed in try area.firstEntries(from: list, withPrefix: list, max: countMax).copied {
      try entries.set(Self.key(listed.key.dropFirst(list.count), own.id.begin), to: nil)
      try entries.set(listed.key, to: nil)
      own.intents -= 1
      own.storedLocks -= 1
    }
  }
}

/// Finds the holders of stored locks, for both reads and commands. It does not see staged changes.
struct StoredLockLookup {
  private let applied: ShardView

  /// Returns nil if the shard has no stored locks. Throws if a page has to be loaded first.
  init?(_ applied: ShardView) throws(PageMissing) {
    #if PLANTED_BUGS
      if PlantedBug.storedLockIgnored.isPlanted { return nil }
    #endif
    guard applied.totals.transactions.participants > 0 else { return nil }
    let cursor = try applied.cursor()
    guard try cursor.seek(atOrAfter: [StoredLocks.kind]), try cursor.key()[0] == StoredLocks.kind else { return nil }
    self.applied = applied
  }

  /// Checks a write with `RowWrite.takesLock`, for which no lock request has looked at the stored locks.
  func conflict(withDeferredLockOn row: [UInt8], _ mode: LockMode, of id: TransactionID) throws(PageMissing)
    -> Conflict?
  {
    guard let other = try holder(of: row, conflictingWith: mode, besides: id.begin) else { return nil }
    return Conflict(.beingChanged, key: row, other: other)
  }

  /// Returns the oldest transaction whose stored lock on a row conflicts with `mode`, other than the one that began at `own`. The
  /// locks of a decided transaction are void.
  func holder(of row: some Collection<UInt8>, conflictingWith mode: LockMode, besides own: Timestamp? = nil)
    throws(PageMissing) -> TransactionID?
  {
    let prefix = [StoredLocks.kind] + row.dropFirst()
    let cursor = try applied.cursor()
    var candidates: [Timestamp] = []
    var isOn = try cursor.seek(atOrAfter: prefix)
    while isOn, case let (key, value) = try cursor.row(), key.starts(with: prefix) {
      if key.count == prefix.count + StoredLocks.holderBytes,
        mode.conflicts(with: LockMode(rawValue: value[0]) ?? .update)
      {
        candidates.append(Timestamp(key.bigEndian(prefix.count)))
      }
      isOn = try cursor.next()
    }
    for begin in candidates where begin != own {
      if let holder = try TransactionLookup(applied: applied).participant(begunAt: begin), !holder.isDecided {
        return holder.id
      }
    }
    return nil
  }
}
