import FSPrimitives
import FSSchema
import FSStore

// The commands of transactions. Each one checks everything before it stages a change, and may be applied more than once.
//
//     one shard        commit
//     several shards   write (prepares) in each ─► decide at the anchor ─► resolve in each ─► forget at the anchor
//
// The commit timestamp is the largest timestamp of the prepares. Intents are resolved by later commands, so a row's
// version can be older than the command that wrote it.

extension ShardMachine {
  func transaction(_ reader: inout ByteReader, _ version: Timestamp, _ store: Store) throws(PrepareFailure)
    -> CommandResult
  {
    // A tree that is being reassembled may have intents without their participant.
    guard !isReplaying, let request = try? ShardRequest(from: &reader), reader.isAtEnd, request.isWrite else {
      return .malformed
    }
    let id = request.transaction
    if let response = misrouting(of: request) { return .transaction(id, response) }
    if totals.transactions.hasTableLocks,
      let response = try staging({ () throws(PageMissing) in try tableLockObstacle(to: request, store) })
    {
      return .transaction(id, response)
    }
    buffers.staging.isBatch = true
    let response: ShardResponse
    switch request.action {
    case .write(let write):
      guard write.rows.allSatisfy({ owns($0.key) }) else { return .transaction(id, .wrongShard) }
      guard write.isReplicated ? areValidReplicated(write.rows) : areValid(write.rows) else { return .malformed }
      guard write.isReplicated == isFenced else { return .transaction(id, .fenced) }
      response = try storeIntents(write, request, version, store)
    case .commit(let writes, let checks):
      guard writes.allSatisfy({ owns($0.key) }), checks.allSatisfy({ owns($0.key) }) else {
        return .transaction(id, .spansShards)
      }
      guard areValid(writes) else { return .malformed }
      guard !isFenced else { return .transaction(id, .fenced) }
      response = try commit(writes, checks, id, version, store)
    case .decide(let decision):
      guard decision.timestamp ?? .zero < version else { return .malformed }
      response = try decide(decision, request, version, store)
    case .abort: response = status(try abort(request, version, store))
    case .resolve(_, let timestamp):
      guard timestamp ?? .zero < version else { return .malformed }
      try resolve(committedAt: timestamp, request, version, store)
      response = .done
    case .lockTable(_, let anchor, let generation):
      guard !catalog.isSystemCatalog else { return .malformed }
      response = isFenced ? .fenced : try lockTable(request, anchor: anchor, generation: generation, store)
    case .releaseTable:
      try releaseTable(request.table, store)
      response = .done
    default:
      if var own = try staging({ () throws(PageMissing) in try participant(id, store) }) {
        own.others = []
        try save(own, store)
      }
      response = .done
    }
    return .transaction(id, response)
  }

  private func areValid(_ writes: [RowWrite]) -> Bool {
    !catalog.isSystemCatalog
      && writes.allSatisfy { write in
        guard let table = catalog.table(StateKey.table(of: write.key)) else { return false }
        return write.key.withBytes { table.isValidKey($0.rest(StateKey.rowPrefixBytes)) }
          && write.row?.withBytes { table.isValidRow($0) } ?? true
      }
  }

  private func status(_ status: TransactionStatus) -> ShardResponse { .status(status, spanEnd: span.end) }

  /// Returns the conflict if a row is not the version that the transaction saw, or another transaction writes it.
  /// With `checked`, only that row's version counts.
  private func conflict(with writes: [RowWrite], _ id: TransactionID, checking checked: [UInt8]? = nil, _ store: Store)
    throws(PageMissing) -> Conflict?
  {
    for write in writes {
      if let other = try writer(of: write.key, store), other.id != id {
        return Conflict(.beingChanged, key: write.key, other: other.id)
      }
      guard write.key == checked ?? write.key else { continue }
      if let conflict = try conflict(write.key, expecting: write.version, store) { return conflict }
    }
    return nil
  }

  private func conflict(_ key: [UInt8], expecting version: Timestamp?, _ store: Store) throws(PageMissing) -> Conflict?
  {
    let latest = try store.get(shard, key).map(StoredValue.version)
    return latest == version ? nil : Conflict(.changed, key: key, committedAt: latest)
  }

  // MARK: One shard

