// The system shard's job commands. Split, detach and merge jobs also change the list of shards. Invariant: between any two
// commands, the shards that are not pending cover each key exactly once.

import FSPrimitives
import FSSchema
import FSStore

extension ShardMachine {
  /// Starts a job that has no id. Otherwise updates its state and reason.
  func setJob(_ reader: inout ByteReader, _ version: Timestamp, _ store: Store) throws(PrepareFailure) -> CommandResult
  {
    guard catalog.isSystemCatalog, let id = number(&reader, as: Int64.self),
      let row = try? reader.readSized(limit: 1 << 16),
      reader.isAtEnd, RowView(row, SystemTables.jobs).isValid(),
      let wanted = Job(key: [.int64(id)], row: SystemTables.jobs.values(row: row)),
      (id == 0) == (wanted.state == .running)
    else { return .malformed }
    if id == 0 { return try begin(wanted, version, store) }
    guard var job = catalog.job(wanted.id), !job.isOver, job.state != .saving || wanted.isOver else {
      return .jobRejected
    }
    let isDecided = job.state != .saving && wanted.state != .cancelling
    (job.state, job.reason) = (wanted.state, wanted.reason)
    if isDecided, job.changesSpans { try settleShards(of: job, version, store) }
    if job.state == .done, let table = job.detachedTable {
      try dropGroupIfEmpty(job.shard, without: table, after: job, version, store)
    }
    return try stage(job, version, store)
  }

  private func begin(_ wanted: Job, _ version: Timestamp, _ store: Store) throws(PrepareFailure) -> CommandResult {
    guard catalog.rejection(of: wanted) == nil else { return .jobRejected }
    var job = wanted
    job.id = (catalog.jobs.last?.id ?? 0) + 1
    if job.createsShard, let parent = catalog.shard(job.shard) {
      job.other = catalog.nextTable.shard
      try stageNextTableID(version, store)
      try stage(parent, version, store)
      let span = job.kind == .split ? parent.span.split(at: job.key).right : ShardSpan().fenced
      try stage(
        ShardRecord(
          id: job.other, table: job.detachedTable ?? parent.table, span: span, initialVoters: job.members,
          isPending: true, isManual: job.isManual), version, store)
    }
    if catalog.jobs.count >= TableLimits.jobsMax, let oldest = catalog.jobs.first(where: \.isOver) {
      try stageDelete(SystemTables.jobs, oldest.rowKey, version, store)
      buffers.staging.catalogChanges.append(.jobRemoved(oldest.id))
    }
    return try stage(job, version, store)
  }

  /// Updates the catalog to match the split, detach or merge that the shards have applied. Shards of a table that is being
  /// dropped are left unchanged and removed one by one.
  private func settleShards(of job: Job, _ version: Timestamp, _ store: Store) throws(PrepareFailure) {
    guard var left = catalog.shard(job.shard), var right = catalog.shard(job.other),
      !catalog.dropping.contains(left.table)
    else { return }
    let hasHappened = job.state != .cancelled
    switch (job.kind, hasHappened) {
    case (.split, true): (left.span, right.isPending) = (left.span.split(at: job.key).left, false)
    case (.split, _): left.span = left.span.fenced
    case (.detach, _): (left.span, right.isPending) = (left.span.fenced, false)
    case (_, true): left.span = left.span.extended(to: right.span.end)
    default: right.span = right.span.fenced
    }
    try stage(left, version, store)
    let stays = job.createsShard == hasHappened
    if stays { try stage(right, version, store) } else { try stageRemoval(of: right, version, store) }
  }

  private func stage(_ job: Job, _ version: Timestamp, _ store: Store) throws(PrepareFailure) -> CommandResult {
    try stagePut(SystemTables.jobs, job.rowKey, job.row, version, store)
    buffers.staging.catalogChanges.append(.jobSet(job))
    return .jobSet(job.id)
  }

  private func stage(_ record: ShardRecord, _ version: Timestamp, _ store: Store) throws(PrepareFailure) {
    try stagePut(SystemTables.shards, record.key, record.row, version, store)
    buffers.staging.catalogChanges.append(.shardSet(record))
  }

  func stageRemoval(of record: ShardRecord, _ version: Timestamp, _ store: Store) throws(PrepareFailure) {
    guard catalog.directory.records[record.id] != nil else { return }
    try stageDelete(SystemTables.shards, record.key, version, store)
    buffers.staging.catalogChanges.append(.shardRemoved(record.id))
  }
}
