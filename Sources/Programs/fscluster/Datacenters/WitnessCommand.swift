import ArgumentParser
import FSAdmin
import FSTables
import FileStoreClient

/// `fscluster dc witness`: turns automatic failover on or off at both clusters of a link.
struct WitnessCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "witness", abstract: "Turn automatic failover on or off.",
    discussion: """
      The witness is a running cluster of one or three nodes at a third site. Run the command against either cluster of the \
      link, and again to change the witness or a setting.

      Example: fscluster dc witness --witness DIR --max-data-loss 10s
      """)

  @Option(help: ArgumentHelp("The directory of the witness's cluster.", valueName: "dir"), completion: .directory)
  var witness: String?
  @Option(help: ArgumentHelp("The lag beyond which the standby does not promote itself.", valueName: "time"))
  var maxDataLoss = "10s"
  @Option(help: ArgumentHelp("The values that each sequence skips in a promotion.", valueName: "count"))
  var sequenceMargin: UInt32?
  @Flag(help: "Turn automatic failover off.") var off = false
  @Flag(help: "With --off: change only this cluster, and ask no other site. Both clusters may then accept writes.")
  var force = false
  @OptionGroup var options: DatacenterCommand.Options

  /// The role with which both clusters use the witness.
  private static let role = "failover"
  private static let tokenSeconds: UInt64 = 10 * 365 * 86_400
  private static let waitSeconds = 30.0

  func run() throws(CommandError) {
    guard off == (witness == nil), off || !force, !off || sequenceMargin == nil else {
      throw .usage(
        "invalid combination of options", next: "Pass either --witness DIR, or --off with or without --force.")
    }
    guard let seconds = Lifetime.seconds(maxDataLoss),
      FailoverRecord.dataLossRange.contains(.seconds(min(seconds, Self.tokenSeconds)))
    else {
      throw .usage("--max-data-loss is not valid", next: "Use a duration from 3s to 1h.")
    }
    let site = try options.connect()
    if let witness {
      try enable(site, ClusterDirectory(witness), seconds: seconds)
    } else if force {
      try site.post("bypass-witness")
    } else {
      try disable(site)
    }
    try site.status().print(asJSON: options.json)
  }

  private func enable(_ site: LinkedCluster, _ directory: ClusterDirectory, seconds: UInt64) throws(CommandError) {
    let standby = try site.standby()
    let primary = try standby.other()
    let (following, leading) = (try standby.status(), try primary.status())
    guard following.state == "following", leading.state == "primary", following.term == leading.term,
      let primaryID = following.peer, let standbyID = leading.peer
    else {
      throw .usage(
        "the standby does not follow the primary", next: "Wait until `fscluster dc status` shows `following`.")
    }
    guard ![primaryID, standbyID].contains(directory.file.id) else {
      throw .usage("the witness must be a third cluster", next: "Create one with `fscluster init` at a third site.")
    }
    let witness = try Cluster(directory.clientConfiguration(identity: directory.adminIdentity()))
    var fields = try witness.decode([String: String].self, LinkStatus.path + "/identity").filter {
      ["cluster_id", "endpoints", "nodes_authority"].contains($0.key)
    }
    fields["token"] = try directory.issueToken(user: Self.role, seconds: Self.tokenSeconds).0
    fields["max_data_loss"] = "\(seconds)s"
    try prepare(witness)

    // The record of an earlier configuration can be removed only while neither cluster relies on it.
    for cluster in [standby, primary] { try turnOff(cluster) }
    let row = "/v1/tables/\(FailoverRecord.Witness.table)/rows/" + FailoverRecord.Witness.key(primaryID, standbyID)
    try witness.call(.delete, row, tolerated: ["row-not-found"])
    for cluster in [primary, standby] {
      if let sequenceMargin { try cluster.setSequenceMargin(sequenceMargin) }
      try cluster.post("witness", fields)
      try wait(for: cluster, "automatic failover has not started yet") { $0?.state != "starting" }
    }
    for cluster in [primary, standby] {
      try wait(for: cluster, "automatic failover is on, but not ready") { $0?.state == "ready" }
    }
  }

  /// Creates the witness's table, and a role that can use nothing else.
  private func prepare(_ witness: Cluster) throws(CommandError) {
    let description = Array(FailoverRecord.Witness.tableDescription.utf8)
    let response = try witness.response(to: ClientRequest(.post, "/v1/tables", body: description, isSafeToRetry: true))
    if let problem = response.problem, problem.code != "table-exists" { throw Cluster.error(problem) }
    do throws(CommandError) { try witness.execute("CREATE ROLE \(Self.role) LOGIN") } catch {
      guard error.outcome == .conditionFailed else { throw error }
    }
    try witness.execute("GRANT SELECT, INSERT, UPDATE ON public.\(FailoverRecord.Witness.table) TO \(Self.role)")
  }

  /// The primary is last. If the other cluster is lost, the witness's mark takes the place of its consent.
  private func disable(_ site: LinkedCluster) throws(CommandError) {
    let other = try site.other()
    for cluster in try site.status().isStandby ? [site, other] : [other, site] {
      guard (try? cluster.status()) != nil else {
        Console.note("The other cluster does not respond. If it returns, run this command again.")
        continue
      }
      try turnOff(cluster)
    }
  }

  private func turnOff(_ site: LinkedCluster) throws(CommandError) {
    _ = try site.cluster.access(ClientRequest(.delete, LinkStatus.path + "/witness", isSafeToRetry: true))
    try wait(for: site, "neither the standby nor the witness has confirmed that failover is off") { $0 == nil }
  }

  private func wait(for site: LinkedCluster, _ failure: String, until isDone: (LinkStatus.Failover?) -> Bool)
    throws(CommandError)
  {
    let failover = try site.wait(seconds: Self.waitSeconds) { isDone($0.failover) }.failover
    guard isDone(failover) else {
      throw .failed(failure, next: failover?.problem.map { Pretty.printable($0) } ?? "See `fscluster dc status`.")
    }
  }
}
