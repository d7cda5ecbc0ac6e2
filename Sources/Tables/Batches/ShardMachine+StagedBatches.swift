import FSPrimitives
import FSSchema
import FSStore

// The commands of a staged batch. None of them does more work than a batch that fits in one command.

extension ShardMachine {
  func stagePart(_ reader: inout ByteReader, _ version: Timestamp, _ store: Store) throws(PrepareFailure)
    -> CommandResult
  {
    guard let part = number(&reader, as: UInt8.self), let ttl = number(&reader, as: UInt32.self),
      reader.remaining >= 10, let rest = try? reader.readBytes(reader.remaining)
    else { return .malformed }
    guard !isClosed else { return .batchFailed(operation: 0, .tableNotFound) }
    var new = Entry(key: StagedKey.part(part), value: [])
    new.value.reserveCapacity(StagedKey.fingerprintOffset + rest.count)
    new.value.appendLittleEndian(totals.idempotency.clock + UInt64(ttl))
    new.value.appendLittleEndian(version.rawValue)
    new.value.append(contentsOf: rest)
    try rememberUntilExpired(new, inPlaceOf: try entry(new.key, store), store)
    return .partStaged
  }

  func checkPart(_ reader: inout ByteReader, _ version: Timestamp, _ store: Store) throws(PrepareFailure)
    -> CommandResult
  {
    guard let part = number(&reader, as: UInt8.self), let parts = number(&reader, as: UInt8.self), part < parts,
      let count = number(&reader, as: UInt16.self), let fingerprint = number(&reader, as: UInt64.self), reader.isAtEnd
    else { return .malformed }
    let (old, concluding) = (try verdict(store), version + UInt64(parts - part))
    let none = CommandResult.batch(Array(repeating: .malformed, count: Int(count)))
    var verdict = (part > 0 ? old?.verdict : nil) ?? BatchVerdict(version: concluding, reply: none, parts: parts)
    if verdict.awaits(Int(part), version, parts: parts), let staged = try entry(StagedKey.part(part), store),
      staged.value.withBytes({ $0.littleEndian(StagedKey.fingerprintOffset) }) == fingerprint
    {
      verdict.add(try run(staged, concluding, store))
      buffers.staging.abandon(totals.history)
      verdict.done += 1
    } else {
      verdict.reply = .notStaged
    }
    try remember(Entry(key: StagedKey.verdict, value: verdict.encoded), inPlaceOf: old?.entry, store)
    return .partApplied
  }

  /// Concludes the batch. The command's payload is read only by `IdempotentWriteView` and `belongsToAnotherShard`.
  func concludeBatch(_ version: Timestamp, _ store: Store) throws(PrepareFailure) -> CommandResult {
    guard let (old, verdict) = try verdict(store), verdict.awaits(Int(verdict.parts), version, parts: verdict.parts)
    else { return .notStaged }
    guard case .batch(let outcomes) = verdict.reply else { return verdict.reply }
    guard outcomes.allSatisfy(\.isSuccess) else { return .notStaged }
    let concluded = BatchVerdict(version: version, reply: .batch([]), parts: verdict.parts, done: verdict.done + 1)
    try remember(Entry(key: old.key, value: concluded.encoded), inPlaceOf: old, store)
    return verdict.reply
  }

  func writePart(_ reader: inout ByteReader, _ version: Timestamp, _ store: Store) throws(PrepareFailure)
    -> CommandResult
  {
    guard let part = number(&reader, as: UInt8.self), let parts = number(&reader, as: UInt8.self), part < parts,
      reader.isAtEnd
    else { return .malformed }
    let (old, staged) = (try verdict(store), try entry(StagedKey.part(part), store))
    var verdict = old?.verdict
    if let staged, let due = verdict, due.awaits(Int(parts) + 1 + Int(part), version, parts: parts) {
      // The operations succeed, as they did in the check, unless the tree is being reassembled. In that case the state
      // hash reveals any difference.
      if try run(staged, due.version, store).last?.outcome.isSuccess == false {
        buffers.staging.abandon(totals.history)
      }
      verdict?.done += 1
    }
    if let staged { try forgetWithExpiry(staged, store) }
    guard let old = old?.entry, let verdict else { return .partApplied }
    if part + 1 == parts {
      try forget(old, store)
    } else {
      try remember(Entry(key: old.key, value: verdict.encoded), inPlaceOf: old, store)
    }
    return .partApplied
  }

  /// Stages the operations of a part, up to and including the first failure.
  private func run(_ part: Entry, _ version: Timestamp, _ store: Store) throws(PrepareFailure) -> [(
    position: Int, outcome: RowOutcome
  )] {
    buffers.staging.isBatch = true
    return try part.value.withBytes { (value) throws(PrepareFailure) in
      var reader = ByteReader(value, offset: StagedKey.countOffset)
      var outcomes: [(position: Int, outcome: RowOutcome)] = []
      guard let count = number(&reader, as: UInt16.self) else { return [(0, .malformed)] }
      for _ in 0..<count {
        guard let position = number(&reader, as: UInt16.self), position < TableLimits.batchOperationsMax,
          position > outcomes.last?.position ?? -1, let view = operationView(&reader)
        else { return [(0, .malformed)] }
        // All parts share one version, so the position keeps their history keys distinct.
        buffers.staging.retainedCount = position
        outcomes.append((Int(position), try stageInBatch(view, version, store)))
        guard outcomes[outcomes.count - 1].outcome.isSuccess else { break }
      }
      return outcomes
    }
  }

  private func verdict(_ store: Store) throws(PrepareFailure) -> (entry: Entry, verdict: BatchVerdict)? {
    guard let entry = try entry(StagedKey.verdict, store) else { return nil }
    guard let verdict = entry.value.withBytes({ BatchVerdict($0) }) else {
      preconditionFailure("the verdict key must hold a valid verdict")
    }
    return (entry, verdict)
  }
}
