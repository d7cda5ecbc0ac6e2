import ArgumentParser
import FSAdmin
import FileStoreClient

/// `fscluster upgrade`: shows and finalizes a rolling upgrade.
struct Upgrade: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Show the progress of a rolling upgrade, and finalize it.",
    discussion:
      "Restart the nodes one at a time with the new release, and then finalize. See Docs/Operating/Upgrading.md.",
    subcommands: [StatusCommand.self, Finalize.self], defaultSubcommand: StatusCommand.self)

  struct StatusCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "status", abstract: "Show the cluster version, and the versions that each node supports.",
      discussion: "The exit code is 3 if a node supports a newer version, but the cluster cannot be finalized yet.")

    @Flag(help: "Print the result as JSON.") var json = false
    @OptionGroup var connection: ConnectionOptions

    func run() throws(CommandError) {
      let status = try Cluster(connection.clientConfiguration()).decode(UpgradeStatus.self, UpgradeStatus.path)
      status.print(asJSON: json)
      if !status.blockers.isEmpty { throw .silent(.degraded) }
    }
  }

  struct Finalize: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Raise the cluster version, after which the nodes cannot be rolled back.",
      discussion: "Every node must be running the new release. A standby must be finalized before its primary.")

    @Flag(help: "Print the result as JSON.") var json = false
    @OptionGroup var confirmation: DatacenterCommand.Confirmation
    @OptionGroup var connection: ConnectionOptions

    func run() throws(CommandError) {
      let cluster = try Cluster(connection.clientConfiguration())
      let before = try cluster.decode(UpgradeStatus.self, UpgradeStatus.path)
      guard before.targetVersion > before.clusterVersion else { return before.print(asJSON: json) }
      guard before.blockers.isEmpty else {
        throw .usage(
          "the cluster cannot be finalized at version \(before.targetVersion)",
          next: Pretty.printable(before.blockers.joined(separator: " ")))
      }
      try confirmation.confirm(
        [
          "The cluster version rises from \(before.clusterVersion) to \(before.targetVersion).",
          "This cannot be undone. Releases that do not support version \(before.targetVersion) will no longer start.",
        ], by: "finalize")
      var request = ClientRequest(.post, UpgradeStatus.path + "/finalize", isSafeToRetry: true)
      request.timeoutMilliseconds = 30_000
      try Cluster.decode(UpgradeStatus.self, cluster.access(request).body, of: request.path).print(asJSON: json)
    }
  }
}

/// The response to `GET /v1/upgrade`.
struct UpgradeStatus: Codable {
  struct Node: Codable {
    var id, state: String
    var version: String?
    var oldest, newest, required: Int?

    enum CodingKeys: String, CodingKey {
      case id, state, version
      case oldest = "oldest_supported_version"
      case newest = "newest_supported_version"
      case required = "required_version"
    }
  }

  var clusterVersion, targetVersion: Int
  var standbyVersion: Int?
  var state: String
  var blockers: [String]
  var nodes: [Node]

  enum CodingKeys: String, CodingKey {
    case state, blockers, nodes
    case clusterVersion = "cluster_version"
    case targetVersion = "target_version"
    case standbyVersion = "standby_version"
  }

  static let path = "/v1/upgrade"

  var lines: [String] {
    let rows = nodes.map { node -> [String] in
      guard let version = node.version, let oldest = node.oldest, let newest = node.newest, let required = node.required
      else { return [node.id, node.state, "-", "-", "-"] }
      return [node.id, node.state, Pretty.printable(version), "\(oldest) to \(newest)", "\(required)"]
    }
    let title = "cluster version \(clusterVersion)" + (standbyVersion.map { "  standby version \($0)" } ?? "")
    return [title] + Pretty.table([["NODE", "STATE", "RELEASE", "SUPPORTS", "REQUIRES"]] + rows) + conclusion
  }

  private var conclusion: [String] {
    guard targetVersion > clusterVersion else { return ["No running node supports a newer cluster version."] }
    guard !blockers.isEmpty else { return ["Ready for version \(targetVersion). Run `fscluster upgrade finalize`."] }
    return ["Not ready for version \(targetVersion):"] + blockers.map { "- " + Pretty.printable($0) }
  }

  func print(asJSON json: Bool) { json ? Console.out(Console.json(self)) : lines.forEach(Console.out) }
}
