import ArgumentParser
import FSAdmin

/// `fscluster replace NODE`: replaces a node with another in a single membership change.
struct Replace: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Replace a node, whether or not it is running.",
    discussion: """
      Without --with, creates a new node on this machine, like `fscluster join`. The old node remains a voter until \
      the new one has caught up. If the command is interrupted, run it again to resume.
      """)

  @Argument(help: "The node to replace.") var node: String
  @Option(
    name: .customLong("with"),
    help: ArgumentHelp("The replacement: a prepared node, or the name of a new one.", valueName: "node"))
  var successor: String?
  @OptionGroup var addresses: AddressOptions
  @OptionGroup var options: NewNodeOptions
  @OptionGroup var wait: WaitOptions
  @OptionGroup var local: LocalOptions

  private struct Replaced: Encodable {
    var node: String
    var address: String
    var pid: Int32?
    var replaced: NodeRemoval.Removed
  }

  func validate() throws {
    if node == successor {
      throw ValidationError("To rebuild a node that lost its data, run `fscluster join --name \(node)`.")
    }
  }

  func run() throws(CommandError) {
    let directory = try ClusterDirectory.named(local.directory)
    try directory.checkIsNotAlone(node)
    let view = try Members(directory, avoiding: [node]).fetchView()
    guard let leaving = view.node(node)?.member, leaving == "voter" || leaving == "leaving" else {
      throw .usage(
        "\(node) is not a member",
        next: "To finish an earlier removal, run `fscluster remove \(node)`. See `fscluster members`.")
    }
    // A join may have completed after its command exited. Clear its marker, so that it is not taken for the
    // replacement.
    if leaving == "voter" {
      for joined in directory.joiningNodes where view.node(joined)?.member == "voter" {
        directory.clearJoiningMarker(joined)
      }
    }
    let joiner = try Joiner(
      directory, name: successor, address: addresses.advertised, listen: addresses.listening, options: options,
      avoiding: [node])
    let entered = try joiner.enter()
    let request = MembershipRequest(add: entered.node, remove: node)
    if let index = try joiner.members.begin(request) {
      try ChangeWait(members: joiner.members, request: request, seconds: wait.seconds).end(of: index)
    }
    entered.directory.clearJoiningMarker(entered.node)
    let left = try NodeRemoval(members: joiner.members, directory: entered.directory).finish(node)
    show(Replaced(node: entered.node, address: entered.address, pid: entered.pid, replaced: left))
  }

  private func show(_ replaced: Replaced) {
    if local.json { return Console.out(Console.json(replaced)) }
    Console.out("\(replaced.node)  \(replaced.address)  joined\(replaced.pid.map { "  pid \($0)" } ?? "")")
    for line in replaced.replaced.lines { Console.out(line) }
  }
}