  private func commit(
    _ writes: [RowWrite], _ checks: [RowCheck], _ id: TransactionID, _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) -> ShardResponse {
    let obstacle = try staging { () throws(PageMissing) -> ShardResponse? in
      if let recorded = try recordedStatus(of: id, store) { return status(recorded) }
      if let conflict = try conflict(with: writes, id, store) { return .conflict(conflict) }
      for check in checks {
        if let other = try writer(of: check.key, store), other.blocksRead(at: nil) {
          return .blocked(by: other.id, key: check.key)
        }
        if let conflict = try conflict(check.key, expecting: check.version, store) { return .conflict(conflict) }
      }
      return nil
    }
    if let obstacle { return obstacle }
    for write in writes {
      try write.key.withBytes { (key) throws(PrepareFailure) in
        let found = try find(key, store)
        guard let row = write.row else {
          if let found { try delete(key, found, version, store) }
          return
        }
        let (previous, retained) = displace(found, version)
        let start = buffers.staging.beginValue(version, previous: previous)
        row.withBytes { buffers.staging.appendValue($0) }
        try buffers.staging.put(
          key, valueStart: start, old: found?.hash, retaining: retained, shard: shard, store: store)
        try capture(key, at: version, store)
      }
    }
    try record(id, committedAt: version, store)
    return status(.committed(version, isResolving: false))
  }

  // MARK: Several shards

  private func storeIntents(_ write: WriteRequest, _ request: ShardRequest, _ version: Timestamp, _ store: Store)
    throws(PrepareFailure) -> ShardResponse
  {
    let id = request.transaction
    var own =
      try staging { () throws(PageMissing) in try participant(begunAt: id.begin, store) }
      ?? Participant(id, anchor: write.anchor, key: write.key)
    let obstacle = try staging { () throws(PageMissing) -> Conflict? in
      guard own.id == id, !own.isDecided, try recordedStatus(of: id, store) == nil else {
        return Conflict(.aborted, key: write.key)
      }
      return try conflict(with: write.rows, id, checking: write.isReplicated ? write.anchor : nil, store)
    }
    if let obstacle { return .conflict(obstacle) }
    for row in write.rows {
      let intent = row.row.map { [write.isReplicated ? 2 : 1] + $0 } ?? [0]
      guard try set(TransactionKey.intent(row.key, id.begin, row.generation), to: intent, store) == nil else {
        continue
      }
      try set(TransactionKey.listed(row.key, id.begin, row.generation), to: [], store)
      own.addIntent(on: row.key)
    }
    if write.prepares { (own.preparedAt, own.discarded) = (own.preparedAt ?? version, request.discarded) }
    try save(own, store)
    return .written(write.rows.count, shard, at: version)
  }

  private func decide(_ decision: CommitDecision, _ request: ShardRequest, _ version: Timestamp, _ store: Store)
    throws(PrepareFailure) -> ShardResponse
  {
    let id = request.transaction
    let found = try staging { () throws(PageMissing) in try participant(id, store) }
    var recorded = try staging { () throws(PageMissing) in try recordedStatus(of: id, store) }
    if let timestamp = found?.committedAt { return status(.committed(timestamp, isResolving: true)) }
    if let recorded, case .committed = recorded { return status(recorded) }
    if let result = decision.result, let earlier = try obstacle(to: result, store) {
      _ = try abort(request, version, store)
      return .notExecuted(earlier)
    }
    guard let timestamp = decision.timestamp else {
      if let result = decision.result, result.reply.isRowOutcome { try remember(result, version, store) }
      return .done
    }
    #if PLANTED_BUGS
      if PlantedBug.commitAfterAbort.isPlanted, found == nil || found?.isDecided == true {
        try record(id, committedAt: timestamp, store)
        return status(.committed(timestamp, isResolving: false))
      }
    #endif
    guard var own = found, !own.isDecided, recorded == nil, let preparedAt = own.preparedAt, preparedAt <= timestamp
    else {
      recorded = try abort(request, version, store)
      return status(recorded ?? .aborted)
    }
    (own.isDecided, own.committedAt) = (true, timestamp)
    own.others = decision.participants.filter { !owns($0) }.map(StateKey.routingPrefix)
    if let result = decision.result {
      try remember(result, version, store)
      try decision.anchor.withBytes { (key) throws(PrepareFailure) in try capture(result, of: key, at: timestamp, store)
      }
    }
    try record(id, committedAt: timestamp, store)
    try resolveIntents(of: &own, request.intentsMax, version, store)
    return status(.committed(timestamp, isResolving: !own.isFinished))
  }

