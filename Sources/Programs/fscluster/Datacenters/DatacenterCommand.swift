import ArgumentParser
import FSAdmin
import FileStoreClient

/// `fscluster dc`: manages the link between a primary and a standby datacenter.
struct DatacenterCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "dc", abstract: "Link a standby datacenter, and switch over or fail over to it.",
    discussion: "Run `dc token` on the primary, and then `dc link` on an empty cluster.",
    subcommands: [
      StatusCommand.self, TokenCommand.self, LinkClusters.self, Pause.self, Resume.self, VerifyStandby.self,
      Switchover.self, Promote.self, WitnessCommand.self, Unlink.self,
    ], defaultSubcommand: StatusCommand.self)

  struct Options: ParsableArguments {
    @Flag(help: "Print the result as JSON.") var json = false
    @OptionGroup var connection: ConnectionOptions

    func connect() throws(CommandError) -> LinkedCluster { try LinkedCluster(connection.clientConfiguration()) }
  }

  struct Confirmation: ParsableArguments {
    @Flag(help: "Do not ask for confirmation.") var yes = false

    /// Prints the plan, and asks the operator to type `word`.
    func confirm(_ plan: [String], by word: String) throws(CommandError) {
      plan.forEach(Console.note)
      guard !yes else { return }
      try Console.confirm(
        by: word, "Type \(word) to continue.",
        orThrow: .usage("nothing was changed", next: "Pass --yes to carry out this plan."))
    }
  }

  struct StatusCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "status", abstract: "Show this cluster's role, and the lag of a standby.",
      discussion: "The exit code is 3 if the link has a problem.")

    @OptionGroup var options: Options

    func run() throws(CommandError) {
      let status = try options.connect().status()
      status.print(asJSON: options.json)
      if status.problem != nil || status.failover?.problem != nil || status.state == "deposed" {
        throw .silent(.degraded)
      }
    }
  }

  struct TokenCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "token", abstract: "On the primary: issue a token with which one standby can link within 12 hours.")

    @Option(
      help: ArgumentHelp("The primary's directory (default: FS_DIRECTORY).", valueName: "dir"), completion: .directory)
    var directory: String?

    func run() throws(CommandError) {
      Console.out(try ClusterDirectory.named(directory).issueToken(user: "link", seconds: 43_200, for: .linking).0)
    }
  }

  struct Pause: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Stop applying changes. The primary retains them.")

    @OptionGroup var options: Options

    func run() throws(CommandError) { try options.connect().standby().post("pause").print(asJSON: options.json) }
  }

  struct Resume: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Continue a paused link.")

    @OptionGroup var options: Options

    func run() throws(CommandError) { try options.connect().standby().post("resume").print(asJSON: options.json) }
  }

  struct Switchover: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Exchange the roles of the two clusters without losing a write.",
      discussion: "Both must be available. If the standby cannot catch up within 30 seconds, nothing changes. "
        + "Replication slots end.")

    @OptionGroup var confirmation: Confirmation
    @OptionGroup var options: Options

    func run() throws(CommandError) {
      let standby = try options.connect().standby()
      let (before, primary) = (try standby.status(), try standby.other())
      if let version = try? primary.cluster.clusterVersion(), try version < standby.cluster.clusterVersion() {
        throw .usage(
          "the primary is at cluster version \(version), and could not follow the standby",
          next: "Run `fscluster upgrade finalize` on the primary first.")
      }
      try confirmation.confirm(
        [
          "The primary (\(before.peerEndpoints.joined(separator: ","))) stops accepting writes.",
          "The standby applies the remaining changes (lag: \(before.lag)) and becomes the primary.",
          "The old primary becomes its standby.",
        ] + Self.endOfSlots(on: primary), by: "switchover")
      try standby.post("switchover")
      let after = try standby.wait { $0.state != "switching" }
      guard !after.isStandby else {
        throw .failed(
          "the switchover was rolled back, because the standby could not catch up"
            + (after.failover == nil ? "" : " or reach the witness"),
          next: "Check `fscluster dc status`. The primary accepts writes again as soon as the standby reaches it.")
      }
      if (try? primary.wait(seconds: 10, until: \.isStandby))?.isStandby != true {
        Console.note("The old primary has not learned its new role yet. It accepts no writes meanwhile.")
      }
      try standby.waitForLease().print(asJSON: options.json)
    }

    /// Returns the lines of the plan that concern the primary's replication slots.
    private static func endOfSlots(on primary: LinkedCluster) -> [String] {
      let remedy = "Let each consumer catch up first. Afterwards, drop its slot on the new primary and create it again."
      guard let names = try? primary.replicationSlots() else {
        return ["The primary's replication slots, which could not be listed, end.", remedy]
      }
      return names.isEmpty ? [] : ["These replication slots end: \(names.joined(separator: ", ")).", remedy]
    }
  }

  struct Promote: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "On the standby: take over from a lost primary. Writes that were not replicated are lost.")

    @Flag(help: "On a cluster that has stopped being the primary: take the role back, because the other one is lost.")
    var reclaim = false
    @Flag(help: "Bypass the witness, and turn automatic failover off at this cluster.") var force = false
    @Option(help: ArgumentHelp("The values that each sequence skips, now and later.", valueName: "count"))
    var sequenceMargin: UInt32?
    @OptionGroup var confirmation: Confirmation
    @OptionGroup var options: Options

    func run() throws(CommandError) {
      let site = try options.connect()
      let before = try site.status()
      guard reclaim || before.replicatedTime != nil else {
        throw before.isStandby
          ? .usage("the standby has no complete copy yet", next: "Wait until `fscluster dc status` shows `following`.")
          : .usage("this cluster is not a standby", next: "Run the command against the cluster that should take over.")
      }
      try confirmation.confirm(
        [
          before.replicatedTime.map { "This cluster becomes the primary, with the data up to \($0) or later." }
            ?? "This cluster becomes the primary again. It lacks any writes that the other one has accepted, and a later failback cannot save them.",
          before.failover != nil && !force
            ? "The witness records the change, and the other cluster's lease ends first."
            : "If the other cluster is still running, both accept writes until they reach each other.",
          "Replication slots do not continue on this cluster.",
        ], by: "promote")
      let after = try promote(site, before)
      guard !options.json, let timestamp = after.handoverTimestamp, let time = after.handoverTime else {
        return after.print(asJSON: options.json)
      }
      Console.out("This cluster is the primary. It has all writes up to timestamp \(timestamp) (\(time)).")
    }

    private func promote(_ site: LinkedCluster, _ before: LinkStatus) throws(CommandError) -> LinkStatus {
      if let sequenceMargin { try site.setSequenceMargin(sequenceMargin) }
      if force, before.failover != nil { try site.post("bypass-witness") }
      try site.post(reclaim ? "reclaim" : "promote")
      guard try site.wait(until: { $0.state != "promoting" }).state == "primary" else {
        throw .failed(
          "the witness has not recorded the promotion",
          next: "See `fscluster dc status`. If the witness is lost, stop the other cluster, and then pass --force.")
      }
      return try site.waitForLease()
    }
  }

  struct Unlink: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Forget the other cluster and stop trusting its credentials. Run it on each side.",
      discussion: "A standby that has a complete copy must be promoted first.")

    @OptionGroup var confirmation: Confirmation
    @OptionGroup var options: Options

    func run() throws(CommandError) {
      let site = try options.connect()
      try confirmation.confirm(
        ["Replication ends. Two clusters that both have tables and accept writes cannot be linked again."], by: "unlink"
      )
      _ = try site.cluster.access(ClientRequest(.delete, LinkStatus.path, isSafeToRetry: true))
      try site.wait { !$0.isStandby }.print(asJSON: options.json)
    }
  }
}
