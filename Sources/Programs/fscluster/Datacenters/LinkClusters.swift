import ArgumentParser
import FSAdmin
import FSBackup
import FSTransport
import FileStoreClient
import Glibc

import struct FSTables.VersionRange

/// `fscluster dc link`: makes an empty cluster, or a primary that was replaced, the standby of another.
struct LinkClusters: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "link", abstract: "On the standby: start following a primary.",
    discussion: """
      On a former primary, the command needs neither option. It saves the writes that the new primary lacks to a file, \
      undoes them, and follows the new primary. On a standby, it updates the primary's addresses and CAs.

      Example: fscluster dc link --primary db1.example.com:7101 --token fst1.… --directory DIR
      """)

  @Option(help: ArgumentHelp("One of the primary's nodes.", valueName: "address")) var primary: String?
  @Option(help: ArgumentHelp("A token from `fscluster dc token` on the primary.", valueName: "token"))
  var linkToken: String?
  @Option(help: ArgumentHelp("The most that the standby receives per second, such as 50MiB.", valueName: "size"))
  var bandwidth: String?
  @Option(help: ArgumentHelp("The new file for a former primary's writes.", valueName: "file"), completion: .file())
  var save = "unreplicated.ndjson"
  @Option(
    help: ArgumentHelp(
      "Also save them as they are stored, with SQL's catalog, roles and audit log.", valueName: "file"),
    completion: .file())
  var saveStored: String?
  @Flag(help: "Undo a former primary's writes even if they cannot be saved.") var discard = false
  @Flag(inversion: .prefixedNo, help: "Wait until the first copy is complete.") var wait = true
  @OptionGroup var confirmation: DatacenterCommand.Confirmation
  @OptionGroup var options: DatacenterCommand.Options

  private static let identityPath = LinkStatus.path + "/identity"
  private static let discardAdvice = "Export the tables that you need, and then pass --discard."

  func run() throws(CommandError) {
    // `--token` may be the link token, and then does not identify this command to the standby.
    var connection = options.connection
    let isLinkToken = connection.place.token.flatMap { try? TokenClaims(unverified: $0) }?.isForLinking == true
    let token = linkToken ?? (isLinkToken ? connection.place.token.take() : nil)
    let site = try LinkedCluster(connection.clientConfiguration())
    var status = try site.status()
    if status.peer != nil, !status.isStandby { status = try site.wait(seconds: 5) { $0.state == "deposed" } }
    try check(status, site)
    let remote = try status.peer != nil && token == nil ? site.other() : connect(with: token)
    var identity = try remote.cluster.decode([String: String].self, Self.identityPath)
    guard status.peer == nil || status.peer == identity["cluster_id"] else {
      throw .usage(
        "this cluster is linked to another one", next: "Check --primary, or see `fscluster dc unlink --help`.")
    }
    if let version = identity["cluster_version"].flatMap({ UInt16($0) }),
      case let own = try site.cluster.clusterVersion(), own.rawValue < version
    {
      throw .usage(
        "the primary is at cluster version \(version), but this cluster is at version \(own)",
        next: "Upgrade this cluster's nodes, and run `fscluster upgrade finalize` here.")
    }
    if let version = identity["cluster_version"].flatMap({ UInt16($0) }),
      version < VersionRange.installed.oldest.rawValue
    {
      throw .usage(
        "the primary is at cluster version \(version), but this release supports \(VersionRange.installed)",
        next: "\(VersionRange.finalizeFirstAdvice).")
    }
    identity["bandwidth"] = bandwidth
    let follower = try status.peer != nil && token != nil ? asOwner(of: site) : site
    if status.state == "deposed" { try prepareFailback(site, status) }
    if status.peer == nil { try site.cluster.dropRemainsOfTables() }
    if token != nil {
      var own = try site.cluster.decode([String: String].self, Self.identityPath)
      own["bandwidth"] = bandwidth
      try remote.post("standby", own)
    }
    status = try follower.post("primary", identity)
    if wait {
      status = try site.wait { $0.replicatedTimestamp != nil && $0.state != "copying" && $0.state != "reverting" }
    }
    status.print(asJSON: options.json)
  }

  /// Rejects what would fail after the token has been used up.
  private func check(_ status: LinkStatus, _ site: LinkedCluster) throws(CommandError) {
    guard !status.isStandby, status.state != "deposed" else { return }
    guard status.peer == nil else {
      throw .usage(
        "this cluster is the primary of its link",
        next:
          "Use `fscluster dc switchover`. If its standby was promoted, check that the clusters can reach each other.")
    }
    guard try site.cluster.isEmpty() else {
      throw .usage("this cluster has tables", next: "Only an empty cluster can become a standby. Create a new one.")
    }
  }

  /// Connects with a link token of the cluster itself, which permits replacing the CAs of its link.
  private func asOwner(of site: LinkedCluster) throws(CommandError) -> LinkedCluster {
    var configuration = site.configuration
    configuration.identity = .token(
      try ClusterDirectory.named(options.connection.place.directory).issueToken(
        user: "link", seconds: 3600, for: .linking
      ).0)
    return try LinkedCluster(configuration)
  }

  private func connect(with token: String?) throws(CommandError) -> LinkedCluster {
    guard let token, let claims = try? TokenClaims(unverified: token), claims.isForLinking,
      let authority = claims.joinAuthority
    else { throw .usage("no link token specified", next: "Pass --token with the output of `fscluster dc token`.") }
    guard let primary, Endpoint(primary)?.isSecure == true else {
      throw .usage("no valid address of the primary specified", next: "Pass --primary HOST:PORT.")
    }
    return try LinkedCluster(
      ClientConfiguration(
        linkedCluster: claims.cluster, endpoints: [primary], authority: authority, identity: .token(token)))
  }

  private func prepareFailback(_ site: LinkedCluster, _ status: LinkStatus) throws(CommandError) {
    let kept = status.handoverTimestamp.flatMap { UInt64($0) }
    guard discard || kept != nil else {
      throw .failed("after a reclaim, it is not known which writes the primary lacks", next: Self.discardAdvice)
    }
    try confirmation.confirm(
      [
        "This cluster was replaced as the primary. The new primary has its writes up to \(status.handoverTime ?? "an unknown time").",
        discard ? "Later writes are undone, and not saved." : "Later writes are saved to \(save), and undone.",
        "This cluster then follows the new primary.",
      ], by: "failback")
    guard let kept else { return }
    if let saveStored { try saveChanges(of: site, after: kept, to: saveStored, asStored: true) }
    if !discard { try saveChanges(of: site, after: kept, to: save, asStored: false) }
  }

  private func saveChanges(of site: LinkedCluster, after kept: UInt64, to path: String, asStored: Bool)
    throws(CommandError)
  {
    var feed = ChangeStream.Options()
    feed.subscription = "fs_link"
    feed.after = kept
    feed.follows = false
    feed.showsStorage = asStored
    let file = try OutputFile(path, flags: O_EXCL)
    let stream = try? ChangeStream(site.configuration, feed)
    var count = 0
    do {
      guard let stream else { throw FileStoreError.closed }
      while let changes = try stream.next()?.filter({ !$0.isCheckpoint }) {
        try file.write(changes.flatMap { $0.json + [UInt8(ascii: "\n")] })
        count += changes.count
      }
      guard fsync(file.descriptor) == 0 else { throw file.lastError }
    } catch {
      unlink(path)
      throw error as? CommandError ?? .failed("the writes cannot be saved: \(error)", next: Self.discardAdvice)
    }
    Console.note("Saved \(Pretty.count(count, "change")) to \(path).")
  }
}
