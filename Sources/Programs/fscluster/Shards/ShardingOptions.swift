import ArgumentParser
import FSEncoding

/// The options that decide which shards a new table uses.
struct ShardingOptions: ParsableArguments {
  @Flag(inversion: .prefixedNo, help: "Let the cluster split the table by size and load (default: it does).")
  var autoSplit: Bool?
  @Option(help: ArgumentHelp("Share a shard with the other tables of this group.", valueName: "group"))
  var colocation: String?

  /// The members of the table's description that the options set.
  var members: [JSONValue.Member] {
    [
      autoSplit.map { .init(name: "auto_split", value: .bool($0)) },
      colocation.map { .init(name: "colocation", value: .string($0)) },
    ].compactMap { $0 }
  }
}
