import ArgumentParser
import FSAdmin
import FileStoreClient

/// `fscluster clock`: the operator's part in the cluster's time.
struct ClockCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "clock", abstract: "Confirm that a jump of a single node's clock was right.",
    discussion: "`fscluster status` names each node whose clock is wrong. See Docs/Operating/Clocks.md.",
    subcommands: [ConfirmCommand.self])

  struct ConfirmCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "confirm", abstract: "Accept the time to which the clock of a cluster's only node has jumped.",
      discussion: "The rows, tokens and audit records that have expired by the new time are then deleted.")

    @Flag(help: "Print the result as JSON.") var json = false
    @OptionGroup var connection: ConnectionOptions

    private struct Confirmation: Codable {
      var node: String
      var milliseconds: UInt64

      enum CodingKeys: String, CodingKey {
        case node
        case milliseconds = "confirmed_ms"
      }
    }

    func run() throws(CommandError) {
      let path = "/v1/clock/confirm"
      let response = try Cluster(connection.clientConfiguration()).response(to: ClientRequest(.post, path))
      if let problem = response.problem { throw Cluster.error(problem) }
      let result = try Cluster.decode(Confirmation.self, response.body, of: path)
      guard !json else { return Console.out(Console.json(result)) }
      let node = Pretty.printable(result.node)
      guard result.milliseconds > 0 else { return Console.out("\(node) has no jump of its clock to confirm") }
      Console.out("confirmed that the clock of \(node) has jumped ahead by \(result.milliseconds / 1_000) s")
    }
  }
}
