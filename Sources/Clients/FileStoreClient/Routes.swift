import FSPrimitives
import FSSchema
import FoundationEssentials

/// The client's cache of nodes and shard leaders. It is pure: time is an input. A stale entry costs a round trip but
/// never causes a wrong result.
///
///     leader unknown ── 421, map ──► known ── request fails ──► avoided: other nodes forward
///                                      ▲                           │
///                                      └── reconnected, or the ────┘
///                                          map names another leader
///
/// A shard is identified by its position in its table's map. A nil shard means that the request's shard is unknown, so the
/// request is forwarded.
struct Routes {
  enum Routing: Equatable {
    /// Send to this endpoint with `fs-route: direct`.
    case leader(Int)
    /// Send to any node with `fs-route: direct`. The node either is the leader or redirects to it.
    case discovering
    /// Send to any node, which forwards the request to the leader.
    case forwarded
  }

  /// The response to `GET /v1/shards?table=`.
  struct Map: Decodable {
    struct Shard: Decodable {
      var id: UInt64 = 0
      var start = Data()
      var end = Data()
      var leader: String?
      /// Only the first shard of a split table in the key-value format has it.
      var keyEncoding: [String]?
      var leaderLane: UInt16?
      /// In a partitioned table: the number of the shard's leaf, and the `keyEncoding` of a split leaf.
      var leaf: Int?
      var leafKeyEncoding: [String]?
    }
    struct Node: Decodable { var id, address: String }
    var shards: [Shard]
    var nodes: [Node]
    var partitioning: Partitioning?

    static func decode(_ json: [UInt8]) throws -> Map {
      let decoder = JSONDecoder()
      decoder.keyDecodingStrategy = .convertFromSnakeCase
      return try decoder.decode(Map.self, from: Data(json))
    }
  }

  /// The range of the shard that a 421 names.
  struct RedirectedRange: Decodable {
    var start: Data
    var end: Data

    /// Returns nil if the problem has no valid range.
    static func decode(problem json: [UInt8]) -> RedirectedRange? {
      struct Problem: Decodable { var shard: RedirectedRange }
      guard let range = try? JSONDecoder().decode(Problem.self, from: Data(json)).shard else { return nil }
      return range.end.isEmpty || range.start.lexicographicallyPrecedes(range.end) ? range : nil
    }
  }

  private struct Shard {
    var start = Data()
    var end = Data()
    var leader: Int?
    /// The leader's lane. Nil if it is unknown, or the node has only one.
    var lane: LaneID?
    var leaderUpdatedAt = Instant.zero
    /// Nil unless the table is partitioned.
    var leaf: Int?
  }

  private struct Route {
    /// The id of the first shard. A different id means that the table was detached, rewritten, or recreated under the same name.
    var id: UInt64?
    var ranges = KeyRanges()
    var shards = [Shard()]
    var mapRequestedAt: Instant?
    /// Whether a response has contradicted the map since it was requested, which may indicate a split.
    var isSuspect = false
  }

  static let endpointsMax = 1024
  static let tablesMax = 16_384
  static let mapLifetime = Nanoseconds.seconds(30)
  static let suspectMapLifetime = Nanoseconds.milliseconds(250)
  /// The interval at which an avoided leader is probed and the map is refreshed.
  static let avoidance = Nanoseconds.seconds(1)

  /// The configured endpoints, followed by the discovered ones. Indexes are stable.
  private(set) var endpoints: [Endpoint]
  private let configured: Int
  /// The endpoints in the latest map, plus leaders named in responses since then.
  private var members: Set<Int> = []
  private var tables: [Name: Route] = [:]
  private var avoidedUntil: [Int: Instant] = [:]

  init(_ endpoints: [Endpoint]) {
    self.endpoints = endpoints
    configured = endpoints.count
  }

  // MARK: nodes

  func index(of address: String) -> Int? {
    guard let wanted = Endpoint(address) else { return nil }
    return endpoints.firstIndex { $0.host == wanted.host && $0.port == wanted.port }
  }

  /// Returns the next endpoint to try, among those that are configured or are current members.
  func endpoint(after index: Int) -> Int {
    (index + 1..<endpoints.count).first { $0 < configured || members.contains($0) } ?? 0
  }

  /// Returns the index for an address, adding it if necessary. The scheme comes from the configuration, so that no
  /// response can make the client send its token in plain text.
  private mutating func learn(_ address: String) -> Int? {
    if let known = index(of: address) { return known }
    guard let found = Endpoint(address), endpoints.count < Self.endpointsMax else { return nil }
    endpoints.append(Endpoint(isSecure: endpoints.contains(where: \.isSecure), host: found.host, port: found.port))
    return endpoints.count - 1
  }

  mutating func avoid(_ endpoint: Int, _ now: Instant) { avoidedUntil[endpoint] = now + Self.avoidance }
  mutating func stopAvoiding(_ endpoint: Int) { avoidedUntil[endpoint] = nil }

  // MARK: leaders

  func shard(of table: String, key: @autoclosure () -> [UInt8]?) -> Int? {
    guard let route = tables[Name(table)] else { return 0 }
    return route.ranges.position(of: key())
  }

  func ranges(of table: String) -> KeyRanges { tables[Name(table)]?.ranges ?? KeyRanges() }

  func routing(to table: String, shard: Int? = 0) -> Routing {
    guard shard != nil else { return .forwarded }
    return leader(of: table, shard).map(routing(toLeader:)) ?? .discovering
  }

