import FSPrimitives
import FileStoreClient

// Faults that nodes inject into themselves through `PUT /v1/faults`.

/// Slows down disks or the network. It had an effect if the nodes delayed an operation.
struct Delay: Fault {
  private let fault: String
  private let time: String
  private let nodes: [String]
  private let cluster: LocalCluster
  private var injectedBefore = 0

  init(_ fault: String, _ time: Nanoseconds, of nodes: [String], _ cluster: LocalCluster) {
    (self.fault, self.time, self.nodes, self.cluster) = (fault, "\(time.wholeMilliseconds)ms", nodes, cluster)
  }

  var text: String { "\(fault) of \(time) at \(nodes.joined(separator: ", "))" }

  mutating func inject() throws(ChaosError) {
    injectedBefore = try FaultAPI.injected(cluster)
    for node in nodes { try FaultAPI.set(fault, time, of: node, cluster) }
  }

  func hadEffect() throws(ChaosError) -> Bool { try FaultAPI.injected(cluster) > injectedBefore }
  func heal() throws(ChaosError) { for node in nodes { try FaultAPI.set(fault, "0ms", of: node, cluster) } }
}

/// Makes writes fail with EIO. The node must enter the failed state and recover after a restart.
struct DiskError: Fault {
  let cluster: LocalCluster
  let node: String

  var text: String { "the disk of \(node) is broken" }
  func inject() throws(ChaosError) { try FaultAPI.set("disk_error", "on", of: node, cluster) }
  func hadEffect() throws(ChaosError) -> Bool { try cluster.metric("failed", of: node) == 1 }

  func heal() throws(ChaosError) {
    try cluster.stop(node)
    try cluster.start([node])
  }
}

/// Prevents files from growing. Nodes preallocate space, which the workers' small rows would take minutes to fill. This
/// fault therefore writes large rows until the affected node reports that it is full or, if all disks are full, until
/// the cluster rejects them.
struct FullDisks: Fault {
  private static let fillWithin = Nanoseconds.seconds(60)
  private static let ballast = String(repeating: "x", count: 500_000)

  let cluster: LocalCluster
  let nodes: [String]
  private(set) var isFull = false

  var text: String { "disk full on \(nodes.joined(separator: ", "))" }
  var writes: ExpectedWrites { nodes.count == 1 ? .succeed : .mayStop }

  mutating func inject() throws(ChaosError) {
    for node in nodes { try FaultAPI.set("disk_full", "on", of: node, cluster) }
    let (client, end) = (try cluster.client(), Clock.now() + Self.fillWithin)
    while !isFull, Clock.now() < end { isFull = try fill(client) }
  }

  /// Refills the space that checkpoints free.
  func hold(for time: Nanoseconds) throws(ChaosError) {
    let (client, end) = (try cluster.client(), Clock.now() + time)
    while Clock.now() < end {
      if try fill(client) { Clock.sleep(.milliseconds(200)) }
    }
  }

  /// Writes one large row. Returns true if there is no space for it.
  private func fill(_ client: Client) throws(ChaosError) -> Bool {
    if nodes.count == 1, try cluster.metric("log_full", of: nodes[0]) == 1 { return true }
    var request = ChaosTable.put("ballast-\(Clock.now().nanoseconds)", 0, filler: Self.ballast, isSafeToRetry: false)
    request.retries = false
    return (try? client.send(request))?.problem?.code == "disk-full"
  }

  func hadEffect() -> Bool { isFull }
  func heal() throws(ChaosError) { for node in nodes { try FaultAPI.set("disk_full", "off", of: node, cluster) } }
}

/// Moves the wall clock forward, and back on healing. It had an effect if the node rejects a fresh one-hour token as
/// expired.
struct ClockJump: Fault {
  let cluster: LocalCluster
  let node: String
  let hours: UInt64

  var text: String { "the clock of \(node) is \(hours) h ahead" }
  func inject() throws(ChaosError) { try FaultAPI.set("clock_ahead", "\(hours * 3600)s", of: node, cluster) }

  func hadEffect() throws(ChaosError) -> Bool {
    var request = ClientRequest(.get, "/v1/tables")
    request.endpoint = LocalCluster.nodes.firstIndex(of: node)
    let client = try cluster.client(token: cluster.makeToken(expires: "1h"))
    return (try? client.send(request))?.problem?.detail.contains("expired") == true
  }

  func heal() throws(ChaosError) { try FaultAPI.set("clock_ahead", "0s", of: node, cluster) }
}
