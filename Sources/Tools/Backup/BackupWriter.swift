import FSAPI
import FSAdmin
import FSEncoding
import FSSchema
import FSSealing
import FoundationEssentials

/// Runs `backup create`: locks the destination, cleans up after earlier runs, and decides which backups to take.
package final class BackupWriter {
  package struct Settings {
    /// Whether to continue from the last backup, if there is one.
    var isIncremental = false
    /// The time between the backups of a continuous run; nil for a single run.
    var followSeconds: UInt64?
    /// The age of the last full backup at which an incremental run takes a new one.
    var fullEverySeconds: UInt64?
    /// The age of the last verified point at which the latest chain is verified again. A new full backup is verified at once.
    var verifyEverySeconds: UInt64?

    package init(
      isIncremental: Bool = false, followSeconds: UInt64? = nil, fullEverySeconds: UInt64? = nil,
      verifyEverySeconds: UInt64? = nil
    ) {
      self.isIncremental = isIncremental
      self.followSeconds = followSeconds
      self.fullEverySeconds = fullEverySeconds
      self.verifyEverySeconds = verifyEverySeconds
    }
  }

  /// The backup has succeeded, and the failure of its verification is recorded.
  private struct FailedVerification: Error { var problem: BackupError }

  /// How often a full backup starts again because a table was dropped.
  private static let attemptsMax = 3

  private let cluster: Cluster
  private let archive: BackupArchive
  private let settings: Settings
  private let report: (Manifest) throws -> Void
  /// The newest complete backup, unless it is damaged.
  private var newest: Manifest?
  private var recorder: ResultRecorder
  /// The time of the last point that was verified. Nil if there is none, or if a verification has failed since.
  private var verifiedTime: Int64?

  /// `report` is called for each completed backup.
  package init(
    _ cluster: Cluster, _ archive: BackupArchive, _ settings: Settings, report: @escaping (Manifest) throws -> Void
  ) {
    (self.cluster, self.archive, self.settings, self.report) = (cluster, archive, settings, report)
    recorder = ResultRecorder(cluster, bookmark: Self.firstBookmark(for: archive), writingTo: archive.storage)
  }

  package func run() throws {
    do { try write() } catch let failure as FailedVerification {
      throw failure.problem
    } catch {
      switch error as? BackupError {
      case .locked?, .interrupted?: break
      default: recorder.recordFailure(of: .backup, error)
      }
      throw error
    }
  }

  private func write() throws {
    let info = try cluster.decode(ClusterInfo.self, "/v1/cluster")
    try Self.checkShards(info)
    let version = try cluster.supportedClusterVersion()
    if archive.keys.isEmpty, try cluster.isEncrypted() { throw BackupError.clusterIsEncrypted }
    try archive.storage.holdLock()
    defer { archive.storage.releaseLock() }
    let source = try inspect(info)
    recorder = ResultRecorder(cluster, bookmark: source.subscription, writingTo: archive.storage)
    if settings.verifyEverySeconds != nil {
      // Without a record, each run would read the whole chain. It then verifies only when it has taken a full backup.
      verifiedTime = try version >= .fourth ? recorder.lastVerified() : newest?.through.time
    }
    if let interrupted = try cleanUp(resuming: source) {
      try takeFull(of: source, resuming: interrupted)
    } else if settings.isIncremental, let newest, !isFullDue(at: Int64(Date().timeIntervalSince1970 * 1e6)),
      try canContinue()
    {
      try continuing(source) { try archiver(after: newest).catchUp() }
    } else {
      try takeFull(of: source)
    }
    try verifyIfDue(source)
    while let seconds = settings.followSeconds, let start = newest, !Interruption.isRequested {
      try continuing(source) {
        var pausesToVerify = false
        try archiver(after: start).follow(intervalSeconds: Double(seconds)) { point in
          if isFullDue(at: point.time) { return true }
          pausesToVerify = isVerificationDue
          return pausesToVerify
        }
        if !Interruption.isRequested, !pausesToVerify { try takeFull(of: source) }
      }
      try verifyIfDue(source)
    }
  }

  private var isVerificationDue: Bool {
    guard let seconds = settings.verifyEverySeconds, let newest else { return false }
    guard let verifiedTime else { return true }
    // The recorded time may be from a clock that was ahead.
    let hasNewFull = verifiedTime < newest.fullTime && newest.fullTime <= newest.through.time
    return hasNewFull || abs(newest.through.time - verifiedTime) >= Int64(seconds) * 1_000_000
  }

  /// Replaces a damaged chain if full backups are automatic. Throws if the latest chain is damaged in the end.
  private func verifyIfDue(_ source: Manifest.Source) throws {
    guard isVerificationDue, var problem = try verify() else { return }
    if settings.fullEverySeconds != nil {
      Console.note("warning: \(problem.commandError.message); taking a full backup")
      try takeFull(of: source)
      guard let remaining = try verify() else { return }
      problem = remaining
    }
    throw FailedVerification(problem: problem)
  }

  /// Reads the latest chain, and records the result. Returns the damage that it has found. A signal ends it without a result.
  private func verify() throws -> BackupError? {
    guard let point = newest?.through else { return nil }
    do {
      try archive.verifyLatestChain {
        if Interruption.isRequested { throw BackupError.interrupted }
        try archive.storage.holdLock()
      }
    } catch BackupError.interrupted {
      return nil
    } catch let problem as BackupError where problem.breaksChain {
      verifiedTime = nil
      recorder.recordFailure(of: .verification, problem)
      return problem
    }
    verifiedTime = point.time
    recorder.recordSuccess(of: .verification, through: point)
    Console.note("verified the backups up to \(point)")
    return nil
  }

  /// A backup needs every shard. A quorum can return while the requests are retried, but lost rows cannot.
  private static func checkShards(_ info: ClusterInfo) throws(CommandError) {
    if let subjects = info.unrecoverable, !subjects.isEmpty {
      let problem = HealthProblem.unrecoverable(subjects: subjects)
      throw .failed(Pretty.printable("cannot back up: " + problem.summary), next: problem.remedy)
    }
    guard let subjects = info.unavailable, !subjects.isEmpty else { return }
    let problem = HealthProblem.noQuorum(subjects: subjects)
    Console.note(
      Pretty.printable("warning: the backup has to wait, because there is \(problem.summary). \(problem.remedy)"))
  }

  private func isFullDue(at time: Int64) -> Bool {
    guard let seconds = settings.fullEverySeconds, let newest else { return false }
    return time - newest.fullTime >= Int64(seconds) * 1_000_000
  }

  /// Returns whether the newest backup has all the files that it needs. Throws instead if full backups are not automatic.
  private func canContinue() throws -> Bool {
    do { _ = try archive.latestChain() } catch let error as BackupError {
      guard settings.fullEverySeconds != nil, error.breaksChain else { throw error }
      Console.note("warning: \(error.commandError.message); taking a full backup")
      return false
    }
    return true
  }

  /// Calls `body`. If the changes are gone and full backups are automatic, takes one.
  private func continuing(_ source: Manifest.Source, _ body: () throws -> Void) throws {
    do { try body() } catch BackupError.changesNotRetained where settings.fullEverySeconds != nil {
      try takeFull(of: source)
    }
  }

  /// Reads the newest manifest, and checks that the destination belongs to this cluster.
  private func inspect(_ info: ClusterInfo) throws(BackupError) -> Manifest.Source {
    var isNewest = true
    for entry in try archive.entries().reversed() where entry.needsManifest {
      let manifest: Manifest
      do throws(BackupError) { manifest = try archive.manifest(entry.id) } catch {
        // A full backup is the remedy for damage, so damage must not prevent one.
        guard error.isDamage, !settings.isIncremental else { throw error }
        isNewest = false
        continue
      }
      guard manifest.cluster.id == info.id else {
        throw .otherCluster(name: manifest.cluster.name, id: manifest.cluster.id)
      }
      if isNewest { newest = manifest }
      return manifest.cluster
    }
    return Manifest.Source(id: info.id, name: info.name, subscription: Self.firstBookmark(for: archive))
  }

  /// The name is not random, so a run that fails before its first manifest leaves nothing that the next one does not use.
  private static func firstBookmark(for archive: BackupArchive) -> String {
    "backup-" + Hex.encode(sha256(Array(archive.storage.location.utf8)).prefix(6))
  }

  /// Removes the incomplete backups, except for a full backup that can be resumed.
  private func cleanUp(resuming source: Manifest.Source?) throws -> FullBackup? {
    let entries = try archive.entries()
    for entry in entries where entry.isPending {
      try archive.storage.holdLock()
      if entry.isComplete {
        try archive.storage.remove(entry.id.pendingName)
      } else if entry.id == entries.last?.id, let copy = (try? archive.pending(entry.id))?.copy,
        copy.manifest.cluster == source, let backup = try FullBackup.resume(copy, entry, cluster, archive)
      {
        Console.note("resuming backup \(entry.id) after \(Pretty.count(copy.manifest.records, "row"))")
        return backup
      } else {
        try archive.remove(entry)
      }
    }
    return nil
  }

  /// Takes a full backup, and then archives the changes since the previous backup, so that no period is left out.
  private func takeFull(of source: Manifest.Source, resuming interrupted: FullBackup? = nil) throws {
    let previous = newest
    let full = try copyTables(of: source, resuming: interrupted)
    try committed(full)
    if let previous, previous.through.timestamp < full.through.timestamp {
      do {
        return try archiver(after: full, from: previous.through.timestamp).catchUp()
      } catch BackupError.changesNotRetained {
        Console.note(
          "warning: the cluster no longer has the changes after \(previous.through), so the time from then until this backup "
            + "cannot be restored")
        _ = try cleanUp(resuming: nil)
      }
    }
    try archiver(after: newest ?? full, from: max(newest?.through.timestamp ?? 0, full.through.timestamp)).catchUp()
  }

  private func copyTables(of source: Manifest.Source, resuming interrupted: FullBackup?) throws -> Manifest {
    var (interrupted, attempt) = (interrupted, 1)
    while true {
      do { return try (interrupted.take() ?? begin(source)).run() } catch let dropped as FullBackup.TableDropped {
        let table =
          Name(dropped.table).isStoredBySQL ? "a table or an index" : "table " + Pretty.printable(dropped.table)
        let reason = "\(table) was dropped during the backup"
        guard attempt < Self.attemptsMax else {
          _ = try cleanUp(resuming: nil)
          throw CommandError.failed(reason, next: "Take the full backup at a time when no tables are dropped.")
        }
        Console.note("\(reason); starting again")
        attempt += 1
      }
    }
  }

  private func begin(_ source: Manifest.Source) throws -> FullBackup {
    _ = try cleanUp(resuming: nil)
    let body = BackupArchive.json(["name": source.subscription])
    try cluster.call(.post, "/v1/subscriptions", body: body, tolerated: ["subscription-exists"])
    let id = BackupID(sequence: (try archive.entries().last?.id.sequence ?? 0) + 1)
    return try FullBackup.begin(id, of: source, cluster, archive)
  }

  private func archiver(after previous: Manifest, from timestamp: UInt64? = nil) -> ChangeArchiver {
    ChangeArchiver(
      cluster, archive, previous: previous, after: timestamp ?? previous.through.timestamp, committed: committed)
  }

  private func committed(_ manifest: Manifest) throws {
    newest = manifest
    recorder.recordSuccess(of: .backup, through: manifest.through)
    try report(manifest)
  }
}
