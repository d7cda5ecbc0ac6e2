import ArgumentParser
import FSAdmin
import FileStoreClient

/// `fscluster join`: adds a node on this machine to a running cluster.
struct Join: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Add a node on this machine to the cluster, and wait for shards to rebalance.",
    discussion: """
      Creates the node's directory, registers the node with the cluster, starts it, and waits until it is a voter. If \
      the command is interrupted before it prints "joined", run it again to resume. To rebuild a node that lost its \
      data, pass its --name; its data directory must be empty or absent.

      The node follows the cluster settings, and copies a member's other settings unless they depend on the machine. \
      A cluster in which a node encrypts its data rejects a node without --encryption-key-file.

      On a machine without the cluster's directory, use --via, --token, --address and --data.
      """)

  @OptionGroup var addresses: AddressOptions
  @OptionGroup var options: NewNodeOptions
  @Option(help: ArgumentHelp("The node's name (default: the next unused name).", valueName: "node")) var name: String?
  @Flag(
    help:
      "Only create and register the node. Edit its configuration, then rerun without --prepare.")
  var prepare = false
  @Option(help: ArgumentHelp("HOST:PORT of a cluster node that has ca/nodes.key.", valueName: "address"))
  var via: String?
  @Option(help: ArgumentHelp("With --via: from `fscluster token --join` (default: FS_TOKEN).", valueName: "token"))
  var token: String?
  @Option(help: ArgumentHelp("With --via: an empty directory for the node's files.", valueName: "dir"))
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
    /// `voter`, or nil if the node was only prepared.
    var member: String?
  }

  func validate() throws {
    guard via != nil || token != nil || data != nil else { return }
    guard via != nil, addresses.advertised != nil, data != nil, local.directory == nil else {
      throw ValidationError(
        "--via, --token, --data and --address (or --advertise) must be used together, without --directory.")
    }
  }

  func run() throws(CommandError) {
    let deadline = Monotonic.now() + wait.seconds
    if let via, let address = addresses.advertised, let data {
      let joiner = try TokenJoiner(
        via: via, token: token, name: name, address: address, listen: addresses.listening, path: data, options: options)
      guard !prepare else { return show(try joiner.prepare()) }
      let (joined, jobs) = try joiner.join(within: wait.seconds)
      show(joined)
      guard until == .balanced, let jobs else { return }
      return try joiner.connect().waitForBalance(with: joined.node, polling: jobs, until: deadline)
    }
    let directory = try ClusterDirectory.named(local.directory)
    let joiner = try Joiner(
      directory, name: name, address: addresses.advertised, listen: addresses.listening, options: options)
    guard !prepare else { return try show(prepared(joiner)) }
    let entered = try joiner.enter()
    let request = MembershipRequest(add: entered.node)
    if let index = try joiner.members.begin(request) {
      try ChangeWait(members: joiner.members, request: request, seconds: wait.seconds).end(of: index)
    }
    entered.directory.clearJoiningMarker(entered.node)
    show(
      Joined(
        node: entered.node, address: entered.address, directory: directory.inside(entered.node), pid: entered.pid,
        member: "voter"))
    guard until == .balanced else { return }
    try joiner.members.cluster.waitForBalance(
      with: entered.node, polling: ClientRequest(.get, "/v1/jobs"), until: deadline)
  }

  private func prepared(_ joiner: Joiner) throws(CommandError) -> Joined {
    let name = joiner.plan.name
    let path = try joiner.prepare().inside(name)
    return Joined(node: name, address: joiner.plan.address.description, directory: path)
  }

  private func show(_ joined: Joined) {
    if local.json { return Console.out(Console.json(joined)) }
    guard joined.member != nil else {
      Console.out("\(joined.node)  \(joined.address)  created in \(joined.directory) and registered")
      return Console.out(
        "Continue with: " + (via == nil ? "fscluster join --name \(joined.node)" : "the same command without --prepare")
      )
    }
    Console.out("\(joined.node)  \(joined.address)  joined\(joined.pid.map { "  pid \($0)" } ?? "")")
  }
}
