import FSAdmin
import FSRing
import Glibc

/// Prepares a new local node to become a member. Every step is idempotent.
///
///     directory ─► node directory entry ─► cluster.yaml ─► process
struct Joiner {
  /// A node that is ready to become a member.
  struct Entered {
    /// The cluster directory, including the new node.
    var directory: ClusterDirectory
    var node: String
    var address: String
    /// Nil if the node runs on another machine.
    var pid: Int32?
  }

  let directory: ClusterDirectory
  let members: Members
  let plan: JoinPlan
  private let options: NewNodeOptions

  /// `leaving` names nodes that are removed by the same change. No requests are sent to them.
  init(
    _ directory: ClusterDirectory, name: String?, address: String?, listen: String? = nil, options: NewNodeOptions,
    avoiding leaving: [String] = []
  ) throws(CommandError) {
    self.directory = directory
    self.options = options
    members = try Members(directory, avoiding: leaving + (name.map { [$0] } ?? []))
    let view = try members.fetchView()
    let planner = JoinPlanner(directory: directory, view: view, recorded: try members.recordedNodes())
    try members.cluster.supportedClusterVersion()
    plan = try planner.plan(name: name, address: address, listen: listen)
    if plan.state == .elsewhere, !options.settings.isEmpty {
      throw .usage(
        "\(plan.name) runs on another machine, so its settings cannot be changed from here",
        next: "Edit its config.yaml there, restart it, and rerun the command with only --name.")
    }
    if let change = view.change, !change.isDecided, !change.voters.contains(plan.name) { throw Members.busy(change) }
    if plan.state != .elsewhere, directory.process(of: plan.name).running() == nil,
      let obstacle = NodeStarter.bindError(plan.listen),
      !obstacle.isAddressUnknown, try !isResponding(directory)
    {
      throw NodeStarter.listenError(plan.name, plan.listen, obstacle)
    }
  }

  /// Creates the node and registers it with the cluster, without starting it.
  func prepare() throws(CommandError) -> ClusterDirectory {
    if plan.state == .elsewhere { return directory }
    let maker = NodeMaker(directory: directory, plan: plan, inherited: try members.cluster.inheritedSettings())
    let incarnation = try maker.make()
    if plan.state == .begun, !plan.isAdmitted, try maker.updatePeers(directory.inside(plan.name, "config.yaml")) {
      // The running process was started with an outdated list of peers.
      _ = try NodeStopper(directory: directory, force: false).stop([plan.name])
    }
    try options.apply(to: plan.name, in: directory)
    try members.record(plan.name, at: plan.address, incarnation)
    guard directory.file.nodes[plan.name] != plan.address.description else { return directory }
    return try directory.settingNode(plan.name, at: plan.address.description)
  }

  func enter() throws(CommandError) -> Entered {
    let described = try prepare()
    let pid = plan.state == .elsewhere ? nil : try started(described)
    return Entered(directory: described, node: plan.name, address: plan.address.description, pid: pid)
  }

  private func started(_ directory: ClusterDirectory) throws(CommandError) -> Int32? {
    let isRunning = directory.process(of: plan.name).running() != nil
    if !isRunning {
      if try isResponding(directory) { return nil }
      // A wildcard can be bound anywhere, so it does not show which machine a prepared node is meant for.
      let address = plan.state == .begun && plan.listen.isWildcard ? plan.address : plan.listen
      if NodeStarter.bindError(address)?.isAddressUnknown == true { throw elsewhere }
    }
    return try NodeStarter(directory: directory).start([plan.name], until: .responding).first?.pid
  }

  /// Returns whether the node is running, on any machine.
  private func isResponding(_ directory: ClusterDirectory) throws(CommandError) -> Bool {
    guard directory.file.nodes[plan.name] != nil else { return false }
    return try NodeStarter(directory: directory).isResponding(plan.name)
  }

  private var elsewhere: CommandError {
    .failed(
      "\(plan.name) was created and registered, but must be started on the host of \(plan.address)",
      next:
        "Copy \(directory.inside(plan.name)), ca/nodes.pem, ca/clients.pem and ca/secret-keys there, start it, "
        + "and run the command again with --name \(plan.name).")
  }
}

extension ClusterDirectory {
  /// Removes the `joining` marker. The node is now a member, so its data is no longer disposable.
  func clearJoiningMarker(_ node: String) { unlink(joiningMarker(of: node)) }
}
