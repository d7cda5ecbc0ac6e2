import FSAdmin

// Checking and pruning. Neither needs the cluster or the lock: a writer only adds backups, and pruning leaves a full
// backup that it has verified, and everything after it.

extension BackupArchive {
  /// The manifests that could be read, oldest first, and what is wrong with the backups.
  package struct Survey {
    package var manifests: [Manifest] = []
    /// The backups that are being written, or whose writer was interrupted.
    package var incomplete: [BackupID] = []
    package var problems: [BackupError] = []
  }

  /// Reads all manifests, and checks that their files are listed with the right sizes.
  package func survey() throws(BackupError) -> Survey {
    var survey = Survey()
    for entry in try entries() {
      guard entry.needsManifest else {
        if entry.isPending { survey.incomplete.append(entry.id) }
        continue
      }
      do throws(BackupError) {
        let manifest = try manifest(entry.id)
        survey.manifests.append(manifest)
        try Self.checkPresence(of: manifest.files, in: [entry])
      } catch {
        guard error.isDamage else { throw error }
        survey.problems.append(error)
      }
    }
    survey.problems += RestorePlanner(manifests: survey.manifests).gaps.map { .gap(before: "\($0)") }
    return survey
  }

  /// Like `survey`, and also reads, authenticates and parses every data file.
  package func verify() throws -> Survey {
    var survey = try survey()
    var progress = ProgressMeter(title: "verifying", unit: "rows")
    defer { progress.clear() }
    var read = 0
    let total = survey.manifests.reduce(0) { $0 + $1.records }
    for file in survey.manifests.flatMap(\.files) {
      do { try withRecords(of: file) { _ in } } catch let error as BackupError where error.isDamage {
        if !survey.problems.contains(error) { survey.problems.append(error) }
      }
      read += file.records
      progress.update(count: read, share: Double(read) / Double(total))
    }
    return survey
  }

  /// Returns the plan of the latest point. Throws unless all of its manifests can be read, and all of its files are listed.
  func latestChain() throws -> RestorePlan {
    let plan = try plan(.latest, table: nil)
    if let damage = plan.bypassed { throw damage }
    return plan
  }

  /// Reads every file that a restore of the latest point needs. `keepAlive` is called before each.
  func verifyLatestChain(keepAlive: () throws -> Void) throws {
    for file in try latestChain().files {
      try keepAlive()
      try withRecords(of: file) { _ in }
    }
  }

  /// Returns the problem, if any, that a restore of the latest point from the newest full backup would meet. `survey` is from `verify`.
  package func problemOfLatestChain(in survey: Survey) throws -> BackupError? {
    do {
      let needed = Set(try latestChain().files.map(\.name))
      return survey.problems.first { $0.damagedFile.map(needed.contains) ?? false }
    } catch let error as BackupError where error.breaksChain {
      return error
    }
  }

  /// What `prune` removes, and why it keeps more than it was asked to.
  package struct Pruning {
    /// Oldest first.
    package var obsolete: [Entry] = []
    /// The damage in the full backups that should have made the older ones obsolete.
    package var problems: [BackupError] = []
  }

  /// How long after the newest backup the period that `prune` keeps can end.
  private static let pruningLeadMicrosecondsMax: Int64 = 3_600_000_000

  /// Finds the backups that are not needed to restore the last `microseconds`. That period ends at most an hour after the newest
  /// backup, because this machine's clock may be ahead.
  ///
  /// These are the ones before the newest intact full backup that precedes the period. If there are any, all files of that full backup
  /// are read first.
  package func pruning(keeping microseconds: Int64) throws -> Pruning {
    let entries = try entries()
    guard entries.contains(where: \.isComplete) else { throw BackupError.noBackups(location: storage.location) }
    let now = BackupPoint.currentTime
    let timeline = Timeline([], now: now)
    let time = try min(now, newestTime(in: entries, timeline) + Self.pruningLeadMicrosecondsMax) - microseconds
    var candidates: [Manifest] = []
    for entry in entries where entry.isComplete {
      do throws(BackupError) {
        let manifest = try manifest(entry.id)
        // A clock that was far ahead must not stop the pruning until that time has come.
        guard timeline.isPlausible(manifest.through) else { continue }
        if manifest.through.time > time { break }
        if manifest.isFull { candidates.append(manifest) }
      } catch { guard error.isDamage else { throw error } }
    }
    var pruning = Pruning()
    for full in candidates.reversed() where full.id != entries.first?.id {
      do {
        for file in full.files { try withRecords(of: file) { _ in } }
        pruning.obsolete = entries.filter { $0.id < full.id }
        break
      } catch let error as BackupError where error.isDamage {
        pruning.problems.append(error)
      }
    }
    return pruning
  }

  /// Returns the time of the newest backup that has a readable manifest and a plausible time, or 0 if there is none.
  private func newestTime(in entries: [Entry], _ timeline: Timeline) throws -> Int64 {
    for entry in entries.reversed() where entry.isComplete {
      do throws(BackupError) {
        let manifest = try manifest(entry.id)
        if timeline.isPlausible(manifest.through) { return manifest.through.time }
      } catch { guard error.isDamage else { throw error } }
    }
    return 0
  }
}
