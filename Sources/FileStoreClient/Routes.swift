import Primitives

/// What a client believes about nodes and the leaders of tables. Pure: time comes in. A wrong belief costs a round trip, never a
/// wrong answer.
///
///     leader not known ── 421, map ──► known ── it fails us ──► avoided: others forward
///                                        ▲                         │
///                                        └── connected again, or ──┘
///                                            the map names another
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
    struct Shard: Decodable { var leader: String? }
    struct Node: Decodable { var id, address: String }
    var shards: [Shard]
    var nodes: [Node]
  }

  private struct Route {
    var leader: Int?
    var mendedAt = Instant.zero
    var mapAskedAt: Instant?
  }

  static let endpointsMax = 1024
  static let tablesMax = 16_384
  static let mapLifetime = Nanoseconds.seconds(30)
  /// So often is an avoided leader looked after, and the map asked for another.
  static let avoidance = Nanoseconds.seconds(1)

  /// Those of the configuration, then those that nodes named. A position never changes.
  private(set) var endpoints: [Endpoint]
  private let configured: Int
  /// Those that the latest map had, and leaders that were named since.
  private var members: Set<Int> = []
  private var tables: [String: Route] = [:]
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

  func way(to table: String) -> Way {
    guard let leader = tables[table]?.leader else { return .asking }
    return avoidedUntil[leader] == nil ? .leader(leader) : .forwarded
  }

  /// The table's leader, if it has been avoided for long enough.
  func leaderToProbe(of table: String, _ now: Instant) -> Int? {
    guard let leader = tables[table]?.leader, let until = avoidedUntil[leader], until <= now else { return nil }
    return leader
  }

  /// An answer has named the leader. Returns its endpoint.
  mutating func mend(_ table: String, leader address: String, _ now: Instant) -> Int? {
    let leader = learn(address)
    if let leader { members.insert(leader) }
    tables[table]?.leader = leader
    tables[table]?.mendedAt = now
    return leader
  }

  /// True when the table's map is to be asked for; it counts as asked for then.
  mutating func beginMap(of table: String, _ now: Instant) -> Bool {
    if let asked = tables[table]?.mapAskedAt {
      guard now >= asked + (way(to: table) == .forwarded ? Self.avoidance : Self.mapLifetime) else { return false }
    } else if tables.count == Self.tablesMax {
      tables = [:]
    }
    tables[table, default: Route()].mapAskedAt = now
    return true
  }

  /// What an answer has said since the map was asked for may be newer, and stays.
  mutating func take(_ map: Map, of table: String, askedAt: Instant) {
    members = Set(map.nodes.compactMap { learn($0.address) })
    guard let route = tables[table], route.mendedAt <= askedAt,
      let node = map.nodes.first(where: { $0.id == map.shards.first?.leader })
    else { return }
    let leader = index(of: node.address)
    tables[table]?.leader = leader
  }
}
