import FSAdmin
import FSSchema

/// Writes the change feed as a series of incremental backups.
///
/// A backup can end at any checkpoint. A long backlog becomes several backups, so an interruption loses little work.
final class ChangeArchiver {
  /// The number of files after which a backup ends at the next checkpoint.
  private static let filesMax = 16
  /// How long to wait for a checkpoint after a signal.
  private static let stopSeconds = 10.0

  private let cluster: Cluster
  private let archive: BackupArchive
  private let committed: (Manifest) throws -> Void
  private var manifest: Manifest
  private var begunAt = Monotonic.now()
  private var isPending = false
  /// The records that are not in a file yet.
  private var content: [UInt8] = []
  private var records = 0
  private var timestamps: ClosedRange<UInt64>?
  private var sampler = TimeSampler()

  /// - Parameter previous: The newest backup.
  /// - Parameter after: The timestamp at which to start, which an existing backup must cover.
  init(
    _ cluster: Cluster, _ archive: BackupArchive, previous: Manifest, after: UInt64,
    committed: @escaping (Manifest) throws -> Void
  ) {
    (self.cluster, self.archive, self.committed) = (cluster, archive, committed)
    manifest = Self.successor(of: previous, after: after)
  }

  private static func successor(of previous: Manifest, after: UInt64) -> Manifest {
    Manifest(
      id: BackupID(sequence: previous.id.sequence + 1), cluster: previous.cluster, after: after,
      through: BackupPoint(timestamp: after, time: previous.through.time), fullTime: previous.fullTime)
  }

  /// Archives everything that was committed before the call.
  func catchUp() throws {
    try run(follows: false, intervalSeconds: .infinity) { _ in false }
    try commit()
  }

  /// Writes a backup at each interval, until a signal arrives or `isDone` accepts the end of a backup.
  func follow(intervalSeconds: Double, until isDone: (BackupPoint) -> Bool) throws {
    try run(follows: true, intervalSeconds: intervalSeconds, until: isDone)
  }

  private func run(follows: Bool, intervalSeconds: Double, until isDone: (BackupPoint) -> Bool) throws {
    let feed = try BackupFeed(
      cluster, subscription: manifest.cluster.subscription, after: manifest.through.timestamp, follows: follows)
    var progress = ProgressMeter(title: "backing up", unit: "changes")
    defer { progress.clear() }
    var (changes, isStopped) = (0, false)
    func take(_ event: BackupFeed.Event) throws {
      guard !isStopped else { return }
      switch event {
      case .row(let record, let timestamp):
        try add(record, at: timestamp)
        changes += 1
      case .schema(let change): manifest.schema.append(change)
      case .checkpoint(let point):
        manifest.through = point
        sampler.noteCheckpoint(point)
        let isInterrupted = Interruption.isRequested
        guard isInterrupted || manifest.files.count >= Self.filesMax || Monotonic.now() >= begunAt + intervalSeconds
        else { return }
        progress.clear()
        try commit()
        if isInterrupted, !follows { throw BackupError.interrupted }
        isStopped = isInterrupted || isDone(point)
      }
    }
    var deadline = Double.infinity
    while !isStopped, try feed.poll(take) {
      if Interruption.isRequested { deadline = min(deadline, Monotonic.now() + Self.stopSeconds) }
      if !isStopped, Monotonic.now() >= deadline { throw BackupError.interrupted }
      try archive.storage.holdLock()
      if !follows { progress.update(count: changes, share: nil) }
    }
  }

  private func add(_ record: BackupRecord, at timestamp: UInt64) throws(BackupError) {
    record.append(to: &content)
    records += 1
    if let change = record.change { sampler.note(change.at) }
    timestamps = min(timestamps?.lowerBound ?? .max, timestamp)...max(timestamps?.upperBound ?? 0, timestamp)
    if content.count >= BackupArchive.fileBytes { try writeFile() }
  }

  private func writeFile() throws(BackupError) {
    guard let timestamps = timestamps.take() else { return }
    if !isPending { try archive.save(PendingBackup(), of: manifest.id) }
    isPending = true
    try archive.add(content, records: records, table: nil, timestamps: timestamps, to: &manifest)
    content.removeAll(keepingCapacity: true)
    records = 0
  }

  /// Ends the backup. The last event must have been a checkpoint.
  private func commit() throws {
    let (finished, through) = (manifest.id, manifest.through.timestamp)
    guard through != manifest.after else { return }
    try writeFile()
    precondition(manifest.files.allSatisfy { $0.last <= through }, "backup \(finished) ends at a checkpoint")
    manifest.clusterVersion = try cluster.supportedClusterVersion().rawValue
    manifest.settings = try SavedSettings.read(from: cluster)
    manifest.times = sampler.samples
    sampler = TimeSampler()
    try archive.commit(manifest)
    try committed(manifest)
    let path = URLText.subscriptionPath(manifest.cluster.subscription)
    try cluster.call(.patch, path, body: BackupArchive.json(["cursor": String(through)]))
    (manifest, begunAt, isPending) = (Self.successor(of: manifest, after: through), Monotonic.now(), false)
  }
}
