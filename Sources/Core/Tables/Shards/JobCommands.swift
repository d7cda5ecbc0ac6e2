import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// The system shard's job commands. They own the list of jobs and the list of shards, which split, detach and merge
/// jobs change.
///
/// Invariant: between any two commands, the shards that are not pending cover each key exactly once.
struct JobCommands {
  let area: StagingArea

  private var systemRows: SystemRows { SystemRows(area: area) }
  private var tableCommands: TableCommands { TableCommands(area: area) }

  /// Starts a job that has no id. Otherwise updates its state and reason.
  func setJob(_ reader: inout ByteReader, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    guard area.catalog.isSystemCatalog, let id = try? reader.read(Int64.self),
      let row = try? reader.readSized(limit: 1 << 16), RowView(row, SystemTables.jobs).isValid(),
      let wanted = Job(key: [.int64(id)], row: SystemTables.jobs.values(row: row)),
      (id == 0) == (wanted.state == .running)
    else { return .malformed }
    var time: DateTime?
    if !reader.isAtEnd {
      guard let microseconds = try? reader.read(Int64.self), reader.isAtEnd else { return .malformed }
      time = DateTime(microseconds: microseconds)
    }
    if id == 0 { return try begin(wanted, at: time, version) }
    guard var job = area.catalog.job(wanted.id), !job.isOver, job.state != .saving || wanted.isOver else {
      return .jobRejected
    }
    let isDecided = job.state != .saving && wanted.state != .cancelling
    job.state = wanted.state
    job.reason = wanted.reason
    if isDecided, job.changesSpans { try settleShards(of: job, version) }
    if job.state == .done, let table = job.detachedTable {
      try tableCommands.dropGroupIfEmpty(job.shard, without: table, after: job, version)
    }
    if job.isOver, let time {
      let startedAt = area.catalog.times(ofJob: job.id)?.startedAt
      try stage(JobTimes(startedAt: startedAt, finishedAt: time), ofJob: job.id, version)
    }
    return try stage(job, version)
  }

  private func begin(_ wanted: Job, at time: DateTime?, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    guard area.catalog.rejection(of: wanted) == nil else { return .jobRejected }
    var job = wanted
    job.id = (area.catalog.jobs.last?.id ?? 0) + 1
    if job.createsShard, let parent = area.catalog.shard(job.shard) {
      job.other = area.catalog.nextTable.shard
      try tableCommands.stageNextTableID(version)
      try stage(parent, version)
      let childSpan = job.kind == .split ? parent.span.split(at: job.key).right : ShardSpan().inNextEpoch
      try stage(
        ShardRecord(
          id: job.other, table: job.detachedTable ?? parent.table, span: childSpan, initialVoters: job.members,
          isPending: true, isManual: job.isManual), version)
    }
    if area.catalog.jobs.count >= TableLimits.jobsMax, let oldest = area.catalog.jobs.first(where: \.isOver) {
      try systemRows.stageDelete(SystemTables.jobs, oldest.rowKey, version)
      if area.catalog.times(ofJob: oldest.id) != nil {
        try systemRows.stageDelete(SystemTables.settings, JobTimes.key(ofJob: oldest.id), version)
      }
      area.stage(.jobRemoved(oldest.id))
    }
    if let time { try stage(JobTimes(startedAt: time), ofJob: job.id, version) }
    return try stage(job, version)
  }

  /// Updates the catalog to match the split, detach or merge that the shards have applied. Shards of a table that is being
  /// dropped are left unchanged and removed one by one.
  private func settleShards(of job: Job, _ version: Timestamp) throws(PrepareFailure) {
    guard var left = area.catalog.shard(job.shard), var right = area.catalog.shard(job.other),
      !area.catalog.dropping.contains(left.table)
    else { return }
    let hasHappened = job.state != .cancelled
    switch (job.kind, hasHappened) {
    case (.split, true):
      left.span = left.span.split(at: job.key).left
      right.isPending = false
    case (.split, _): left.span = left.span.inNextEpoch
    case (.detach, _):
      left.span = left.span.inNextEpoch
      right.isPending = false
    case (_, true): left.span = left.span.extended(to: right.span.end)
    default: right.span = right.span.inNextEpoch
    }
    try stage(left, version)
    let stays = job.createsShard == hasHappened
    if stays { try stage(right, version) } else { try stageRemoval(of: right, version) }
  }

  private func stage(_ job: Job, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    try systemRows.stagePut(SystemTables.jobs, job.rowKey, job.row, version)
    area.stage(.jobSet(job))
    return .jobSet(job.id)
  }

  private func stage(_ times: JobTimes, ofJob id: UInt64, _ version: Timestamp) throws(PrepareFailure) {
    try systemRows.stagePut(SystemTables.settings, JobTimes.key(ofJob: id), [.json(times.settingValue)], version)
    area.stage(.jobTimesSet(id, times))
  }

  private func stage(_ record: ShardRecord, _ version: Timestamp) throws(PrepareFailure) {
    try systemRows.stagePut(SystemTables.shards, record.key, record.row, version)
    area.stage(.shardSet(record))
  }

  func stageRemoval(of record: ShardRecord, _ version: Timestamp) throws(PrepareFailure) {
    guard area.catalog.directory.records[record.id] != nil else { return }
    try systemRows.stageDelete(SystemTables.shards, record.key, version)
    area.stage(.shardRemoved(record.id))
  }
}
