import ArgumentParser

/// `fscluster replace NODE`: another node in its place, by one change of members.
struct Replace: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Put another node in the place of one, whether that one runs or not.",
    discussion: """
      Without --with it makes a new node on this machine, as `fscluster join` does. The node that goes counts until the other one \
      has all data. Repeated, it goes on where it was.
      """)

  @Argument(help: "The node that is to go.") var node: String
  @Option(
    name: .customLong("with"),
    help: ArgumentHelp("The node that comes: one that was prepared, or the name of a new one.", valueName: "node"))
  var successor: String?
  @Option(help: ArgumentHelp("Where a new node is reached (default: as for join).", valueName: "address"))
  var address: String?
  @OptionGroup var wait: WaitOptions
  @OptionGroup var local: LocalOptions

  private struct Replaced: Encodable {
    var node: String
    var address: String
    var pid: Int32?
    var replaced: Leaving.Left
  }

  func validate() throws {
    if node == successor {
      throw ValidationError("A node that lost its data joins anew: fscluster join --name \(node).")
    }
  }

  func run() throws(CommandError) {
    let directory = try ClusterDirectory.named(local.directory)
    try directory.checkIsNotAlone(node)
    let sight = try Members(directory, avoiding: [node]).look()
    guard let leaving = sight.node(node)?.member, leaving == "voter" || leaving == "leaving" else {
      throw .usage(
        "\(node) is no member",
        next: "`fscluster remove \(node)` waits for its shards, and has it forgotten; see `fscluster members`.")
    }
    // A join that went on by itself after its command had ended: that node is nobody's successor.
    if leaving == "voter" {
      for joined in directory.joiningNodes where sight.node(joined)?.member == "voter" { directory.noteJoined(joined) }
    }
    let joiner = try Joiner(directory, name: successor, address: address, avoiding: [node])
    let entered = try joiner.enter()
    let order = MemberOrder(add: entered.node, remove: node)
    if let index = try joiner.members.begin(order) {
      try ChangeWait(members: joiner.members, order: order, seconds: wait.seconds).end(of: index)
    }
    entered.directory.noteJoined(entered.node)
    let left = try Leaving(members: joiner.members, directory: entered.directory).finish(node)
    show(Replaced(node: entered.node, address: entered.address, pid: entered.pid, replaced: left))
  }

  private func show(_ replaced: Replaced) {
    if local.json { return Console.out(Console.json(replaced)) }
    Console.out("\(replaced.node)  \(replaced.address)  joined\(replaced.pid.map { "  pid \($0)" } ?? "")")
    for line in replaced.replaced.lines { Console.out(line) }
  }
}
