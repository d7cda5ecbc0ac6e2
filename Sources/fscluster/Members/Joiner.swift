import Foundation
import Primitives
import Ring

/// Brings a new node of this machine so far that it can become a member. Each step may have been done before.
///
///     directory ─► address book ─► cluster.yaml ─► process
struct Joiner {
  /// A node that can become a member.
  struct Entered {
    /// With the node in it.
    var directory: ClusterDirectory
    var node: String
    var address: String
    /// Nil: it runs on another machine.
    var pid: Int32?
  }

  let directory: ClusterDirectory
  let members: Members
  let plan: JoinPlan

  /// `leaving`: nodes that go at the same time, and are not asked.
  init(
    _ directory: ClusterDirectory, name: String?, address: String?, avoiding leaving: [String] = []
  ) throws(CommandError) {
    self.directory = directory
    members = try Members(directory, avoiding: leaving + (name.map { [$0] } ?? []))
    let sight = try members.look()
    let planner = JoinPlanner(directory: directory, sight: sight, recorded: try members.recordedNodes())
    plan = try planner.plan(name: name, address: address)
    if let change = sight.change, !change.isDecided, !change.voters.contains(plan.name) { throw Members.busy(change) }
    if plan.state != .elsewhere, directory.process(of: plan.name).running() == nil,
      let obstacle = NodeStarter.obstacle(plan.address),
      !obstacle.isAddressUnknown, try !isAnswering(directory)
    {
      throw NodeStarter.refusal(plan.name, plan.address, obstacle)
    }
  }

  /// Makes the node and has it known, without starting it.
  func prepare() throws(CommandError) -> ClusterDirectory {
    if plan.state == .elsewhere { return directory }
    let maker = NodeMaker(directory: directory, plan: plan)
    let incarnation = try maker.make()
    if plan.state == .begun, !plan.isTakenIn, try maker.namePeers(directory.inside(plan.name, "config.yaml")) {
      // It read others when it was started.
      _ = try NodeStopper(directory: directory, force: false).stop([plan.name])
    }
    try members.record(plan.name, at: plan.address, incarnation)
    guard directory.file.nodes[plan.name] != plan.address.description else { return directory }
    return try directory.describing(plan.name, at: plan.address.description)
  }

  func enter() throws(CommandError) -> Entered {
    let described = try prepare()
    let pid = plan.state == .elsewhere ? nil : try started(described)
    return Entered(directory: described, node: plan.name, address: plan.address.description, pid: pid)
  }

  private func started(_ directory: ClusterDirectory) throws(CommandError) -> Int32? {
    let isRunning = directory.process(of: plan.name).running() != nil
    if !isRunning {
      if try isAnswering(directory) { return nil }
      if NodeStarter.obstacle(plan.address)?.isAddressUnknown == true { throw elsewhere }
    }
    return try NodeStarter(directory: directory).start([plan.name], until: .answering).first?.pid
  }

  /// It runs, on whatever machine.
  private func isAnswering(_ directory: ClusterDirectory) throws(CommandError) -> Bool {
    guard directory.file.nodes[plan.name] != nil else { return false }
    return try NodeStarter(directory: directory).isAnswering(plan.name)
  }

  private var elsewhere: CommandError {
    .failed(
      "\(plan.name) is made and known to the others; it has to be started on the machine of \(plan.address)",
      next:
        "Copy \(directory.inside(plan.name)), ca/nodes.pem and ca/clients.pem there, start it, and repeat the command "
        + "with --name \(plan.name).")
  }
}

extension ClusterDirectory {
  /// The node is a member: its data are no longer nobody's loss.
  func noteJoined(_ node: String) { unlink(joiningMark(of: node)) }
}
