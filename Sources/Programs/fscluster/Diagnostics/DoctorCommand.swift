import ArgumentParser
import FSAdmin
import Glibc

/// `fscluster doctor`: surveys the nodes twice, and prints the `Diagnosis`.
struct DoctorCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "doctor", abstract: "Find problems, with their causes and remedies.",
    discussion: """
      The command watches every node for two seconds and needs no quorum. It exits with 0 if it finds nothing, with 3 \
      if it has findings, and with 1 if no node responds. To check replication, run it on the standby.
      """)

  @Flag(help: "Name the keys of hot and locked rows, and busy tenants. They are row data.") var keys = false
  @OptionGroup var limits: DoctorOptions
  @Flag(help: "Print the findings as JSON.") var json = false
  @OptionGroup var connection: ConnectionOptions

  func run() throws(CommandError) {
    let surveyor = try NodeSurveyor(connection.clientConfiguration())
    let report = try limits.diagnose(with: surveyor, query: keys ? "?keys=true" : "").report
    Console.out(json ? Console.json(report) : report.lines.joined(separator: "\n"))
    if !keys, !json, report.findings.contains(where: { $0.table != nil }) {
      Console.note("Add --keys to see the keys of these rows.")
    }
    if !report.findings.isEmpty { throw .silent(.degraded) }
  }
}

/// The thresholds of `doctor` and `debug-bundle`.
struct DoctorOptions: ParsableArguments {
  private static let standard = Diagnosis.Thresholds()
  /// The time between the two surveys, in which the nodes sample keys.
  private static let pauseSeconds: UInt32 = 2

  @Option(help: ArgumentHelp("Report a row with this many requests per second.", valueName: "n"))
  var hotKeyRate = standard.hotKeyRate

  @Option(help: ArgumentHelp("Report a transaction or pinned snapshot of this age.", valueName: "time"))
  var snapshotAge = "\(standard.snapshotAgeSeconds)s"

  @Option(help: ArgumentHelp("Report a standby that is this far behind.", valueName: "time"))
  var standbyLag = "\(standard.standbyLagSeconds)s"

  /// `query` applies to the second survey.
  func diagnose(with surveyor: NodeSurveyor, query: String) throws(CommandError) -> Diagnosis {
    let thresholds = Diagnosis.Thresholds(
      hotKeyRate: hotKeyRate, snapshotAgeSeconds: try Self.seconds(snapshotAge, "--snapshot-age"),
      standbyLagSeconds: try Self.seconds(standbyLag, "--standby-lag"))
    let before = try surveyor.survey()
    sleep(Self.pauseSeconds)
    let after = try surveyor.survey(query: query)
    let cluster = surveyor.clusterInfo(from: after)
    // Queries would only wait for their timeouts otherwise.
    let isAvailable = after.silent.isEmpty && cluster != nil && cluster?.unavailable?.isEmpty != false
    return Diagnosis(
      before: before, after: after, thresholds: thresholds, cluster: cluster,
      saturatedGroups: surveyor.saturatedGroups(in: after), oldPatterns: isAvailable ? surveyor.oldPatterns() : [])
  }

  static func seconds(_ text: String, _ option: String) throws(CommandError) -> UInt64 {
    guard let seconds = Lifetime.seconds(text) else {
      throw .usage("\(option): `\(text)` is not a valid duration", next: "Use a duration such as 30s, 10m or 2h.")
    }
    return seconds
  }
}
