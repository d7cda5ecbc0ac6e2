import Foundation
import Primitives
import Tables

/// What a client believes about nodes and the leaders of shards. Pure: time comes in. A wrong belief costs a round trip, never a
/// wrong answer.
///
///     leader not known ── 421, map ──► known ── it fails us ──► avoided: others forward
///                                        ▲                         │
///                                        └── connected again, or ──┘
///                                            the map names another
///
/// A shard is named by its position in its table; nil stands for a request that cannot be placed, which is forwarded.
struct Routes {
  enum Way: Equatable {
    /// With `fs-route: direct`, to this endpoint.
    case leader(Int)
    /// With `fs-route: direct`, to any node: it leads, or says who does.
    case asking
    /// To any node, which answers in the leader's place.
    case forwarded
  }

  /// Of the answer to `GET /v1/shards?table=`.
  struct Map: Decodable {
    struct Shard: Decodable {
      var id: UInt64 = 0
      var start = Data()
      var end = Data()
      var leader: String?
    }
    struct Node: Decodable { var id, address: String }
    var shards: [Shard]
    var nodes: [Node]
  }

  private struct Shard {
    var start = Data()
    var end = Data()
    var leader: Int?
    var mendedAt = Instant.zero
  }

  private struct Route {
    /// That of the first shard: another one means another table of the same name.
    var id: UInt64?
    var ranges = KeyRanges()
    var shards = [Shard()]
    var mapAskedAt: Instant?
    /// An answer has contradicted the map since then: the shard may have been split.
    var isDoubted = false
  }

  static let endpointsMax = 1024
  static let tablesMax = 16_384
  static let mapLifetime = Nanoseconds.seconds(30)
  static let doubtedMapLifetime = Nanoseconds.milliseconds(250)
  /// So often is an avoided leader looked after, and the map asked for another.
  static let avoidance = Nanoseconds.seconds(1)

  /// Those of the configuration, then those that nodes named. A position never changes.
  private(set) var endpoints: [Endpoint]
  private let configured: Int
  /// Those that the latest map had, and leaders that were named since.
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

  /// The next one to try: of the configuration, or of the cluster as it is.
  func endpoint(after index: Int) -> Int {
    (index + 1..<endpoints.count).first { $0 < configured || members.contains($0) } ?? 0
  }

  /// The scheme is the configuration's: no answer can make a client send its token in plain text.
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

  func way(to table: String, shard: Int? = 0) -> Way {
    guard shard != nil else { return .forwarded }
    return leader(of: table, shard).map(way(toLeader:)) ?? .asking
  }

  func way(toLeader leader: Int) -> Way { avoidedUntil[leader] == nil ? .leader(leader) : .forwarded }

  private func leader(of table: String, _ shard: Int?) -> Int? {
    shard.flatMap { tables[Name(table)]?.shards[$0].leader }
  }

  /// The shard's leader, if it has been avoided for long enough.
  func leaderToProbe(of table: String, shard: Int? = 0, _ now: Instant) -> Int? {
    guard let leader = leader(of: table, shard), let until = avoidedUntil[leader], until <= now else { return nil }
    return leader
  }

  /// An answer has named the leader. Returns its endpoint.
  mutating func mend(_ table: String, shard: Int? = 0, leader address: String, _ now: Instant) -> Int? {
    let named = learn(address)
    if let named { members.insert(named) }
    guard let shard else { return named }
    if let believed = leader(of: table, shard), believed != named { tables[Name(table)]?.isDoubted = true }
    tables[Name(table)]?.shards[shard].leader = named
    tables[Name(table)]?.shards[shard].mendedAt = now
    return named
  }

  // MARK: maps

  /// True when the table's map is to be asked for; it counts as asked for then.
  mutating func beginMap(of table: String, shard: Int? = 0, _ now: Instant) -> Bool {
    if let route = tables[Name(table)], let asked = route.mapAskedAt {
      let isAvoided = shard != nil && way(to: table, shard: shard) == .forwarded
      let lifetime = route.isDoubted ? Self.doubtedMapLifetime : isAvoided ? Self.avoidance : Self.mapLifetime
      guard now >= asked + lifetime else { return false }
    } else if tables.count == Self.tablesMax {
      tables = [:]
    }
    tables[Name(table), default: Route()].mapAskedAt = now
    tables[Name(table)]?.isDoubted = false
    return true
  }

  /// What an answer has said of the same range since the map was asked for may be newer, and stays.
  mutating func take(_ map: Map, of table: String, askedAt: Instant) {
    var nodes: [String: Int] = [:]
    for node in map.nodes { nodes[node.id] = learn(node.address) }
    members = Set(nodes.values)
    guard var route = tables[Name(table)], let first = map.shards.first else { return }
    route.shards = map.shards.map { told in
      let known = route.shards[route.ranges.position(ofEncoded: Array(told.start))]
      let leader = told.leader.flatMap { nodes[$0] }
      if known.start == told.start, known.end == told.end, known.mendedAt > askedAt || leader == nil { return known }
      return Shard(start: told.start, end: told.end, leader: leader)
    }
    if route.id != first.id { (route.id, route.ranges) = (first.id, KeyRanges()) }
    route.ranges.cuts = map.shards.dropFirst().map { Array($0.start) }
    tables[Name(table)] = route
  }

  func needsDescription(of table: String) -> Bool { tables[Name(table)]?.ranges.needsDescription ?? false }
  mutating func take(description: [UInt8], of table: String) { tables[Name(table)]?.ranges.describe(description) }
}