  /// Only the anchor can abort a participant. Any other shard just records that it accepts no further writes.
  private func abort(_ request: ShardRequest, _ version: Timestamp, _ store: Store) throws(PrepareFailure)
    -> TransactionStatus
  {
    let id = request.transaction
    guard id.begin < version else { return .forgotten }
    let found = try staging { () throws(PageMissing) in try participant(id, store) }
    let recorded = try staging { () throws(PageMissing) in try recordedStatus(of: id, store) }
    if let timestamp = found?.committedAt { return .committed(timestamp, isResolving: true) }
    if let recorded, case .committed = recorded { return recorded }
    if recorded == nil { try record(id, committedAt: nil, store) }
    guard var own = found, owns(own.anchor) else { return recorded ?? .aborted }
    own.isDecided = true
    try resolveIntents(of: &own, request.intentsMax, version, store)
    return .aborted
  }

  private func resolve(committedAt timestamp: Timestamp?, _ request: ShardRequest, _ version: Timestamp, _ store: Store)
    throws(PrepareFailure)
  {
    guard var own = try staging({ () throws(PageMissing) in try participant(request.transaction, store) }) else {
      return
    }
    if !own.isDecided {
      // Intents that were not prepared before the commit come from a delayed duplicate.
      let isPart = own.preparedAt.map { $0 <= timestamp ?? .zero } ?? false
      (own.isDecided, own.committedAt) = (true, isPart ? timestamp : nil)
    }
    try resolveIntents(of: &own, request.intentsMax, version, store)
  }

  /// Applies or discards the participant's first intents, oldest generation first, and saves the participant.
  private func resolveIntents(of own: inout Participant, _ countMax: Int, _ version: Timestamp, _ store: Store)
    throws(PrepareFailure)
  {
    let (begin, list) = (own.id.begin, TransactionKey.list(own.id.begin))
    var bytes = 0
    let before = own.intents
    for listed in try firstEntries(from: list, withPrefix: list, max: countMax, store) {
      guard bytes < TableLimits.partBytesMax else { break }
      let (key, generation) = TransactionKey.decodeListed(listed.key)
      guard let intent = try set(TransactionKey.intent(key, begin, generation), to: nil, store) else {
        preconditionFailure("a listed intent exists")
      }
      try set(listed.key, to: nil, store)
      own.intents -= 1
      bytes += key.count + intent.count
      guard let timestamp = own.committedAt, !own.discarded.covers(generation) else { continue }
      bytes +=
        intent[0] == 2
        ? try writeReplicated(key, intent.dropFirst(), at: timestamp, version, store)
        : try writeLate(key, intent[0] == 0 ? nil : intent.dropFirst(), at: timestamp, version, store)
    }
    if own.intents == own.lockedTables.count {
      try resolveTableLocks(of: &own, countMax - Int(before - own.intents), store)
    }
    try save(own, store)
  }

  /// Writes or deletes a row with a version that is older than the command. The history is ordered by command, so the
  /// version that it replaces is linked through a tombstone. Returns that version's size.
  func writeLate(
    _ key: [UInt8], _ row: ArraySlice<UInt8>?, etag: Timestamp? = nil, at timestamp: Timestamp, _ version: Timestamp,
    _ store: Store
  ) throws(PrepareFailure) -> Int {
    try key.withBytes { (key) throws(PrepareFailure) in
      let found = try find(key, store)
      var (retained, oldBytes) = (RetainedVersion?.none, 0)
      if let found, found.version != timestamp, case .tree(let stored) = found.stored {
        oldBytes = stored.count
        if buffers.staging.history.isRetained { retained = buffers.staging.retain(stored, until: version) }
      }
      if let row {
        let start = buffers.staging.beginValue(
          timestamp, previous: etag == nil ? StoredValue.noPrevious : StoredValue.hasOrigin)
        if let etag { _ = buffers.staging.appendRawValue { $0.appendLittleEndian(etag.rawValue) } }
        row.withUnsafeBytes { buffers.staging.appendValue($0) }
        try buffers.staging.put(
          key, valueStart: start, old: found?.hash, retaining: retained, mayUseReserve: true, shard: shard,
          store: store)
      } else if let found {
        try buffers.staging.delete(key, old: found.hash, retaining: retained, shard: shard, store: store)
      }
      if row != nil || found != nil { try capture(key, at: timestamp, store) }
      #if PLANTED_BUGS
        if PlantedBug.lateVersionUnlinked.isPlanted { return oldBytes }
      #endif
      if let retained { try stageLateTombstones(key, at: timestamp, retainedBy: version, retained.ordinal, store) }
      return oldBytes
    }
  }

