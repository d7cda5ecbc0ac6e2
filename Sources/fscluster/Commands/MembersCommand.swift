import ArgumentParser
import Foundation

/// `fscluster members`: who votes, who is coming and going, and the change under way; `--cancel` gives that up.
struct MembersCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "members", abstract: "Show who has replicas and votes, and a change under way; or give that up.")

  @Flag(help: "Give up the change under way; the members stay as they were.") var cancel = false
  @Flag(help: "Print the result as JSON.") var json = false
  @OptionGroup var connection: ConnectionOptions

  private struct Report: Encodable {
    struct Member: Encodable {
      var id: String
      var address: String
      var state: String
      var member: String?
      var entriesBehind: UInt64?
    }

    var members: [Member]
    var change: NodeList.Change?
  }

  func run() throws(CommandError) {
    let joining = try connection.place.localDirectory().map { directory throws(CommandError) in
      try directory.addresses(of: directory.joiningNodes)
    }
    let members = try Members(connection.clientConfiguration(), avoiding: joining ?? [])
    if cancel { try giveUp(members) }
    let sight = try members.look()
    json ? Console.out(Console.json(report(sight))) : MembersCommand.lines(sight).forEach(Console.out)
  }

  private func giveUp(_ members: Members) throws(CommandError) {
    guard try members.cancel() else {
      throw .usage("no change of members is under way", next: "`fscluster members` shows who they are.")
    }
    let end = Monotonic.now() + 10
    while try members.look().change != nil {
      guard Monotonic.now() < end else {
        throw .failed("the change of members is still under way after 10 s", next: "See `fscluster members`.")
      }
      usleep(50_000)
    }
  }

  private func report(_ sight: MemberSight) -> Report {
    let members = sight.nodes.map {
      Report.Member(
        id: $0.id, address: $0.address, state: $0.state, member: $0.member, entriesBehind: sight.entriesBehind($0.id))
    }
    return Report(members: members, change: sight.change)
  }

  static func lines(_ sight: MemberSight) -> [String] {
    var table = [["node", "address", "state", "member", "entries behind"]]
    for node in sight.nodes {
      let behind = sight.entriesBehind(node.id).map { Humane.count(Int($0)) } ?? "-"
      table.append([node.id, node.address, node.state, node.member ?? "-", behind])
    }
    return Humane.table(table, right: [4]) + ["", words(sight.change)]
  }

  /// A change in words.
  static func words(_ change: NodeList.Change?) -> String {
    guard let change else { return "No change of members is under way." }
    let voters = change.voters.joined(separator: ", ")
    let state =
      switch change.state {
      case "joint": "old and new voters decide together"
      case "tables": "\(Humane.count(Int(change.tablesLeft ?? 0), "shard")) still to follow"
      default: "those who join get the data"
      }
    return "A change of members is under way: \(voters) are to vote; \(state)."
      + (change.obstacle.map { " \($0)." } ?? "")
  }
}
