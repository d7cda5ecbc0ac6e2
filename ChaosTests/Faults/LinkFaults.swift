import FSPrimitives

// Faults of the links between nodes. They had an effect if traffic was dropped.

/// Cuts links until the fault is healed.
struct Partition: Fault {
  let text: String
  let writes: ExpectedWrites
  private let cuts: [Cut]
  private let partitioner: any Partitioner
  private var droppedBefore = 0

  init(_ text: String, _ cuts: [Cut], _ cluster: LocalCluster, writes: ExpectedWrites = .succeed) {
    (self.text, self.cuts, self.writes) = (text, cuts, writes)
    partitioner = cluster.makePartitioner()
  }

  mutating func inject() throws(ChaosError) {
    droppedBefore = try partitioner.dropped()
    for cut in cuts { try partitioner.cut(cut) }
  }

  func hadEffect() throws(ChaosError) -> Bool { try partitioner.dropped() > droppedBefore }
  func heal() throws(ChaosError) { try partitioner.heal() }
}

/// Repeatedly isolates and reconnects a node, for periods both shorter and longer than an election.
struct Flapping: Fault {
  let partitioner: any Partitioner
  let node: String
  let seed: UInt64
  private(set) var droppedBefore = 0

  var text: String { "the links of \(node) flap" }
  mutating func inject() throws(ChaosError) { droppedBefore = try partitioner.dropped() }

  func hold(for time: Nanoseconds) throws(ChaosError) {
    var random = SeededRandom(seed: seed)
    let end = Clock.now() + time
    while Clock.now() < end {
      try partitioner.heal()
      Clock.sleep(random.milliseconds(50...400))
      try partitioner.cut(.isolating(node))
      Clock.sleep(random.milliseconds(50...600))
    }
  }

  func hadEffect() throws(ChaosError) -> Bool { try partitioner.dropped() > droppedBefore }
  func heal() throws(ChaosError) { try partitioner.heal() }
}

/// Drops some of the packets between one node and the others.
struct Loss: Fault {
  let network: Network
  let node: String
  let percent: UInt64
  private(set) var droppedBefore = 0

  var text: String { "\(node) loses \(percent) % of its packets" }

  mutating func inject() throws(ChaosError) {
    droppedBefore = try network.dropped()
    try network.lose(percent: percent, of: node)
  }

  func hadEffect() throws(ChaosError) -> Bool { try network.dropped() > droppedBefore }
  func heal() throws(ChaosError) { try network.heal() }
}