  func routing(toLeader leader: Int) -> Routing { avoidedUntil[leader] == nil ? .leader(leader) : .forwarded }

  private func leader(of table: String, _ shard: Int?) -> Int? {
    shard.flatMap { tables[Name(table)]?.shards[$0].leader }
  }

  /// Returns the shard's leader if it has been avoided long enough to probe it again.
  func leaderToProbe(of table: String, shard: Int? = 0, _ now: Instant) -> Int? {
    guard let leader = leader(of: table, shard), let until = avoidedUntil[leader], until <= now else { return nil }
    return leader
  }

  /// Records the leader named in a response and returns its endpoint.
  mutating func updateLeader(_ table: String, shard: Int? = 0, leader address: String, _ now: Instant) -> Int? {
    let named = learn(address)
    if let named { members.insert(named) }
    guard let shard else { return named }
    if let cached = leader(of: table, shard), cached != named { tables[Name(table)]?.isSuspect = true }
    if leader(of: table, shard) != named { tables[Name(table)]?.shards[shard].lane = nil }
    tables[Name(table)]?.shards[shard].leader = named
    tables[Name(table)]?.shards[shard].leaderUpdatedAt = now
    return named
  }

  /// Makes a range one of the table's shards, and returns its position. The keys outside it keep their leaders.
  ///
  /// Returns nil for a partitioned table, because the range may be one of a leaf that the map lacks.
  mutating func take(_ range: RedirectedRange, of table: String) -> Int? {
    guard var route = tables[Name(table)], route.ranges.partitioning == nil else { return nil }
    let first = route.ranges.position(ofEncoded: Array(range.start))
    if route.shards[first].start == range.start, route.shards[first].end == range.end { return first }
    var before = Array(route.shards[...first])
    before[first].end = range.start
    if before[first].start == range.start { before.removeLast() }
    var after: [Shard] = []
    if !range.end.isEmpty {
      after = Array(route.shards[route.ranges.position(ofEncoded: Array(range.end))...])
      after[0].start = range.end
    }
    route.shards = before + [Shard(start: range.start, end: range.end)] + after
    route.ranges.cuts = route.shards.dropFirst().map { Array($0.start) }
    route.isSuspect = true
    tables[Name(table)] = route
    return before.count
  }

  /// Returns the lane that leads a shard, if it is known to be one of `endpoint`.
  func lane(of table: String, shard: Int? = 0, at endpoint: Int) -> LaneID? {
    guard let shard, let known = tables[Name(table)]?.shards[shard], known.leader == endpoint else { return nil }
    return known.lane
  }

  /// Records the lane that the shard's leader has named in a response.
  mutating func updateLane(_ table: String, shard: Int = 0, to lane: LaneID, at endpoint: Int, _ now: Instant) {
    guard let known = tables[Name(table)]?.shards[shard], known.leader == endpoint, known.lane != lane else { return }
    if known.lane != nil { tables[Name(table)]?.isSuspect = true }
    tables[Name(table)]?.shards[shard].lane = lane
    tables[Name(table)]?.shards[shard].leaderUpdatedAt = now
  }

  /// Discards all maps, because they may be those of a cluster that is no longer the primary.
  mutating func forgetLeaders() { tables = [:] }

  // MARK: maps

  /// Returns true if the table's map should be fetched now, and records the fetch as started.
  mutating func beginMap(of table: String, shard: Int? = 0, _ now: Instant) -> Bool {
    if let route = tables[Name(table)], let requested = route.mapRequestedAt {
      let isAvoided = shard != nil && routing(to: table, shard: shard) == .forwarded
      let lifetime = route.isSuspect ? Self.suspectMapLifetime : isAvoided ? Self.avoidance : Self.mapLifetime
      guard now >= requested + lifetime else { return false }
    } else if tables.count == Self.tablesMax {
      tables = [:]
    }
    tables[Name(table), default: Route()].mapRequestedAt = now
    tables[Name(table)]?.isSuspect = false
    return true
  }

  /// Installs a shard map. A leader learned from a response after the map was requested may be newer, so it is
  /// preserved for an unchanged range.
  mutating func take(_ map: Map, of table: String, requestedAt: Instant) {
    var nodes: [String: Int] = [:]
    for node in map.nodes { nodes[node.id] = learn(node.address) }
    members = Set(nodes.values)
    guard var route = tables[Name(table)], let first = map.shards.first else { return }
    // With other partitions, the cached shards hold other keys.
    let cached = route.ranges.partitioning == map.partitioning ? route.shards : []
    route.shards = map.shards.enumerated().map { index, entry in
      let position = map.partitioning == nil ? route.ranges.position(ofEncoded: Array(entry.start)) : index
      let leader = entry.leader.flatMap { nodes[$0] }
      if let known = cached.dropFirst(position).first, known.leaf == entry.leaf, known.start == entry.start,
        known.end == entry.end, known.leaderUpdatedAt > requestedAt || leader == nil
      {
        return known
      }
      let lane = entry.leaderLane.map { LaneID($0) }
      return Shard(start: entry.start, end: entry.end, leader: leader, lane: lane, leaf: entry.leaf)
    }
    if route.id != first.id { (route.id, route.ranges) = (first.id, KeyRanges()) }
    route.ranges.take(map)
    tables[Name(table)] = route
  }

  func needsDescription(of table: String) -> Bool { tables[Name(table)]?.ranges.needsDescription ?? false }
  mutating func take(description: [UInt8], of table: String) { tables[Name(table)]?.ranges.describe(description) }
}
