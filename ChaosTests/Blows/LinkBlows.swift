import Primitives

// Faults of the links between nodes. They have bitten when something was thrown away.

/// Links are cut, and stay so.
struct Partition: Blow {
  let text: String
  let writes: WritesMeanwhile
  private let cuts: [Cut]
  private let cutter: any Cutter
  private var droppedBefore = 0

  init(_ text: String, _ cuts: [Cut], _ cluster: LocalCluster, writes: WritesMeanwhile = .goOn) {
    (self.text, self.cuts, self.writes) = (text, cuts, writes)
    cutter = cluster.makeCutter()
  }

  mutating func strike() throws(ChaosError) {
    droppedBefore = try cutter.dropped()
    for cut in cuts { try cutter.cut(cut) }
  }

  func hasBitten() throws(ChaosError) -> Bool { try cutter.dropped() > droppedBefore }
  func heal() throws(ChaosError) { try cutter.heal() }
}

/// A node is isolated and joined again in turns, some shorter than an election and some longer.
struct Flapping: Blow {
  let cutter: any Cutter
  let node: String
  let seed: UInt64
  private(set) var droppedBefore = 0

  var text: String { "the links of \(node) flap" }
  mutating func strike() throws(ChaosError) { droppedBefore = try cutter.dropped() }

  func hold(for time: Nanoseconds) throws(ChaosError) {
    var random = SeededRandom(seed: seed)
    let end = Clock.now() + time
    while Clock.now() < end {
      try cutter.heal()
      Clock.sleep(random.milliseconds(50...400))
      try cutter.cut(.isolating(node))
      Clock.sleep(random.milliseconds(50...600))
    }
  }

  func hasBitten() throws(ChaosError) -> Bool { try cutter.dropped() > droppedBefore }
  func heal() throws(ChaosError) { try cutter.heal() }
}

/// Some of the packets between a node and the others are lost.
struct Loss: Blow {
  let network: Network
  let node: String
  let percent: UInt64
  private(set) var droppedBefore = 0

  var text: String { "\(node) loses \(percent) % of its packets" }

  mutating func strike() throws(ChaosError) {
    droppedBefore = try network.dropped()
    try network.lose(percent: percent, of: node)
  }

  func hasBitten() throws(ChaosError) -> Bool { try network.dropped() > droppedBefore }
  func heal() throws(ChaosError) { try network.heal() }
}
