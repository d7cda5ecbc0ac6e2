import ArgumentParser
import FSAdmin

// The commands that start an online rewrite (Docs/Operating/Rewrites.md). Each calls the procedure of the same name.

private let tableHelp = ArgumentHelp("The table, as SQL names it: orders, or shop.orders.")

/// `fscluster rewrite TABLE [ACTION…]`
struct RewriteCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "rewrite", abstract: "Change a table's column types or primary key while writers continue.",
    discussion: """
      Without an action, the table and its indexes are only rebuilt.

      Example: fscluster rewrite orders 'ALTER id TYPE bigint'
      """)

  @Argument(help: tableHelp) var table: String
  @Argument(help: "Actions of ALTER TABLE: ALTER column TYPE type, or ADD PRIMARY KEY (columns).")
  var actions: [String] = []
  @OptionGroup var options: RewriteOptions

  func run() throws(CommandError) {
    try options.perform("fs_rewrite", [table, actions.joined(separator: ", ")].map(RewriteOptions.literal))
  }
}

/// `fscluster distribute TABLE[:COLUMN]… [--by COLUMN] [--groups N]`
struct DistributeCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "distribute", abstract: "Divide tables over several groups while writers continue.",
    discussion: """
      Rows with the same value in their distribution column share a group, in all distributed tables of a database.

      Example: fscluster distribute tenants:id customers orders --by tenant
      """)

  @Argument(help: "The tables, each as TABLE or TABLE:COLUMN.") var tables: [String]
  @Option(help: ArgumentHelp("The distribution column of the tables that name none.", valueName: "column"))
  var by: String?
  @Option(
    help: ArgumentHelp(
      "The number of groups (default: that of the database's distributed tables, or 4 for each node and at least 1 for each lane).",
      valueName: "count"))
  var groups: Int32?
  @OptionGroup var options: RewriteOptions

  func run() throws(CommandError) {
    let column = by.map(RewriteOptions.literal) ?? "NULL"
    try options.perform("fs_distribute", [RewriteOptions.array(tables), column, groups.map { "\($0)" } ?? "NULL"])
  }
}

/// `fscluster undistribute TABLE…`
struct UndistributeCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "undistribute", abstract: "Make distributed tables plain ones again while writers continue.")

  @Argument(help: "The tables.") var tables: [String]
  @OptionGroup var options: RewriteOptions

  func run() throws(CommandError) { try options.perform("fs_undistribute", [RewriteOptions.array(tables)]) }
}

/// `fscluster split-group TABLE REMAINDER[/MODULUS]`
struct SplitGroupCommand: ParsableCommand {
  struct Group: ExpressibleByArgument {
    let remainder: Int32
    let modulus: Int32?

    init?(argument: String) {
      let parts = argument.split(separator: "/", omittingEmptySubsequences: false)
      let numbers = parts.compactMap { Int32($0) }
      guard numbers.count == parts.count, numbers.count <= 2 else { return nil }
      remainder = numbers[0]
      modulus = numbers.dropFirst().first
    }
  }

  static let configuration = CommandConfiguration(
    commandName: "split-group", abstract: "Divide one group of distributed tables in two while writers continue.",
    discussion: """
      All tables in the group that have the same owner as TABLE are divided. `fscluster shards --groups` lists the groups.

      Example, for the group "hash 3 of 12": fscluster split-group orders 3/12
      """)

  @Argument(help: tableHelp) var table: String
  @Argument(help: "The group, as REMAINDER or REMAINDER/MODULUS.") var group: Group
  @OptionGroup var options: RewriteOptions

  func run() throws(CommandError) {
    let modulus = group.modulus.map { "\($0)" } ?? "NULL"
    try options.perform("fs_split_group", [RewriteOptions.literal(table), "\(group.remainder)", modulus])
  }
}

/// `fscluster isolate TABLE VALUE`
struct IsolateCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "isolate",
    abstract: "Give one tenant of distributed tables a group of its own while writers continue.",
    discussion: "Example: fscluster isolate orders 42")

  @Argument(help: tableHelp) var table: String
  @Argument(help: "The tenant's value in the distribution column.") var value: String
  @OptionGroup var options: RewriteOptions

  func run() throws(CommandError) { try options.perform("fs_isolate", [table, value].map(RewriteOptions.literal)) }
}
