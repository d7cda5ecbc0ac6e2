import Primitives

/// One fault of the nemesis: it is struck, held for a while, asked whether it bit, and healed.
protocol Blow {
  /// For the timeline.
  var text: String { get }
  var writes: WritesMeanwhile { get }
  /// Returns when the fault is in place.
  mutating func strike() throws(ChaosError)
  func hold(for time: Nanoseconds) throws(ChaosError)
  /// Whether the fault can be seen from outside: one that nothing met shows nothing.
  func hasBitten() throws(ChaosError) -> Bool
  func heal() throws(ChaosError)
}

extension Blow {
  var writes: WritesMeanwhile { .goOn }
  func hold(for time: Nanoseconds) { Clock.sleep(time) }
}

/// What has to become of writes that are begun while a fault lasts.
enum WritesMeanwhile {
  /// A majority is left.
  case goOn
  /// None is left: an acknowledgement would be a lie.
  case stop
  /// They are refused, but for those that find room which a checkpoint freed.
  case mayStop
}

/// All that the nemesis does; the raw values stand in the names of figures.
enum BlowKind: String, CaseIterable {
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

  /// `second` is the other one of a pair. Nil: it takes namespaces, and there are none.
  func blow(at node: String, second: String, _ cluster: LocalCluster, _ random: inout SeededRandom) -> (any Blow)? {
    let (all, others) = (LocalCluster.nodes, LocalCluster.nodes(but: node))
    switch self {
    case .kill: return Kill(cluster: cluster, node: node)
    case .pause: return Pause(cluster: cluster, node: node)
    case .isolated: return Partition("\(node) is isolated", [.isolating(node)], cluster)
    case .cutIn: return Partition("\(node) hears nobody", [Cut(node: node, unheard: others)], cluster)
    case .cutOut: return Partition("nobody hears \(node)", [Cut(node: node, unreached: others)], cluster)
    case .cutPair:
      let cut = Cut(node: node, unheard: [second], unreached: [second])
      return Partition("\(node) is cut from \(second) only", [cut], cluster)
    case .cutAll: return Partition("all are cut from all", all.map { .isolating($0) }, cluster, writes: .stop)
    case .flapping: return Flapping(cutter: cluster.makeCutter(), node: node, seed: random.next())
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
