import Foundation
import Primitives
import Ring

/// A node that is to join on this machine: who it is and where, checked, before anything is changed.
///
///     nothing is there      a new node, or one whose directory is lost    all of DIR/n4 is made
///     a directory, no data  it lost its data                              what is missing is made, data with a new incarnation
///     data and the mark     it began to join                              it goes on
///     data without the mark                                               refused: they would be lost
///     known to the others, running, and no directory here                 it runs elsewhere and has only to become a member
struct JoinPlan {
  /// As above.
  enum State { case new, wiped, begun, elsewhere }

  let node: NodeID
  let address: NodeAddress
  let state: State
  /// It is a member as what it is now.
  let isTakenIn: Bool
  /// All nodes that are to stand in its settings.
  let peers: [(name: String, address: String)]

  var name: String { node.description }
}

/// Finds a plan. `recorded` are all nodes that the address book ever had.
struct JoinPlanner {
  let directory: ClusterDirectory
  let sight: MemberSight
  let recorded: [RecordedNode]

  func plan(name: String?, address: String?) throws(CommandError) -> JoinPlan {
    let node = if let name { try named(name) } else { try unnamed() }
    let state = try state(of: node)
    let address = try self.address(of: node, wanted: address)
    var peers = present.filter { $0.name != node.description }
    for peer in peers where peer.address == address.description {
      throw .usage("\(address) is the address of \(peer.name)", next: "Give another one with --address.")
    }
    guard !directory.isInsecure || address.isLoopback else {
      throw .usage("this cluster speaks plain text, which is for loopback addresses only, not \(address)")
    }
    try checkAuthority()
    peers.append((node.description, address.description))
    peers.sort { ($0.name.count, $0.name) < ($1.name.count, $1.name) }
    let isTakenIn = state == .begun && sight.node(node.description)?.isTakenIn == true
    return JoinPlan(node: node, address: address, state: state, isTakenIn: isTakenIn, peers: peers)
  }

  /// Those whom the cluster knows now.
  private var present: [(name: String, address: String)] {
    sight.nodes.map { ($0.id, $0.hostAndPort) }
  }

  // MARK: Who

  private func named(_ name: String) throws(CommandError) -> NodeID {
    guard let node = NodeID(name: name) else {
      throw .usage("`\(name)` is no name of a node", next: "Nodes are named n1, n2, …; --name n4 for instance.")
    }
    guard !recorded.contains(RecordedNode(node: node.rawValue, state: "removed")) else {
      throw .usage("\(name) was removed, and no name comes again", next: "Give another name, or none.")
    }
    return node
  }

  /// The one that has begun to join; otherwise the next that nobody ever was.
  private func unnamed() throws(CommandError) -> NodeID {
    let joining = directory.joiningNodes
    guard joining.count < 2 else {
      throw .usage("\(joining.joined(separator: " and ")) have begun to join", next: "Say with --name which is meant.")
    }
    if let one = joining.first { return try named(one) }
    let names = directory.file.nodeNames + sight.nodes.map(\.id) + ((try? FileSystem.list(directory.path)) ?? [])
    let numbers = names.compactMap { NodeID(name: $0)?.rawValue } + recorded.map(\.node)
    return NodeID((numbers.max() ?? 0) + 1)
  }

  private func state(of node: NodeID) throws(CommandError) -> JoinPlan.State {
    let name = node.description
    let data = directory.data(of: name)
    let isMarked = FileSystem.exists(directory.joiningMark(of: name))
    if !((try? FileSystem.list(data)) ?? []).isEmpty {
      guard !isMarked else { return .begun }
      let isMember = sight.node(name)?.member != nil
      throw .usage(
        isMember ? "\(name) belongs to the cluster already" : "\(name) has data",
        next: "A node joins without any: to have it built anew, stop it and move \(data) away.")
    }
    if let known = sight.node(name), known.state != "down" {
      guard known.member != nil else { return .elsewhere }
      throw .usage("\(name) runs elsewhere and has a replica", next: "See `fscluster members`.")
    }
    return FileSystem.exists(directory.inside(name)) ? .wiped : .new
  }

  // MARK: Where

  private func address(of node: NodeID, wanted: String?) throws(CommandError) -> NodeAddress {
    let name = node.description
    let wanted = try wanted.map { text throws(CommandError) in try NodeAddress(text) }
    let settings = directory.inside(name, "config.yaml")
    if let yaml = try? String(contentsOfFile: settings, encoding: .utf8),
      let configured = NodeConfiguration.address(yaml)
    {
      let address = try NodeAddress(configured)
      guard wanted == nil || wanted == address else {
        throw .usage(
          "\(settings) says \(address)",
          next: "Leave --address out; for another one move \(directory.inside(name)) away and repeat the command."
        )
      }
      return address
    }
    if let wanted { return wanted }
    if let known = directory.file.nodes[name] ?? present.first(where: { $0.name == name })?.address {
      return try NodeAddress(known)
    }
    return try freeAddress()
  }

  /// The host of the first node, and the next port above all that are in use.
  private func freeAddress() throws(CommandError) -> NodeAddress {
    var taken: [NodeAddress] = []
    for text in Array(directory.file.nodes.values) + present.map(\.address) { taken.append(try NodeAddress(text)) }
    guard let first = directory.file.nodeNames.first else { throw .usage("cluster.yaml names no node") }
    let host = try directory.address(of: first).host
    var port = taken.map(\.port).max() ?? 0
    while port < UInt16.max {
      port += 1
      let address = try NodeAddress(NodeAddress.text(host, port))
      if NodeStarter.obstacle(address)?.isAddressInUse != true { return address }
    }
    throw .usage("no port is free above those of the other nodes", next: "Name an address with --address HOST:PORT.")
  }

  private func checkAuthority() throws(CommandError) {
    let key = directory.inside("ca/nodes.key")
    guard access(key, R_OK) == 0 else {
      throw .usage(
        "\(key) cannot be read", next: "It signs the certificate of the node: bring it there for this command.")
    }
  }
}
