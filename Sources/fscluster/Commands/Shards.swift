import ArgumentParser
import Tables

/// `fscluster shards [TABLE]`: where the rows are.
struct Shards: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Show the shards of tables, with leaders, replicas, size and load.",
    discussion: "A replica in brackets gets its copy, and does not vote yet.")

  @Argument(help: "Only those of this table.") var table: String?
  @Flag(help: "Print the result as JSON.") var json = false
  @OptionGroup var connection: ConnectionOptions

  func run() throws(CommandError) {
    if let table, let error = Name(table).tableNameError { throw .usage(error) }
    let shards = try ShardLine.all(Cluster(connection.clientConfiguration()), of: table)
    if json { return Console.out(Console.json(["shards": shards])) }
    for line in ShardLine.table(shards) { Console.out(line) }
  }
}

/// `fscluster split SHARD --at KEY`
struct Split: ParsableCommand {
  static let configuration = CommandConfiguration(abstract: "Split a shard in two.")

  @Argument(help: "Number of the shard.") var shard: UInt64
  @Option(
    parsing: .unconditional,
    help: ArgumentHelp("The first key of the new shard, or its first values, as in a path.", valueName: "key"))
  var at: String
  @OptionGroup var options: JobOptions

  func run() throws(CommandError) { try options.perform("/v1/shards/\(shard)/split", ["at": at]) }
}

/// `fscluster merge SHARD`
struct Merge: ParsableCommand {
  static let configuration = CommandConfiguration(abstract: "Have a shard take in the one behind it.")

  @Argument(help: "Number of the shard that stays.") var shard: UInt64
  @OptionGroup var options: JobOptions

  func run() throws(CommandError) { try options.perform("/v1/shards/\(shard)/merge") }
}

/// `fscluster move SHARD --from NODE --to NODE`
struct Move: ParsableCommand {
  static let configuration = CommandConfiguration(abstract: "Move a replica of a shard to another node.")

  @Argument(help: "Number of the shard.") var shard: UInt64
  @Option(help: ArgumentHelp("A node that has a replica.", valueName: "node")) var from: String
  @Option(help: ArgumentHelp("A node that has none.", valueName: "node")) var to: String
  @OptionGroup var options: JobOptions

  func run() throws(CommandError) { try options.perform("/v1/shards/\(shard)/move", ["from": from, "to": to]) }
}
