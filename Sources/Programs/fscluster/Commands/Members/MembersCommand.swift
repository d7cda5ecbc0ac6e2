import ArgumentParser
import FSAdmin
import Glibc

/// `fscluster members`: shows the members and any membership change in progress. `--cancel` cancels that change.
struct MembersCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "members", abstract: "List the cluster's members, or cancel a membership change.")

  @Flag(help: "Cancel the membership change in progress.") var cancel = false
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
    if cancel { try cancelChange(members) }
    let view = try members.fetchView()
    json ? Console.out(Console.json(report(view))) : MembersCommand.lines(view).forEach(Console.out)
  }

  private func cancelChange(_ members: Members) throws(CommandError) {
    guard try members.cancel() else {
      throw .usage("no membership change is in progress", next: "See `fscluster members`.")
    }
    let end = Monotonic.now() + 10
    while try members.fetchView().change != nil {
      guard Monotonic.now() < end else {
        throw .failed("the membership change is still in progress after 10 s", next: "See `fscluster members`.")
      }
      usleep(50_000)
    }
  }

  private func report(_ view: MembershipView) -> Report {
    let members = view.nodes.map {
      Report.Member(
        id: $0.id, address: $0.address, state: $0.state, member: $0.member, entriesBehind: view.entriesBehind($0.id))
    }
    return Report(members: members, change: view.change)
  }

  static func lines(_ view: MembershipView) -> [String] {
    var table = [["node", "address", "state", "member", "entries behind"]]
    for node in view.nodes {
      let behind = view.entriesBehind(node.id).map { Pretty.count(Int($0)) } ?? "-"
      table.append([node.id, node.address, node.state, node.member ?? "-", behind])
    }
    return Pretty.table(table, right: [4]) + ["", describe(view.change)]
  }

  /// Describes a membership change for the operator.
  static func describe(_ change: NodeList.Change?) -> String {
    guard let change else { return "No membership change is in progress." }
    let voters = change.voters.joined(separator: ", ")
    let state =
      switch change.state {
      case "joint": "in joint consensus"
      case "tables": "\(Pretty.count(Int(change.tablesLeft ?? 0), "shard")) left to move"
      default: "joining nodes are catching up"
      }
    return "A membership change is in progress (new voters: \(voters)): \(state)."
      + (change.obstacle.map { " \($0)." } ?? "")
  }
}
