import FSNode
import FSPrimitives

/// Starts clones of running nodes, as a staging system does that is made from snapshots of their disks.
///
/// A clone has an address of its own. It connects to the originals, whose links keep leading to each other, so only direct replies reach
/// it. Half of the clones ignore those, as release 1.2 does. A clone is not one of the world's machines, and the other checkers
/// do not see it. They fail the run if an original is fenced, or if writes stop.
///
/// - A clone never leads.
/// - A clone that takes direct replies has been rejected by the end of its life.
/// - Every peer then reports that there are two nodes of its name, unless another peer has stopped the clone first.
final class CloneStarter: ScriptedClient {
  private final class Clone {
    let original: Machine
    let node: Node
    let takesDirectReplies: Bool
    let endsAt: Instant
    var effects = NodeEffects()
    var hasConnected = false

    init(of original: Machine, node: Node, takesDirectReplies: Bool, endsAt: Instant) {
      self.original = original
      self.node = node
      self.takesDirectReplies = takesDirectReplies
      self.endsAt = endsAt
    }
  }

  private static let lifetime = Nanoseconds.seconds(2)
  private static let turnInterval = Nanoseconds.milliseconds(10)

  private var clones: [Clone] = []

  /// Copies the disks now, and starts the copies after `delay`. Without a delay, they have often missed no write. Nodes with several
  /// lanes are not cloned.
  func clone(_ originals: [Machine], after delay: Nanoseconds) {
    guard world.traits.lanes == 1 else { return }
    for original in originals where original.isUp {
      let disk = original.disk
      after(delay) { [self] in start(on: disk, of: original) }
    }
  }

  private func start(on disk: VirtualDisk, of original: Machine) {
    let machine = Machine(
      index: original.index, nodes: world.hosts.count, lanes: 1, driftPerMillion: original.driftPerMillion,
      clockOffset: original.clockOffset)
    machine.disk = disk
    let node: Node
    do { node = try world.open(machine, DiskFiles(disk)).node } catch {
      return world.fail("a crashed node can restart", "the clone of \(original.id): \(error)")
    }
    world.trace.log(world.now, "a clone of \(original.id) starts")
    let clone = Clone(
      of: original, node: node, takesDirectReplies: random.chance(1, outOf: 2), endsAt: world.now + Self.lifetime)
    clones.append(clone)
    runTurns(of: clone)
  }

  private func step(_ clone: Clone, _ event: NodeEvent) {
    clone.node.step(event, at: clone.original.clock(world.now), into: &clone.effects)
  }

  private func runTurns(of clone: Clone) {
    guard world.now < clone.endsAt else { return end(clone) }
    step(clone, .tick)
    while finishTurn(of: clone) {}
    if clone.node.shards.contains(where: { clone.node.view(of: $0)?.isLeader == true }) {
      world.fail("a clone never leads", "the clone of \(clone.original.id) leads")
    }
    after(Self.turnInterval) { [self] in runTurns(of: clone) }
  }

  /// Returns whether another turn is needed. Writes of the log succeed at once and are forgotten, and no read ever completes.
  private func finishTurn(of clone: Clone) -> Bool {
    step(clone, .turnEnded)
    let effects = exchange(&clone.effects, with: NodeEffects())
    var events: [NodeEvent] = []
    for effect in effects.journal {
      if case .write(let write) = effect { events.append(.journal(.written(write.id))) }
      if case .prepare(let segment) = effect { events.append(.journal(.segmentReady(file: segment.file))) }
    }
    if effects.peerMemory != nil { events.append(.peerMemoryWritten(isDurable: true)) }
    if clone.node.isOpen, !clone.hasConnected {
      clone.hasConnected = true
      for peer in peers(of: clone) { events.append(.linkOpened(peer.id)) }
    }
    for (peer, payload) in effects.sends where !clone.node.isRejected {
      let receiver = world.machine(named: peer)
      after(.microseconds(20)) { [self] in
        world.arrived(payload, from: clone.original.index, at: receiver, receiver.generation)
      }
    }
    for event in events { step(clone, event) }
    return !events.isEmpty
  }

  private func peers(of clone: Clone) -> [Machine] { world.hosts.filter { $0 !== clone.original } }

  /// Performs one of `NodeEffects.directReplies`.
  func replyDirectly(_ payload: [UInt8], to node: NodeID, from sender: Machine) {
    for clone in clones where clone.original.id == node && clone.takesDirectReplies {
      step(clone, .received(from: sender.id, payload: payload))
    }
  }

  private func end(_ clone: Clone) {
    clones.removeAll { $0 === clone }
    let name = clone.original.id
    if clone.takesDirectReplies, !clone.node.isRejected {
      return world.fail("a clone is rejected", "the clone of \(name) is still running")
    }
    let peers = peers(of: clone)
    let reporting = peers.count { $0.node?.clonedPeers.contains(name) == true }
    guard reporting >= (clone.takesDirectReplies ? 1 : peers.count) else {
      return world.fail("a clone is reported", "\(reporting) peers report the clone of \(name)")
    }
    world.counters.count(.cloneRejected)
  }
}
