import ArgumentParser
import FSAdmin

/// `fscluster watches`: lists the open watches and change feeds of all nodes.
struct WatchesCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "watches", abstract: "List the watches and change feeds that clients have open.",
    discussion: """
      Each line counts those that one user has opened on one table, from one address. A watch is blocked while its \
      client is not reading. The command needs pg_monitor. If a node does not respond, the list is incomplete and the \
      command exits with 3.
      """)

  @Flag(help: "Print the result as JSON.") var json = false
  @OptionGroup var connection: ConnectionOptions

  func run() throws(CommandError) {
    let overview = try WatchOverview(Cluster(connection.clientConfiguration()))
    Console.out(json ? Console.json(overview) : overview.lines.joined(separator: "\n"))
    if !overview.unreachable.isEmpty { throw .silent(.degraded) }
  }
}
