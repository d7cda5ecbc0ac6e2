import FSAdmin

// Checking and pruning. Neither needs the cluster or the lock: a writer only adds backups, and pruning leaves the newest
// full backup and everything after it.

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

  /// Returns the backups that are not needed to restore `time` or any later time, oldest first.
  ///
  /// These are the ones before the newest full backup that is not after `time` and has all of its files.
  package func obsolete(before time: Int64) throws(BackupError) -> [Entry] {
    let entries = try entries()
    guard entries.contains(where: \.isComplete) else { throw .noBackups(location: storage.location) }
    var kept: BackupID?
    for entry in entries where entry.isComplete {
      do throws(BackupError) {
        let manifest = try manifest(entry.id)
        if manifest.through.time > time { break }
        guard manifest.isFull else { continue }
        try Self.checkPresence(of: manifest.files, in: [entry])
        kept = entry.id
      } catch { guard error.isDamage else { throw error } }
    }
    return kept.map { kept in entries.filter { $0.id < kept } } ?? []
  }
}
