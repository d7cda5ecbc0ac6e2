import ArgumentParser
import FileStoreClient

/// `fscluster join`: a new node on this machine for a cluster that runs.
struct Join: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Add a node of this machine to the cluster; waits until it votes, then until no shard is left to move.",
    discussion: """
      Makes the node's directory, tells the other nodes of it, starts it, and has it get all data. Repeated before it has said \
      "joined", it goes on where it was. With --name of a node that lost its data, that one is built anew; its data \
      directory must be empty or away.

      On a machine that has nothing of the cluster: --via, --token, --address and --data.
      """)

  @Option(
    help: ArgumentHelp("Where it is reached (default: host of the first node, next free port).", valueName: "address"))
  var address: String?
  @Option(help: ArgumentHelp("Its name (default: the next that no node ever had).", valueName: "node")) var name:
    String?
  @Flag(
    help:
      "Make it and tell the others, no more: its settings can be changed before the command is repeated without this.")
  var prepare = false
  @Option(help: ArgumentHelp("A node of the cluster that has ca/nodes.key: HOST:PORT.", valueName: "address"))
  var via: String?
  @Option(help: ArgumentHelp("With --via: made by `fscluster token --join` (else FS_TOKEN).", valueName: "token"))
  var token: String?
  @Option(help: ArgumentHelp("With --via: an empty directory for all that the node has.", valueName: "dir"))
  var data: String?
  @Option(help: "What to wait for. Shards move to the node either way.") var until = Goal.balanced
  @OptionGroup var wait: WaitOptions
  @OptionGroup var local: LocalOptions

  enum Goal: String, CaseIterable, ExpressibleByArgument { case voting, balanced }

  struct Joined: Encodable {
    var node: String
    var address: String
    var directory: String
    var pid: Int32?
    /// `voter`; nil when it is only prepared.
    var member: String?
  }

  func validate() throws {
    guard via != nil || token != nil || data != nil else { return }
    guard via != nil, address != nil, data != nil, local.directory == nil else {
      throw ValidationError("--via, --token, --address and --data go together, and without --directory.")
    }
  }

  func run() throws(CommandError) {
    let deadline = Monotonic.now() + wait.seconds
    if let via, let address, let data {
      let joiner = try TokenJoiner(via: via, token: token, name: name, address: address, path: data)
      guard !prepare else { return show(try joiner.prepare()) }
      let (joined, jobs) = try joiner.join(within: wait.seconds)
      show(joined)
      guard until == .balanced, let jobs else { return }
      return try joiner.connect().waitForBalance(with: joined.node, asking: jobs, until: deadline)
    }
    let directory = try ClusterDirectory.named(local.directory)
    let joiner = try Joiner(directory, name: name, address: address)
    guard !prepare else { return try show(prepared(joiner)) }
    let entered = try joiner.enter()
    let order = MemberOrder(add: entered.node)
    if let index = try joiner.members.begin(order) {
      try ChangeWait(members: joiner.members, order: order, seconds: wait.seconds).end(of: index)
    }
    entered.directory.noteJoined(entered.node)
    show(
      Joined(
        node: entered.node, address: entered.address, directory: directory.inside(entered.node), pid: entered.pid,
        member: "voter"))
    guard until == .balanced else { return }
    try joiner.members.cluster.waitForBalance(
      with: entered.node, asking: ClientRequest(.get, "/v1/jobs"), until: deadline)
  }

  private func prepared(_ joiner: Joiner) throws(CommandError) -> Joined {
    let name = joiner.plan.name
    let path = try joiner.prepare().inside(name)
    return Joined(node: name, address: joiner.plan.address.description, directory: path)
  }

  private func show(_ joined: Joined) {
    if local.json { return Console.out(Console.json(joined)) }
    guard joined.member != nil else {
      Console.out("\(joined.node)  \(joined.address)  is made in \(joined.directory) and known to the other nodes")
      return Console.out(
        "go on with: " + (via == nil ? "fscluster join --name \(joined.node)" : "the same without --prepare"))
    }
    Console.out("\(joined.node)  \(joined.address)  joined\(joined.pid.map { "  pid \($0)" } ?? "")")
  }
}
