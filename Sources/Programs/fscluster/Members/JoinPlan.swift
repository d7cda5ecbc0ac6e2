import FSAdmin
import FSPrimitives
import FSRing
import Glibc

/// The name and address of a node that will join on this machine, validated before anything is changed.
///
///     no directory             a new node, or its directory is lost   create all of DIR/n4
///     a directory, no data     the node lost its data                 create what is missing, with a new incarnation
///     data and `joining`       an earlier join was interrupted        resume it
///     data without `joining`   the data would be lost                 reject the join
///     no directory, but known  the node runs on another machine       only make it a member
struct JoinPlan {
  /// See the table above.
  enum State { case new, wiped, begun, elsewhere }

  let node: NodeID
  /// The advertised address.
  let address: NodeAddress
  let listen: NodeAddress
  let state: State
  /// Whether the node's current incarnation is already a member.
  let isAdmitted: Bool
  /// The peers to list in the node's configuration.
  let peers: [(name: String, address: String)]

  var name: String { node.description }
}

/// Builds a `JoinPlan`. `recorded` lists all nodes that have ever been in the node directory.
struct JoinPlanner {
  let directory: ClusterDirectory
  let view: MembershipView
  let recorded: [RecordedNode]

  func plan(name: String?, address wanted: String?, listen: String? = nil) throws(CommandError) -> JoinPlan {
    let node = if let name { try named(name) } else { try unnamed() }
    let state = try state(of: node)
    let configured = directory.configuredAddresses(of: node.description)
    let chosen = try choose(wanted, configured: configured.advertise, of: node)
    let address = if let chosen { chosen } else { try defaultAddress(of: node) }
    let listen = try choose(listen, configured: configured.listen, of: node) ?? address
    var peers = present.filter { $0.name != node.description }
    for peer in peers where peer.address == address.description {
      throw .usage("\(address) is already used by \(peer.name)", next: "Choose another with --address.")
    }
    for one in [address, listen] where directory.isInsecure && !one.isLoopback {
      throw .usage("a cluster without TLS requires loopback addresses, not \(one)")
    }
    try checkAuthority()
    peers.append((node.description, address.description))
    peers.sort { ($0.name.count, $0.name) < ($1.name.count, $1.name) }
    let isAdmitted = state == .begun && view.node(node.description)?.isAdmitted == true
    return JoinPlan(node: node, address: address, listen: listen, state: state, isAdmitted: isAdmitted, peers: peers)
  }

  /// The nodes that the cluster currently knows.
  private var present: [(name: String, address: String)] {
    view.nodes.map { ($0.id, $0.hostAndPort) }
  }

  // MARK: Name

  private func named(_ name: String) throws(CommandError) -> NodeID {
    guard let node = NodeID(name: name) else {
      throw .usage("`\(name)` is not a valid node name", next: "Nodes are named n1, n2, …; for example, --name n4.")
    }
    guard !recorded.contains(RecordedNode(node: node.rawValue, state: "removed")) else {
      throw .usage("\(name) was removed, and node names cannot be reused", next: "Choose another name, or omit --name.")
    }
    return node
  }

  /// Returns the node whose join was interrupted, or else the next unused node ID.
  private func unnamed() throws(CommandError) -> NodeID {
    let joining = directory.joiningNodes
    guard joining.count < 2 else {
      throw .usage("\(joining.joined(separator: " and ")) have unfinished joins", next: "Select one with --name.")
    }
    if let one = joining.first { return try named(one) }
    let names = directory.file.nodeNames + view.nodes.map(\.id) + ((try? FileSystem.list(directory.path)) ?? [])
    let numbers = names.compactMap { NodeID(name: $0)?.rawValue } + recorded.map(\.node)
    return NodeID((numbers.max() ?? 0) + 1)
  }

  private func state(of node: NodeID) throws(CommandError) -> JoinPlan.State {
    let name = node.description
    let data = directory.data(of: name)
    let isMarked = FileSystem.exists(directory.joiningMarker(of: name))
    if ((try? FileSystem.contents(data)) ?? []).contains(where: { $0 != NodeMaker.dataStagingName }) {
      guard !isMarked else { return .begun }
      let isMember = view.node(name)?.member != nil
      throw .usage(
        isMember ? "\(name) is already a member" : "\(name) already has data",
        next: "A joining node must be empty. To rebuild it, stop it and move \(data) away.")
    }
    if let known = view.node(name), known.state != "down" {
      guard known.member != nil else { return .elsewhere }
      throw .usage("\(name) is running elsewhere and has a replica", next: "See `fscluster members`.")
    }
    return FileSystem.exists(directory.inside(name)) ? .wiped : .new
  }

  // MARK: Address

  /// Returns the address from the command line or from an existing `config.yaml`. Throws if they differ.
  private func choose(_ wanted: String?, configured: NodeAddress?, of node: NodeID) throws(CommandError) -> NodeAddress?
  {
    let wanted = try wanted.map { text throws(CommandError) in try NodeAddress(text) }
    if let wanted, let configured, wanted != configured {
      throw .usage(
        "\(directory.inside(node.description, "config.yaml")) sets the address to \(configured)",
        next: "Omit \(wanted). To change the address, move \(directory.inside(node.description)) away and retry.")
    }
    return configured ?? wanted
  }

  private func defaultAddress(of node: NodeID) throws(CommandError) -> NodeAddress {
    let name = node.description
    if let known = directory.file.nodes[name] ?? present.first(where: { $0.name == name })?.address {
      return try NodeAddress(known)
    }
    return try freeAddress()
  }

  /// Returns the first node's host with the next free port above all ports in the cluster.
  private func freeAddress() throws(CommandError) -> NodeAddress {
    var taken: [NodeAddress] = []
    for text in Array(directory.file.nodes.values) + present.map(\.address) { taken.append(try NodeAddress(text)) }
    guard let first = directory.file.nodeNames.first else { throw .usage("cluster.yaml lists no nodes") }
    let host = try directory.address(of: first).host
    var port = taken.map(\.port).max() ?? 0
    while port < UInt16.max {
      port += 1
      let address = try NodeAddress(NodeAddress.text(host, port))
      if NodeStarter.bindError(address)?.isAddressInUse != true { return address }
    }
    throw .usage(
      "no free port above the ports of the other nodes", next: "Specify an address with --address HOST:PORT.")
  }

  private func checkAuthority() throws(CommandError) {
    let key = directory.inside("ca/nodes.key")
    guard access(key, R_OK) == 0 else {
      throw .usage(
        "cannot read \(key)", next: "This key signs the node's certificate. Copy it there while the command runs.")
    }
  }
}
