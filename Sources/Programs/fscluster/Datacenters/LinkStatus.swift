import FSAdmin
import FileStoreClient
import Glibc

/// The response to `GET /v1/replication`.
struct LinkStatus: Codable {
  struct Failover: Codable {
    var state: String
    var witness: String
    var witnessEndpoints: [String]
    var maxDataLossMilliseconds: UInt64
    var leaseMilliseconds: UInt64?
    var problem: String?

    enum CodingKeys: String, CodingKey {
      case state, witness, problem
      case witnessEndpoints = "witness_endpoints"
      case maxDataLossMilliseconds = "max_data_loss_ms"
      case leaseMilliseconds = "lease_ms"
    }

    var rows: [[String]] {
      var rows = [["failover", "automatic, " + state], ["witness", witnessEndpoints.joined(separator: ",")]]
      rows.append(["max-data-loss", "\(maxDataLossMilliseconds / 1000)s"])
      if let leaseMilliseconds { rows.append(["lease", leaseMilliseconds > 0 ? "valid" : "expired"]) }
      if let problem { rows.append(["problem", Pretty.printable(problem)]) }
      return rows
    }
  }

  var role: String
  var state: String
  var term: UInt64
  var peer: String?
  var peerEndpoints: [String]
  var peerAuthority: String?
  var replicatedTimestamp: String?
  var replicatedTime: String?
  var lagMilliseconds: UInt64?
  var lagBytes: UInt64?
  var handoverTimestamp: String?
  var handoverTime: String?
  var copiedRows: Int?
  var sequenceMargin: UInt32?
  var failover: Failover?
  var problem: String?

  enum CodingKeys: String, CodingKey {
    case role, state, term, peer, problem, failover
    case sequenceMargin = "sequence_margin"
    case peerEndpoints = "peer_endpoints"
    case peerAuthority = "peer_authority"
    case replicatedTimestamp = "replicated_timestamp"
    case replicatedTime = "replicated_time"
    case lagMilliseconds = "lag_ms"
    case lagBytes = "lag_bytes"
    case handoverTimestamp = "handover_timestamp"
    case handoverTime = "handover_time"
    case copiedRows = "copied_rows"
  }

  static let path = "/v1/replication"

  var isStandby: Bool { role == "standby" }
  var lag: String { lagMilliseconds.map { Pretty.seconds(Double($0) / 1000) } ?? "unknown" }

  var lines: [String] {
    guard let peer else { return ["This cluster is not linked to another datacenter."] }
    var rows = [["role", role], ["state", state], [isStandby ? "primary" : "standby", peer]]
    rows.append(["endpoints", peerEndpoints.joined(separator: ",")])
    if let replicatedTimestamp, let replicatedTime {
      rows += [["replicated", "\(replicatedTimestamp) (\(replicatedTime))"], ["lag", lag]]
    }
    if let lagBytes { rows.append(["backlog", Pretty.bytes(lagBytes)]) }
    if let handoverTimestamp, let handoverTime { rows.append(["handover", "\(handoverTimestamp) (\(handoverTime))"]) }
    if let copiedRows { rows.append(["copied", Pretty.count(copiedRows, "row")]) }
    if let problem { rows.append(["problem", Pretty.printable(problem)]) }
    return Pretty.table(rows + (failover?.rows ?? [["failover", "manual"]]))
  }

  func print(asJSON json: Bool) {
    var shown = self
    shown.peerAuthority = nil
    json ? Console.out(Console.json(shown)) : lines.forEach(Console.out)
  }
}

/// One side of a link. The other side accepts the same credentials.
struct LinkedCluster {
  let configuration: ClientConfiguration
  let cluster: Cluster

  init(_ configuration: ClientConfiguration) throws(CommandError) {
    self.configuration = configuration
    cluster = try Cluster(configuration)
  }

  func status(at snapshot: String? = nil) throws(CommandError) -> LinkStatus {
    try cluster.decode(LinkStatus.self, LinkStatus.path + (snapshot.map { "?at=\($0)" } ?? ""))
  }

  /// Posts an action that is safe to repeat.
  @discardableResult func post(_ action: String, _ fields: [String: String]? = nil) throws(CommandError) -> LinkStatus {
    let (path, body) = ("\(LinkStatus.path)/\(action)", fields.map { Array(Console.json($0).utf8) } ?? [])
    let response = try cluster.access(ClientRequest(.post, path, body: body, isSafeToRetry: true))
    return try Cluster.decode(LinkStatus.self, response.body, of: path)
  }

  func setSequenceMargin(_ values: UInt32) throws(CommandError) { try post("sequence-margin", ["values": "\(values)"]) }

  func other() throws(CommandError) -> LinkedCluster {
    let status = try status()
    guard let peer = status.peer, let authority = status.peerAuthority else {
      throw .usage("this cluster is not linked to another datacenter", next: "See `fscluster dc link --help`.")
    }
    return try LinkedCluster(
      ClientConfiguration(
        linkedCluster: peer, endpoints: status.peerEndpoints, authority: authority, identity: configuration.identity))
  }

  /// Returns the sorted names of the replication slots that are not lost.
  func replicationSlots() throws(CommandError) -> [String] {
    struct Entry: Decodable { var name, owner: String }
    struct Listing: Decodable { var subscriptions: [Entry] }
    // The owner of a slot's subscription is "replication slot NAME".
    let slots = try cluster.decode(Listing.self, "/v1/subscriptions").subscriptions.filter {
      $0.name.hasPrefix("fs_slot_")
    }
    return slots.compactMap { $0.owner.split(separator: " ").last.map(String.init) }.sorted()
  }

  /// Returns this cluster if it is the standby, and otherwise the other one. Throws if neither is.
  func standby() throws(CommandError) -> LinkedCluster {
    let site = try status().isStandby ? self : other()
    guard try site.status().isStandby else {
      throw .usage(
        "neither cluster is a standby", next: "After a promotion, run `fscluster dc link` on the former primary.")
    }
    return site
  }

  /// Waits briefly until a new primary with automatic failover accepts writes.
  func waitForLease() throws(CommandError) -> LinkStatus {
    try wait(seconds: 5) { $0.failover?.leaseMilliseconds != 0 }
  }

  /// Polls until `isDone`, and shows each new problem and the progress of a copy. Returns the last status, also after `seconds`.
  func wait(seconds: Double = .infinity, until isDone: (LinkStatus) -> Bool) throws(CommandError) -> LinkStatus {
    var (problem, start) = (String?.none, Monotonic.now())
    var progress = ProgressMeter(title: "copying", unit: "rows")
    defer { progress.clear() }
    while true {
      let status = try status()
      if isDone(status) || Monotonic.now() - start > seconds { return status }
      if let new = status.problem, new != problem { Console.note("waiting: \(Pretty.printable(new))") }
      problem = status.problem
      if let rows = status.copiedRows { progress.update(count: rows, share: nil) }
      usleep(50_000)
    }
  }
}
