import ArgumentParser
import FSAdmin
import FSSchema
import FSTables
import FileStoreClient

/// `fscluster shards [TABLE]`: lists shards and their placement.
struct Shards: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "List shards with their leaders, replicas, size and load.",
    discussion: "A replica in parentheses is still receiving its data and does not vote yet. "
      + "A shard that colocated tables share is listed for each of them, with its total size and load. "
      + "The busiest tenants of each group follow, for the partitioned tables that you may read.")

  @Argument(help: "List only the shards of this table or index: [[database.]schema.]name.") var table: String?
  @Flag(help: "List each colocation group once with its tables, and the statements that cross groups.")
  var groups = false
  @Flag(help: "Also list storage that is not in use, such as that of dropped tables. JSON always has it.")
  var all = false
  @Flag(help: "Print the result as JSON.") var json = false
  @OptionGroup var connection: ConnectionOptions

  private struct Listing: Encodable {
    var shards: [ShardLine]
    var busiestTenants: [BusyTenant]
  }

  func run() throws(CommandError) {
    guard !groups || table == nil else {
      throw .usage("--groups lists all groups, and takes no table", next: "`fscluster shards TABLE` names its group.")
    }
    let cluster = try Cluster(connection.clientConfiguration())
    let shards = try ShardLine.all(cluster, of: table)
    let tenants = busiestTenants(of: shards, cluster)
    let listed = all || json ? shards : shards.filter { !$0.isUnused }
    var lines: [String]
    if groups {
      // The groups are also listed while SQL is unavailable.
      let statements = try? cluster.query(GroupReport.Statement.self, GroupReport.Statement.query)
      let report = GroupReport(listed, crossing: statements, tenants: tenants)
      if json { return Console.out(Console.json(report)) }
      lines = report.lines
    } else {
      if json { return Console.out(Console.json(Listing(shards: shards, busiestTenants: tenants))) }
      lines = ShardLine.table(listed)
    }
    if !tenants.isEmpty { lines += [""] + BusyTenant.lines(tenants) }
    if !all, let summary = ShardLine.summary(ofUnusedIn: shards) { lines += ["", summary] }
    for line in lines { Console.out(line) }
  }

  private func busiestTenants(of shards: [ShardLine], _ cluster: Cluster) -> [BusyTenant] {
    // A query could wait for a shard without a leader, and the list is then needed at once.
    guard shards.allSatisfy({ $0.leader != nil }), shards.contains(where: { $0.colocation != nil }) else { return [] }
    return BusyTenant.all(cluster).filter { tenant in
      shards.contains { tenant.isIn(group: $0.colocation, table: $0.table) }
    }
  }
}

/// `fscluster split TABLE|SHARD --at KEY`
struct Split: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Split a shard in two.",
    discussion: """
      Write the key as in a URL path, which is how `fscluster shards` prints it, or repeat --at with the value of each \
      leading key column.

      Example: fscluster split orders --at eu,5000
      """)

  @Argument(help: "A shard ID, or a table or index: [[database.]schema.]name.") var target: String
  @Option(
    parsing: .unconditionalSingleValue,
    help: ArgumentHelp("The new shard's first key or key prefix.", valueName: "key"))
  var at: [String]
  @OptionGroup var syntax: KeySyntax
  @OptionGroup var options: JobOptions

  func run() throws(CommandError) {
    let boundary = try syntax.boundary(at)
    if let shard = UInt64(target) { return try options.perform("/v1/shards/\(shard)/split", ["at": boundary]) }
    let cluster = try Cluster(options.connection.clientConfiguration())
    let shards = try cluster.decode(ShardList.self, "/v1/shards?table=" + URLText.encoded(target)).shards
    guard shards.first?.leaf == nil else {
      throw .usage(
        "table \(Pretty.printable(target)) is partitioned",
        next: "Name one of its partitions, or divide a group with `fscluster split-group`.")
    }
    // Only the cluster can encode the key. A shard that does not contain it rejects the request, and starts no job.
    var rejection: ClientProblem?
    for shard in shards {
      let request = Cluster.jobRequest(.post, "/v1/shards/\(shard.id)/split", ["at": boundary])
      let response = try cluster.response(to: request)
      guard let problem = response.problem else {
        return try options.finish(Cluster.decode(JobInfo.self, response.body, of: request.path), cluster)
      }
      guard ["invalid-argument", "conflict"].contains(problem.code) else { throw Cluster.error(problem) }
      if rejection?.code != "conflict" { rejection = problem }
    }
    throw rejection.map(Cluster.error) ?? .failed("the table has no shards", next: "See `fscluster shards`.")
  }
}

/// `fscluster detach TABLE`
struct Detach: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Move a colocated table to a shard of its own.",
    discussion: """
      The table stays available. To return it to its colocation group, run `ALTER TABLE … RESET (colocation)` in SQL, which \
      rewrites the table while its writers wait. See Docs/Operating/Groups.md.
      """)

  @Argument(help: "The table or index: [[database.]schema.]name.") var table: String
  @OptionGroup var options: JobOptions

  func run() throws(CommandError) {
    let cluster = try Cluster(options.connection.clientConfiguration())
    let shards = try cluster.decode(ShardList.self, "/v1/shards?table=" + URLText.encoded(table)).shards
    guard let shard = shards.first, shard.colocation != nil else {
      throw .usage(
        "table \(Pretty.printable(table)) already has a shard of its own", next: "`fscluster shards` lists all shards.")
    }
    try options.perform("/v1/shards/\(shard.id)/detach", ["table": table])
  }
}

/// `fscluster merge SHARD`
struct Merge: ParsableCommand {
  static let configuration = CommandConfiguration(abstract: "Merge a shard with the next one.")

  @Argument(help: "The ID of the first shard, which absorbs the next.") var shard: UInt64
  @OptionGroup var options: JobOptions

  func run() throws(CommandError) { try options.perform("/v1/shards/\(shard)/merge") }
}

/// `fscluster move SHARD --from NODE --to NODE`
struct Move: ParsableCommand {
  static let configuration = CommandConfiguration(abstract: "Move a replica of a shard to another node or lane.")

  @Argument(help: "The shard ID.") var shard: UInt64
  @Option(help: ArgumentHelp("The node that has the replica.", valueName: "node")) var from: String
  @Option(help: ArgumentHelp("A node without a replica of the shard, or a lane such as n1.2.", valueName: "node"))
  var to: String
  @OptionGroup var options: JobOptions

  func run() throws(CommandError) { try options.perform("/v1/shards/\(shard)/move", ["from": from, "to": to]) }
}
