import FSPrimitives

/// One nemesis fault. It is injected, held for a while, checked for an effect and healed.
protocol Fault {
  /// The description in the timeline.
  var text: String { get }
  var writes: ExpectedWrites { get }
  /// Injects the fault and returns once it is active.
  mutating func inject() throws(ChaosError)
  func hold(for time: Nanoseconds) throws(ChaosError)
  /// Returns whether the fault had an observable effect. A fault without an effect tests nothing.
  func hadEffect() throws(ChaosError) -> Bool
  func heal() throws(ChaosError)
}

extension Fault {
  var writes: ExpectedWrites { .succeed }
  func hold(for time: Nanoseconds) { Clock.sleep(time) }
}

/// The expected outcome of writes that start during a fault.
enum ExpectedWrites {
  /// A majority is available, so writes must succeed.
  case succeed
  /// No majority is available, so no write may be acknowledged.
  case stop
  /// Writes are rejected unless they fit into space that a checkpoint freed.
  case mayStop
}

/// All kinds of nemesis fault. The raw values appear in measurement names.
enum FaultKind: String, CaseIterable {
  case kill, pause, isolated
  case cutIn = "cut-in"
  case cutOut = "cut-out"
  case cutPair = "cut-pair"
  case cutAll = "cut-all"
  case flapping, loss
  case networkDelay = "network-delay"
  case diskDelay = "disk-delay"
  case diskError = "disk-error"
  case fullOne = "full-one"
  case fullAll = "full-all"
  case clock

  /// Creates the fault, or returns nil if it needs network namespaces and there are none. `second` is the other node of
  /// a pair.
  func makeFault(at node: String, second: String, _ cluster: LocalCluster, _ random: inout SeededRandom) -> (any Fault)?
  {
    let (all, others) = (LocalCluster.nodes, LocalCluster.nodes(but: node))
    switch self {
    case .kill: return Kill(cluster: cluster, node: node)
    case .pause: return Pause(cluster: cluster, node: node)
    case .isolated: return Partition("\(node) is isolated", [.isolating(node)], cluster)
    case .cutIn:
      return Partition("incoming traffic to \(node) is dropped", [Cut(node: node, dropFrom: others)], cluster)
    case .cutOut:
      return Partition("outgoing traffic from \(node) is dropped", [Cut(node: node, dropTo: others)], cluster)
    case .cutPair:
      let cut = Cut(node: node, dropFrom: [second], dropTo: [second])
      return Partition("\(node) is partitioned from \(second) only", [cut], cluster)
    case .cutAll: return Partition("all nodes are isolated", all.map { .isolating($0) }, cluster, writes: .stop)
    case .flapping: return Flapping(partitioner: cluster.makePartitioner(), node: node, seed: random.next())
    case .loss: return cluster.network.map { Loss(network: $0, node: node, percent: 2 + random.below(9)) }
    case .networkDelay: return Delay("network_delay", random.milliseconds(10...50), of: all, cluster)
    case .diskDelay: return Delay("disk_delay", random.milliseconds(10...500), of: [node], cluster)
    case .diskError: return DiskError(cluster: cluster, node: node)
    case .fullOne: return FullDisks(cluster: cluster, nodes: [node])
    case .fullAll: return FullDisks(cluster: cluster, nodes: all)
    case .clock: return ClockJump(cluster: cluster, node: node, hours: 2 + random.below(47))
    }
  }
}
