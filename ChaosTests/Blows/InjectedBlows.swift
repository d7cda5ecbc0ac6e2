import FileStoreClient
import Primitives

// Faults that nodes do to themselves, by `PUT /v1/faults`.

/// Disks or the network get slow. It has bitten when the nodes have held something back.
struct Delay: Blow {
  private let fault: String
  private let time: String
  private let nodes: [String]
  private let cluster: LocalCluster
  private var injectedBefore = 0

  init(_ fault: String, _ time: Nanoseconds, of nodes: [String], _ cluster: LocalCluster) {
    (self.fault, self.time, self.nodes, self.cluster) = (fault, "\(time.wholeMilliseconds)ms", nodes, cluster)
  }

  var text: String { "\(fault) of \(time) at \(nodes.joined(separator: ", "))" }

  mutating func strike() throws(ChaosError) {
    injectedBefore = try Faults.injected(cluster)
    for node in nodes { try Faults.set(fault, time, of: node, cluster) }
  }

  func hasBitten() throws(ChaosError) -> Bool { try Faults.injected(cluster) > injectedBefore }
  func heal() throws(ChaosError) { for node in nodes { try Faults.set(fault, "0ms", of: node, cluster) } }
}

/// Writes fail with EIO: the node has to give up, and to be whole again after a restart.
struct DiskError: Blow {
  let cluster: LocalCluster
  let node: String

  var text: String { "the disk of \(node) is broken" }
  func strike() throws(ChaosError) { try Faults.set("disk_error", "on", of: node, cluster) }
  func hasBitten() throws(ChaosError) -> Bool { try cluster.metric("failed", of: node) == 1 }

  func heal() throws(ChaosError) {
    try cluster.stop(node)
    try cluster.start([node])
  }
}

/// No file grows. Nodes make room ahead, which the crew's small rows would take minutes to use up: large ones are written until the
/// one node says that it has no room, or, when all disks are full, until the cluster refuses them for that reason.
struct FullDisks: Blow {
  private static let fillWithin = Nanoseconds.seconds(60)
  private static let ballast = String(repeating: "x", count: 500_000)

  let cluster: LocalCluster
  let nodes: [String]
  private(set) var isFull = false

  var text: String { "no room at \(nodes.joined(separator: ", "))" }
  var writes: WritesMeanwhile { nodes.count == 1 ? .goOn : .mayStop }

  mutating func strike() throws(ChaosError) {
    for node in nodes { try Faults.set("disk_full", "on", of: node, cluster) }
    let (client, end) = (try cluster.client(), Clock.now() + Self.fillWithin)
    while !isFull, Clock.now() < end { isFull = try fill(client) }
  }

  /// Checkpoints free some room, which is filled again.
  func hold(for time: Nanoseconds) throws(ChaosError) {
    let (client, end) = (try cluster.client(), Clock.now() + time)
    while Clock.now() < end {
      if try fill(client) { Clock.sleep(.milliseconds(200)) }
    }
  }

  /// Writes one large row; true when there is no room for it.
  private func fill(_ client: Client) throws(ChaosError) -> Bool {
    if nodes.count == 1, try cluster.metric("log_full", of: nodes[0]) == 1 { return true }
    var request = ChaosTable.put("ballast-\(Clock.now().nanoseconds)", 0, filler: Self.ballast, mayRepeat: false)
    request.retries = false
    return (try? client.send(request))?.problem?.code == "disk-full"
  }

  func hasBitten() -> Bool { isFull }
  func heal() throws(ChaosError) { for node in nodes { try Faults.set("disk_full", "off", of: node, cluster) } }
}

/// The wall clock jumps ahead, and back when it is healed. It has bitten when the node takes a fresh token of an hour for expired.
struct ClockJump: Blow {
  let cluster: LocalCluster
  let node: String
  let hours: UInt64

  var text: String { "the clock of \(node) is \(hours) h ahead" }
  func strike() throws(ChaosError) { try Faults.set("clock_ahead", "\(hours * 3600)s", of: node, cluster) }

  func hasBitten() throws(ChaosError) -> Bool {
    var request = ClientRequest(.get, "/v1/tables")
    request.endpoint = LocalCluster.nodes.firstIndex(of: node)
    let client = try cluster.client(token: cluster.makeToken(expires: "1h"))
    return (try? client.send(request))?.problem?.detail.contains("expired") == true
  }

  func heal() throws(ChaosError) { try Faults.set("clock_ahead", "0s", of: node, cluster) }
}
