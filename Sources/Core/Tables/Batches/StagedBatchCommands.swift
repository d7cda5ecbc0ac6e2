import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// The commands of a staged batch. They own its parts and its verdict. None of them does more work than a batch that
/// fits in one command.
///
///     stagePart … ─► checkPart … ─► concludeBatch ─► writePart …
struct StagedBatchCommands {
  let area: StagingArea

  private var operations: RowOperations { RowOperations(area: area) }
  private var idempotency: IdempotentWrites { IdempotentWrites(area: area) }

  func stagePart(_ reader: inout ByteReader, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    guard let part = try? reader.read(UInt8.self), let ttl = try? reader.read(UInt32.self),
      reader.remaining >= 10, let rest = try? reader.readBytes(reader.remaining)
    else { return .malformed }
    guard !area.state.isClosed else { return .batchFailed(operation: 0, .tableNotFound) }
    var new = TreeEntry(key: StagedKey.part(part), value: [])
    new.value.reserveCapacity(StagedKey.fingerprintOffset + rest.count)
    new.value.appendLittleEndian(area.totals.idempotency.clock + UInt64(ttl))
    new.value.appendLittleEndian(version.rawValue)
    new.value.append(contentsOf: rest)
    try idempotency.rememberUntilExpired(new, inPlaceOf: try area.entry(new.key))
    return .partStaged
  }

  func checkPart(_ reader: inout ByteReader, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    guard let part = try? reader.read(UInt8.self), let parts = try? reader.read(UInt8.self), part < parts,
      let count = try? reader.read(UInt16.self), let fingerprint = try? reader.read(UInt64.self), reader.isAtEnd
    else { return .malformed }
    let old = try verdict()
    let concluding = version + UInt64(parts - part)
    let none = CommandResult.batch(Array(repeating: .malformed, count: Int(count)))
    var verdict = (part > 0 ? old?.verdict : nil) ?? BatchVerdict(version: concluding, reply: none, parts: parts)
    if verdict.awaits(Int(part), version, parts: parts), let staged = try area.entry(StagedKey.part(part)),
      staged.value.withBytes({ $0.littleEndian(StagedKey.fingerprintOffset) }) == fingerprint
    {
      verdict.add(try run(staged, concluding))
      area.abandon()
      verdict.done += 1
    } else {
      verdict.reply = .notStaged
    }
    try idempotency.remember(TreeEntry(key: StagedKey.verdict, value: verdict.encoded), inPlaceOf: old?.entry)
    return .partApplied
  }

  /// Concludes the batch. The command's payload is read only by `IdempotentWriteView` and `belongsToAnotherShard`.
  func concludeBatch(_ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    guard let (old, verdict) = try verdict(), verdict.awaits(Int(verdict.parts), version, parts: verdict.parts)
    else { return .notStaged }
    guard case .batch(let outcomes) = verdict.reply else { return verdict.reply }
    guard outcomes.allSatisfy(\.isSuccess) else { return .notStaged }
    let concluded = BatchVerdict(version: version, reply: .batch([]), parts: verdict.parts, done: verdict.done + 1)
    try idempotency.remember(TreeEntry(key: old.key, value: concluded.encoded), inPlaceOf: old)
    return verdict.reply
  }

  func writePart(_ reader: inout ByteReader, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    guard let part = try? reader.read(UInt8.self), let parts = try? reader.read(UInt8.self), part < parts,
      reader.isAtEnd
    else { return .malformed }
    let old = try verdict()
    let staged = try area.entry(StagedKey.part(part))
    var verdict = old?.verdict
    if let staged, let due = verdict, due.awaits(Int(parts) + 1 + Int(part), version, parts: parts) {
      // The operations succeed, as they did in the check, unless the tree is being reassembled. In that case the state
      // hash reveals any difference.
      if try run(staged, due.version).last?.outcome.isSuccess == false {
        area.abandon()
      }
      verdict?.done += 1
    }
    if let staged { try idempotency.forgetWithExpiry(staged) }
    guard let old = old?.entry, let verdict else { return .partApplied }
    if part + 1 == parts {
      try idempotency.forget(old)
    } else {
      try idempotency.remember(TreeEntry(key: old.key, value: verdict.encoded), inPlaceOf: old)
    }
    return .partApplied
  }

  /// Stages the operations of a part, up to and including the first failure.
  private func run(_ part: TreeEntry, _ version: Timestamp) throws(PrepareFailure) -> [(
    position: Int, outcome: RowOutcome
  )] {
    area.buffers.staging.isBatch = true
    return try part.value.withBytes { (value) throws(PrepareFailure) in
      var reader = ByteReader(value, offset: StagedKey.countOffset)
      var outcomes: [(position: Int, outcome: RowOutcome)] = []
      guard let count = try? reader.read(UInt16.self) else { return [(0, .malformed)] }
      for _ in 0..<count {
        guard let position = try? reader.read(UInt16.self), position < TableLimits.batchOperationsMax,
          position > outcomes.last?.position ?? -1, let view = try? OperationView(from: &reader)
        else { return [(0, .malformed)] }
        // All parts share one version, so the position keeps their history keys distinct.
        area.buffers.staging.retainedCount = position
        outcomes.append((Int(position), try operations.stageInBatch(view, version)))
        guard outcomes[outcomes.count - 1].outcome.isSuccess else { break }
      }
      return outcomes
    }
  }

  private func verdict() throws(PrepareFailure) -> (entry: TreeEntry, verdict: BatchVerdict)? {
    guard let entry = try area.entry(StagedKey.verdict) else { return nil }
    guard let verdict = entry.value.withBytes({ BatchVerdict($0) }) else {
      preconditionFailure("the verdict key must hold a valid verdict")
    }
    return (entry, verdict)
  }
}
