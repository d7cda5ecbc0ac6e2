import FSAdmin

/// The reason why backups cannot be written, read or restored. Failures of the cluster are `CommandError`s instead.
package enum BackupError: Error, Equatable {
  case invalidLocation(String)
  /// The directory or bucket cannot be reached, or rejects the request.
  case storageFailed(String)
  case storageFull(String)
  case locked(holder: String, expiresInSeconds: Int?)
  case noBackups(location: String)
  case missing(file: String)
  case damaged(file: String, reason: String)
  case unknownVersion(file: String, version: UInt8)
  case keyRequired(id: String)
  case wrongKey(id: String)
  case notEncrypted(file: String)
  case clusterIsEncrypted
  case otherCluster(name: String, id: String)
  /// The cluster no longer has the changes since the last backup.
  case changesNotRetained(detail: String)
  /// No backup has the changes that precede this one.
  case gap(before: String)
  case notCovered(target: String, windows: [String])
  /// The clocks have shown this time more than once. The timestamps are the earliest and the latest that it can stand for.
  case ambiguousTime(Int64, period: Range<Int64>, timestamps: ClosedRange<UInt64>)
  /// The text has the kind and the name of an object.
  case notFound(String)
  case interrupted

  /// Whether one file is lost, and the others may still be readable.
  var isDamage: Bool { damagedFile != nil }

  var damagedFile: String? {
    switch self {
    case .missing(let file), .damaged(let file, _): file
    default: nil
    }
  }

  /// Whether a new full backup is the remedy.
  var breaksChain: Bool { if case .gap = self { true } else { isDamage } }

  package var commandError: CommandError {
    switch self {
    case .invalidLocation(let reason): .usage(reason, next: "See Docs/Operating/Backup.md.")
    case .storageFailed(let reason):
      .failed("cannot access the backups: \(reason)", next: "Correct the problem, and run the same command again.")
    case .storageFull(let reason):
      .failed(
        "the destination is full: \(reason)",
        next: "Free some space, for example with `fscluster backup prune`, and run the same command again.")
    case .locked(let holder, let seconds):
      .usage(
        "another backup is writing to this destination (\(Pretty.printable(holder)))",
        next: "Wait for it to end." + (seconds.map { " If it was killed, its lock expires in \($0) s." } ?? ""))
    case .noBackups(let location):
      CommandError(outcome: .notFound, message: "\(location) has no complete backup", next: "Check the location.")
    case .missing(let file): .failed("\(file) is missing", next: Self.damageHint)
    case .damaged(let file, let reason): .failed("\(file) is damaged: \(reason)", next: Self.damageHint)
    case .unknownVersion(let file, let version):
      .usage("\(file) has the unknown format version \(version)", next: "Use a newer fscluster.")
    case .keyRequired(let id): .usage("the backup is encrypted with key \(id)", next: Self.keyHint)
    case .wrongKey(let id):
      .usage("wrong key: the backup is encrypted with key \(id), which is not in the key file", next: Self.keyHint)
    case .notEncrypted(let file):
      .usage(
        "a key was given, but \(file) is not encrypted",
        next: "Omit the key to read unencrypted backups. Write encrypted backups to a new destination.")
    case .clusterIsEncrypted:
      .usage(
        "the cluster is encrypted at rest, so its backups must be encrypted",
        next: "Pass --encryption-key-file FILE. `openssl rand -hex 32` generates a key.")
    case .otherCluster(let name, let id):
      .usage("the destination has backups of another cluster (\(name), \(id))", next: "Use a new destination.")
    case .changesNotRetained(let detail):
      .failed(
        "the cluster no longer has the changes since the last backup (\(detail))",
        next: "Take a full backup: run the command without --incremental and --follow.")
    case .gap(let backup): .failed("the backup before \(backup) is missing", next: Self.damageHint)
    case .notCovered(let target, let windows):
      .usage(
        "the backups do not cover \(target)",
        next: windows.isEmpty ? "There is no full backup." : "They cover \(windows.joined(separator: ", and ")).")
    case .ambiguousTime(let time, let period, let timestamps):
      .usage(
        "\(BackupPoint.text(time)) is ambiguous, because a node's clock was wrong. The ambiguous period is "
          + "\(BackupPoint.text(period.lowerBound)) to \(BackupPoint.text(period.upperBound))",
        next: "Restore a timestamp instead. If the clock was set back wrongly, pass --to \(timestamps.lowerBound). "
          + "If it was ahead, pass --to \(timestamps.upperBound). Check the restored rows.")
    case .notFound(let object):
      CommandError(
        outcome: .notFound, message: "the backup has no \(Pretty.printable(object)) at that point",
        next:
          "`fscluster backup contents` lists the objects. Name one with --database, --schema and --table, and its time with --to."
      )
    case .interrupted: .failed("the backup was interrupted", next: "Run the same command again to resume it.")
    }
  }

  private static let keyHint = "Pass --encryption-key-file with a file that contains that key."
  private static let damageHint =
    "Put back a copy of the file, or restore another point with --to. Take a new full backup if the cluster is running."

  /// Calls `body`, and converts its errors for the command line.
  package static func reporting(_ body: () throws -> Void) throws {
    do { try body() } catch let error as BackupError { throw error.commandError }
  }
}
