import FSNode
import FSPrimitives
import FSRaft
import FSStore

// The lanes of a node: what the server's threads do together, and what it does to their directories at a start.

extension Simulation {
  /// Lane 0 of each node.
  var hosts: ArraySlice<Machine> { machines.prefix(network.nodes) }

  /// Returns the existing lanes of the machine's node, in order.
  func lanes(of machine: Machine) -> [Machine] {
    stride(from: machine.host, to: machines.count, by: network.nodes).map { machines[$0] }.filter(\.exists)
  }

  func machine(named id: NodeID) -> Machine { machines[id.lane.index * network.nodes + Int(id.host.rawValue) - 1] }

  /// Whether the lane exists and is within `cores`.
  func isActive(_ machine: Machine) -> Bool { machine.exists && machine.id.lane.index < machines[machine.host].cores }

  var areAllUp: Bool { machines.allSatisfy { $0.isUp || !$0.exists } }

  /// Returns a random lane of the node.
  func anyLane(of machine: Machine) -> Machine {
    let all = lanes(of: machine)
    return all[all.count == 1 ? 0 : Int(random.below(UInt64(all.count)))]
  }

  /// Starts the node's lanes. If one of them has declined to start before, the others are running already.
  func startProcess(on host: Machine) {
    if !lanes(of: host).contains(where: \.isUp) { prepareLanes(of: host) }
    for lane in lanes(of: host) where !lane.isUp && violation == nil { start(lane) }
    guard traits.lanes > 1 else { return }
    host.sharedDirectory = 0
    stepNode(host, .lanesStarted(lanes(of: host).dropFirst().map(member), active: host.cores - 1))
  }

  private func prepareLanes(of host: Machine) {
    if traits.resizesCaches { host.cacheResizer = CacheResizer(seed: random.next()) }
    if traits.changesCores, !isHealing, random.chance(1, outOf: 2) {
      host.cores = 1 + Int(random.below(UInt64(traits.lanes)))
    }
    for lane in lanes(of: host).dropFirst(host.lanesInUse) { delete(lane) }
    for number in host.lanesInUse..<max(host.lanesInUse, host.cores) {
      let lane = machine(named: host.id.with(LaneID(index: number)))
      lane.exists = true
      cluster.identities[lane.index].lane = lane.id.lane
      renewIdentity(of: lane)
      emptyDisk(lane)
    }
    host.lanesInUse = max(host.lanesInUse, host.cores)
  }

  private func delete(_ lane: Machine) {
    trace.log(now, "\(lane.id) is deleted")
    counters.count(.laneDeleted)
    lane.exists = false
  }

  /// Handles `Notice.lanesInUse`.
  func recordLanes(_ count: Int, of host: Machine) {
    host.lanesInUse = count
    for lane in lanes(of: host).dropFirst(count) {
      let needing = host.node?.shards.dropFirst().filter { shard in
        leader(of: shard)?.node?.view(of: shard).map {
          $0.raft.configuration.isVoter(member(lane)) && isCurrentLeader($0, of: shard)
        } == true
      }
      if let shard = needing?.first { fail("a lane is released only without replicas", "\(lane.id) votes in \(shard)") }
    }
  }

  private func isCurrentLeader(_ view: ReplicaView, of shard: ShardID) -> Bool {
    machines.allSatisfy { $0.node?.view(of: shard)?.raft.term ?? .zero <= view.raft.term }
      && view.raft.commitIndex >= trackers[shard]?.committedThrough ?? .zero
  }

  /// Passes lane 0's node directory to the other lanes if it has changed.
  func shareDirectory(of host: Machine) {
    guard traits.lanes > 1, host.id.isHost, let node = host.node, node.directoryGeneration != host.sharedDirectory
    else { return }
    host.sharedDirectory = node.directoryGeneration
    for lane in lanes(of: host).dropFirst() { stepNode(lane, .directoryChanged(node.nodeDirectory)) }
  }

  /// Whether the cluster uses exactly the lanes within `cores`, and each member has recorded that.
  func areLanesSettled(in cluster: Configuration) -> Bool {
    cluster.learners == members.filter { !$0.id.isHost }.map(member).sorted()
      && members.allSatisfy { !$0.id.isHost || $0.lanesInUse == $0.cores }
  }
}
