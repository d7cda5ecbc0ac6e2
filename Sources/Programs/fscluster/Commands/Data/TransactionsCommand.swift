import ArgumentParser
import FSAdmin

/// `fscluster transactions`: shows the open transactions and lock waits of all nodes.
struct TransactionsCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "transactions", abstract: "Show open transactions, lock waits and the oldest snapshot.",
    discussion: """
      Each node lists the transactions that began on it, and the lock waits in the shards that it leads. If a node does \
      not respond, the lists are incomplete and the command exits with 3.
      """)

  @Flag(help: "Print the result as JSON.") var json = false
  @OptionGroup var connection: ConnectionOptions

  func run() throws(CommandError) {
    let overview = try Cluster(connection.clientConfiguration()).transactions()
    Console.out(json ? Console.json(overview) : overview.lines.joined(separator: "\n"))
    if !overview.unreachable.isEmpty { throw .silent(.degraded) }
  }
}
