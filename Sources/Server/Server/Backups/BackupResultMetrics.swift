import FSSchema
import FSTables

/// The metrics of the recorded results of backups. With several destinations, they describe the worst one.
struct BackupResultMetrics {
  let catalog: Catalog
  let now: DateTime

  func add(to page: inout Exposition) {
    let results = catalog.backupResults
    func byKind(_ value: ([BackupResult]) -> UInt64) -> [(String, UInt64)] {
      BackupResult.Kind.allCases.map { kind in ("kind=\"\(kind.name)\"", value(results.filter { $0.kind == kind })) }
    }
    page.gauge(
      "backup_age_seconds",
      "The age of the latest point that was backed up, verified or rehearsed. 0 if there is none.",
      by: byKind { $0.compactMap(\.time).min().map(ageSeconds) ?? 0 })
    page.gauge(
      "backups_failed", "The destinations whose last backup, verification or rehearsal has failed.",
      by: byKind { UInt64($0.count { $0.failure != nil }) })
    let succeeded = results.filter { $0.time != nil }
    let verified = Set(succeeded.filter { $0.kind == .verification }.map(\.bookmark))
    page.gauge(
      "backups_unverified", "The destinations that have backups, and no successful verification.",
      UInt64(succeeded.count { $0.kind == .backup && !verified.contains($0.bookmark) }), across: .max)
  }

  private func ageSeconds(of time: UInt64) -> UInt64 {
    let present = UInt64(clamping: now.microseconds)
    return (present - min(time, present)) / 1_000_000
  }
}
