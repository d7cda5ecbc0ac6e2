import FSEncoding
import FSPrimitives
import FSSchema
import FSTables

/// Renders the node's part of `GET /v1/diagnostics` from local state, so it needs no quorum.
///
/// Invariant: only the member `keys` contains row data. Every list has a limit.
struct DiagnosticsRenderer {
  private static let listMax = 100

  let lane: Lane
  let replicaSet: ReplicaSet
  let peerSet: PeerSet
  let workload: WorkloadRenderer
  let relayedNodes: [NodeID]
  let rejections: (cloned: [NodeID], outdated: [NodeID])
  let load: KeySampler.Measurement
  let activity: ShardActivity

  func add(to json: inout JSONObjectWriter, includesKeys: Bool) {
    // What concerns the whole node comes from one lane.
    let isFirstLane = lane.settings.me.node.isHost
    json.add("state", lane.fault != nil ? "failed" : lane.isDraining ? "draining" : "up")
    json.add("failure", lane.fault?.text)
    json.add("members", isFirstLane ? members : [])
    json.add("shards", busiestShards)
    json.add("load", json: loadJSON)
    if let saturation { json.add("saturated_lanes", [saturation]) }
    workload.add(to: &json)
    if isFirstLane, let warning = lane.catalog.capacity.warning { json.add("table_limit", warning) }
    guard includesKeys else { return }
    var keys = JSONObjectWriter()
    keys.add("rows", load.rows.map { lane.catalog.describe(StateKey.rowPrefix($0.table) + $0.key).key ?? "" })
    keys.add("lock_waits", workload.awaitedKeys.map { lane.catalog.describe($0).key ?? "" })
    json.add("keys", json: keys.finish())
  }

  /// The voters and learners. A node that is only in the directory has not joined yet, and need not be running.
  private var members: [[UInt8]] {
    let configuration = lane.system.raft.configuration
    return peerSet.nodeDirectory.addresses.filter { configuration.membership(of: $0.node) != nil }.map {
      node, address in
      var json = JSONObjectWriter()
      json.add("node", node.description)
      json.add("address", "\(lane.settings.scheme)://\(address)")
      if let peer = peerSet.peers.first(where: { $0.node == node }), peer.route.heardDirectlyAt > .zero,
        peer.heardAt > .zero
      {
        json.add("heard_ms_ago", milliseconds(since: min(peer.heardAt, peer.route.heardDirectlyAt)))
      }
      if relayedNodes.contains(node) { json.add("relayed", json: Array("true".utf8)) }
      if rejections.cloned.contains(node) { json.add("rejected", "clone") }
      if rejections.outdated.contains(node) { json.add("rejected", "old-copy") }
      return json.finish()
    }
  }

  private var busiestShards: [[UInt8]] {
    let busy = replicaSet.replicas.filter { $0.isLeader && $0.place.load > 0 && $0 !== lane.system }
    return busy.sorted { $0.place.load > $1.place.load }.prefix(Self.listMax).map { replica in
      var json = JSONObjectWriter()
      json.add("shard", replica.shard.rawValue)
      let table = lane.catalog.table(of: replica.shard)
      json.add("table", table?.description.isParent == true ? nil : table?.name)
      json.add("load", UInt64(replica.place.load))
      return json.finish()
    }
  }

  /// Nil unless one shard saturates this lane. The scheduler relieves a lane that several shards saturate by moving one of them.
  private var saturation: [UInt8]? {
    guard activity.utilization.isSaturated(for: lane.settings.placement.saturatedFor, at: lane.now),
      let busiest = replicaSet.replicas.filter({ $0.isLeader && $0 !== lane.system }).max(by: {
        $0.place.load < $1.place.load
      }), busiest.place.load > 0, activity.hasMostLoad(busiest)
    else { return nil }
    let hasSpareLane = peerSet.peers.contains { $0.hasSpareCapacity && !$0.isDegraded && peerSet.isHeard($0.node) }
    var json = JSONObjectWriter()
    json.add("lane", UInt64(lane.settings.me.node.lane.rawValue))
    json.add("shard", busiest.shard.rawValue)
    json.add("has_spare_lane", json: Array("\(hasSpareLane)".utf8))
    return json.finish()
  }

  private var loadJSON: [UInt8] {
    func entry(_ table: TableID, _ rate: UInt64) -> [UInt8] {
      var json = JSONObjectWriter()
      json.add("table", lane.catalog.table(table)?.name)
      json.add("requests_per_second", rate)
      return json.finish()
    }
    var json = JSONObjectWriter()
    json.add("window_ms", UInt64(load.duration.wholeMilliseconds))
    json.add("requests_per_second", load.requestsPerSecond)
    json.add("tables", load.tables.map { entry($0.table, $0.requestsPerSecond) })
    json.add("rows", load.rows.map { entry($0.table, $0.requestsPerSecond) })
    return json.finish()
  }

  private func milliseconds(since time: Instant) -> UInt64 { (lane.now - time).rawValue / 1_000_000 }
}