  // MARK: Records

  private func record(_ id: TransactionID, committedAt: Timestamp?, _ store: Store) throws(PrepareFailure) {
    let record = TransactionRecord(committedAt: committedAt, clock: totals.history.clock)
    try set(TransactionKey.record(id), to: record.encoded, store)
  }

  /// Removes the oldest records that have reached their retention time, but none of a transaction that began at or
  /// after the oldest active one. The horizon then rejects their transactions' late requests.
  func expireRecords(_ reader: inout ByteReader, _ store: Store) throws(PrepareFailure) -> CommandResult {
    guard let retention = number(&reader, as: UInt32.self), let oldestActive = number(&reader, as: UInt64.self),
      let countMax = number(&reader, as: UInt16.self), countMax <= TransactionLimits.expiredRecordsMax, reader.isAtEnd
    else { return .malformed }
    // A merge may already have copied the horizon.
    guard !span.isFrozen else { return .recordsExpired(isFinished: true) }
    buffers.staging.isBatch = true
    var (count, horizon) = (0, Timestamp.zero)
    for entry in try firstEntries(
      from: TransactionKey.horizon + [0], withPrefix: TransactionKey.horizon, max: Int(countMax), store)
    {
      let begin = entry.key.withBytes { TransactionID(bytes: $0.rest(1)).begin }
      guard let record = entry.value.withBytes({ TransactionRecord($0) }), begin.rawValue < oldestActive,
        record.clock + UInt64(retention) <= totals.history.clock
      else { break }
      try set(entry.key, to: nil, store)
      (count, horizon) = (count + 1, begin)
    }
    if count > 0 { try raiseRecordHorizon(to: horizon, store) }
    return .recordsExpired(isFinished: count < countMax)
  }

  func raiseRecordHorizon(to timestamp: Timestamp, _ store: Store) throws(PrepareFailure) {
    let old: UInt64 = try entry(TransactionKey.horizon, store)?.value.withBytes { $0.littleEndian(0) } ?? 0
    var value: [UInt8] = []
    value.appendLittleEndian(max(old, timestamp.rawValue))
    try set(TransactionKey.horizon, to: value, store)
  }

  /// Adopts a record or the horizon from a shard that is being merged into this one. A commit overrides an abort,
  /// which a status query leaves in every shard but the one that decided.
  func absorbTransactionRecord(_ entry: Entry, _ store: Store) throws(PrepareFailure) {
    guard var new = entry.value.withBytes({ TransactionRecord($0) }) else {
      return try raiseRecordHorizon(to: Timestamp(entry.value.withBytes { $0.littleEndian(0) }), store)
    }
    if new.committedAt == nil, try self.entry(entry.key, store) != nil { return }
    new.clock = totals.history.clock
    try set(entry.key, to: new.encoded, store)
  }

  // MARK: Entries

  func save(_ participant: Participant, _ store: Store) throws(PrepareFailure) {
    try set(
      TransactionKey.participant(participant.id.begin), to: participant.isFinished ? nil : participant.encoded, store)
  }

  /// Stages a change to a transaction entry; nil removes it. Returns the old value.
  @discardableResult
  func set(_ key: [UInt8], to value: [UInt8]?, _ store: Store) throws(PrepareFailure) -> [UInt8]? {
    let old = try entry(key, store)
    if let value {
      try stageMetadata(key, old: old?.hash, store) { $0.append(contentsOf: value) }
      buffers.staging.transactions.count(key: key, valueBytes: value.count)
    } else if let old {
      try remove(old, store)
    }
    if let old { buffers.staging.transactions.count(key: key, valueBytes: old.value.count, isRemoved: true) }
    return old?.value
  }

  private func firstEntries(from start: [UInt8], withPrefix prefix: [UInt8], max count: Int, _ store: Store)
    throws(PrepareFailure) -> [Entry]
  {
    try staging { () throws(PageMissing) in
      var found: [Entry] = []
      let cursor = try store.cursor(shard)
      var isOn = try cursor.seek(atOrAfter: start)
      while isOn, found.count < count, try cursor.key().starts(with: prefix) {
        found.append(Entry(key: Array(try cursor.key()), value: Array(try cursor.value())))
        isOn = try cursor.next()
      }
      return found
    }
  }
}
