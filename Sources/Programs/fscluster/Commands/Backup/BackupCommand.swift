import ArgumentParser
import FSAdmin
import FSBackup
import FoundationEssentials

/// `fscluster backup`: creates and maintains backups.
struct BackupCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "backup", abstract: "Create, list, verify, rehearse or prune backups.",
    discussion: """
      Backups are stored in a directory or in S3. For S3, set AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION, \
      and AWS_ENDPOINT_URL for a store other than Amazon's. See Docs/Operating/Backup.md.
      """, subcommands: [Create.self, List.self, Contents.self, Verify.self, RehearseCommand.self, Prune.self])

  /// One backup in the commands' output.
  private struct Line: Encodable {
    var id: String
    var kind: String
    var timestamp: String
    var time: String
    var rows: Int
    var bytes: Int

    init(_ manifest: Manifest) {
      (id, kind) = (manifest.id.description, manifest.isFull ? "full" : "incremental")
      (timestamp, time) = (String(manifest.through.timestamp), BackupPoint.text(manifest.through.time))
      (rows, bytes) = (manifest.records, manifest.bytes)
    }

    var cells: [String] { [id, kind, time, timestamp, Pretty.count(rows), Pretty.bytes(UInt64(bytes))] }

    var sentence: String {
      let records = Pretty.count(rows, kind == "full" ? "row" : "change")
      return "\(kind) backup \(id): \(records), \(Pretty.bytes(UInt64(bytes))), up to \(time) (timestamp \(timestamp))"
    }
  }

  /// The result of `list` and `verify`.
  private struct Report: Encodable {
    struct Window: Encodable { var fromTimestamp, fromTime, toTimestamp, toTime: String }
    struct Period: Encodable { var fromTime, toTime: String }

    var backups: [Line]
    var windows: [Window]
    var ambiguous: [Period]
    var incomplete: [String]
    var problems: [String]

    init(_ survey: BackupArchive.Survey) {
      backups = survey.manifests.map(Line.init)
      let planner = RestorePlanner(manifests: survey.manifests)
      ambiguous = planner.ambiguousPeriods.map {
        Period(fromTime: BackupPoint.text($0.lowerBound), toTime: BackupPoint.text($0.upperBound))
      }
      windows = planner.windows.map {
        Window(
          fromTimestamp: String($0.from.timestamp), fromTime: BackupPoint.text($0.from.time),
          toTimestamp: String($0.to.timestamp), toTime: BackupPoint.text($0.to.time))
      }
      (incomplete, problems) = (survey.incomplete.map(\.description), survey.problems.map(\.commandError.message))
    }

    /// Prints the report, and throws if there is a problem or no backup.
    func print(_ lines: [String], asJSON: Bool, location: String) throws {
      let findings =
        incomplete.map { "incomplete: backup \($0) is being written, or was interrupted" }
        + problems.map { "problem: " + $0 }
      let coverage = problems.isEmpty ? windows.map { "restorable: \($0.fromTime) to \($0.toTime)" } : []
      let exceptions = ambiguous.map {
        "ambiguous: \($0.fromTime) to \($0.toTime) can be restored only by timestamp, because a clock was wrong"
      }
      let text: [String] = (backups.isEmpty ? [] : lines) + coverage + exceptions + findings
      (asJSON ? [Console.json(self)] : text).forEach(Console.out)
      guard problems.isEmpty else {
        throw CommandError.failed(
          "the backups have \(Pretty.count(problems.count, "problem"))",
          next: "Put back copies of the files, or take a new full backup.")
      }
      if backups.isEmpty { throw BackupError.noBackups(location: location) }
    }
  }

  private static func seconds(_ text: String, of option: String) throws(CommandError) -> UInt64 {
    guard let seconds = Lifetime.seconds(text) else {
      throw .usage("\(option) must be a duration such as 45s, 12h or 30d")
    }
    return seconds
  }

  /// `fscluster backup create LOCATION`
  struct Create: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Back up all tables, while the cluster serves requests.",
      discussion: """
        An interrupted backup is resumed by the same command. From the first backup on, a bookmark retains the \
        cluster's changes for the next one.
        """)

    @OptionGroup var backups: BackupOptions
    @Flag(help: "Store only the changes since the last backup, if there is one.") var incremental = false
    @Flag(help: "Keep writing incremental backups until interrupted.") var follow = false
    @Option(help: ArgumentHelp("The time between the backups of --follow.", valueName: "time")) var interval = "60s"
    @Option(
      help: ArgumentHelp(
        "With --incremental or --follow: take a full backup when the last is this old, or changes were lost.",
        valueName: "time"))
    var fullEvery: String?
    @Option(
      help: ArgumentHelp(
        "Read the newest full backup and all later ones when it is new, or when they were last read this long ago.",
        valueName: "time"))
    var verifyEvery: String?
    @Option(
      help: ArgumentHelp("Write the newest backup's time for Prometheus.", valueName: "file"), completion: .file())
    var metricsFile: String?
    @Flag(help: "Print each backup as a line of JSON.") var json = false
    @OptionGroup var connection: ConnectionOptions

    func validate() throws {
      if fullEvery != nil, !incremental, !follow {
        throw ValidationError("--full-every requires --incremental or --follow.")
      }
      // Damage would otherwise end the backups.
      if follow, verifyEvery != nil, fullEvery == nil {
        throw ValidationError("--verify-every with --follow requires --full-every.")
      }
    }

    func run() throws {
      try BackupError.reporting {
        let settings = BackupWriter.Settings(
          isIncremental: incremental || follow, followSeconds: follow ? try seconds(interval, of: "--interval") : nil,
          fullEverySeconds: try fullEvery.map { try seconds($0, of: "--full-every") },
          verifyEverySeconds: try verifyEvery.map { try seconds($0, of: "--verify-every") })
        let (archive, cluster) = (try backups.open(), try Cluster(connection.clientConfiguration()))
        Interruption.install()
        try BackupWriter(cluster, archive, settings) { manifest in
          Console.out(json ? Console.json(Line(manifest)) : Line(manifest).sentence)
          if let metricsFile { BackupMetrics.write(manifest, destination: archive.storage.location, to: metricsFile) }
        }.run()
      }
    }
  }

  /// `fscluster backup list LOCATION`
  struct List: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "list", abstract: "List the backups, and the periods that can be restored.")

    @OptionGroup var backups: BackupOptions
    @Flag(help: "Print the result as JSON.") var json = false

    func run() throws {
      try BackupError.reporting {
        let report = Report(try backups.open().survey())
        let rows = [["backup", "kind", "up to", "timestamp", "rows", "size"]] + report.backups.map(\.cells)
        try report.print(Pretty.table(rows, right: [3, 4, 5]) + [""], asJSON: json, location: backups.location)
      }
    }
  }

  /// `fscluster backup contents LOCATION`
  struct Contents: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "List the databases, schemas and tables at one point.")

    @OptionGroup var backups: BackupOptions
    @OptionGroup var point: BackupPointOptions
    @Flag(help: "Print the result as JSON.") var json = false

    func run() throws {
      try BackupError.reporting {
        let contents = try BackupContents(of: backups.open(), at: point.target())
        guard !json else { return Console.out(Console.json(contents)) }
        let rows = contents.objects.map {
          [$0.database, $0.schema ?? "", $0.name ?? "", $0.kind].map(Pretty.printable)
        }
        Pretty.table([["database", "schema", "name", "kind"]] + rows).forEach(Console.out)
      }
    }
  }

  /// `fscluster backup verify LOCATION`
  struct Verify: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Read every file of the backups, and check it.",
      discussion: "It needs no cluster. If it finds the cluster of the backups, it records the result there.")

    @OptionGroup var backups: BackupOptions
    @Flag(help: "Print the result as JSON.") var json = false
    @OptionGroup var connection: ConnectionOptions

    func run() throws {
      try BackupError.reporting {
        let archive = try backups.open()
        let survey = try archive.verify()
        if let newest = survey.manifests.last, let recorder = connection.recorder(for: newest.cluster) {
          if let problem = try archive.problemOfLatestChain(in: survey) {
            recorder.recordFailure(of: .verification, problem)
          } else {
            recorder.recordSuccess(of: .verification, through: newest.through)
          }
        }
        let report = Report(survey)
        let bytes = Pretty.bytes(UInt64(report.backups.reduce(0) { $0 + $1.bytes }))
        let summary = "read \(Pretty.count(report.backups.count, "backup")), \(bytes)"
        try report.print([summary], asJSON: json, location: backups.location)
      }
    }
  }

  /// `fscluster backup prune LOCATION --keep TIME`
  struct Prune: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Remove the backups that are not needed to restore a recent period.",
      discussion: """
        Before it removes anything, it reads the full backup that takes the place of the older ones. If that is damaged, \
        it keeps the older ones, and exits with 1.
        """)

    @OptionGroup var backups: BackupOptions
    @Option(help: ArgumentHelp("The period that stays restorable, such as 30d.", valueName: "time")) var keep: String
    @Flag(help: "Print the result as JSON.") var json = false

    func run() throws {
      try BackupError.reporting {
        let microseconds = Int64(try seconds(keep, of: "--keep")) * 1_000_000
        let archive = try backups.open()
        let pruning = try archive.pruning(keeping: microseconds)
        let obsolete = pruning.obsolete
        // If this is interrupted, each remaining incremental backup still has the backups that it continues.
        for entry in obsolete.reversed() { try archive.remove(entry) }
        let bytes = obsolete.flatMap(\.sizes.values).reduce(0, +)
        Console.out(
          json
            ? Console.json(["removed": obsolete.count, "bytes": bytes])
            : "removed \(Pretty.count(obsolete.count, "backup")), \(Pretty.bytes(UInt64(bytes)))")
        if let problem = pruning.problems.first {
          throw CommandError.failed(
            "older backups were kept, because \(problem.commandError.message)",
            next: "Put back a copy of the file, or take a new full backup.")
        }
      }
    }
  }
}
