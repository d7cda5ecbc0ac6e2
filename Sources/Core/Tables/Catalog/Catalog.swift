import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// The in-memory catalog. In the system shard it mirrors the system tables and describes the whole cluster; in a user
/// shard it contains only that shard's tables. It is a value type: `ShardMachine` updates it while applying commands,
/// and other components take copies. Changing a table takes O(log n), even while copies exist (Docs/Decisions/0108).
@usableFromInline package struct Catalog: Sendable {
  /// Copy-on-write storage, so that copying a catalog costs one reference. It is mutated only when uniquely referenced.
  private final class Parts: @unchecked Sendable {
    @exclusivity(unchecked) var tables: TableIndex
    var placements = SortedMap<TableID, InitialPlacement>()
    /// The tables in the states `ready` and `pending`, other than parents.
    var byLineage = SortedMap<LineageKey, TableID>()
    @exclusivity(unchecked) var dropping: [TableID] = []
    @exclusivity(unchecked) var revoked: [Revocation] = []
    var nodes: [NodeRecord] = []
    var pins: [SnapshotPin] = []
    var joins: [JoinRecord] = []
    var replicaRules = SortedMap<ReplicaRule.Subject, ReplicaRule>()
    var subscriptions: [Subscription] = []
    var backupResults: [BackupResult] = []
    @exclusivity(unchecked) var retained: [TableID] = []
    var changeHorizon = Timestamp.zero
    var link: LinkRecord?
    @exclusivity(unchecked) var rejectsClientWrites = false
    @exclusivity(unchecked) var wasLinked = false
    @exclusivity(unchecked) var leaseTerm: UInt64?
    var clusterVersion = ClusterVersion.first
    var clusterSettings = ClusterSettings()
    @exclusivity(unchecked) var directory = ShardDirectory()
    var nextTable = TableID.firstUserTable
    /// The first table id allocated in each generation after the first, in no particular order.
    var firstTables: [(generation: Generation, id: TableID)] = []
    @exclusivity(unchecked) var generation: UInt64 = 0
    var laneLeases: [LaneLease] = []
    @exclusivity(unchecked) var fenceMarkers = FenceMarkers()

    init(_ tables: [Table]) { self.tables = TableIndex(tables) }

    init(_ other: Parts) {
      tables = other.tables
      byLineage = other.byLineage
      replicaRules = other.replicaRules
      backupResults = other.backupResults
      (placements, dropping, revoked) = (other.placements, other.dropping, other.revoked)
      (directory, joins, firstTables) = (other.directory, other.joins, other.firstTables)
      (subscriptions, retained, changeHorizon) = (other.subscriptions, other.retained, other.changeHorizon)
      (link, rejectsClientWrites, wasLinked) = (other.link, other.rejectsClientWrites, other.wasLinked)
      leaseTerm = other.leaseTerm
      clusterVersion = other.clusterVersion
      clusterSettings = other.clusterSettings
      laneLeases = other.laneLeases
      fenceMarkers = other.fenceMarkers
      (nodes, pins, nextTable, generation) = (other.nodes, other.pins, other.nextTable, other.generation)
    }
  }

  private struct LineageKey: Comparable, Sendable {
    let lineage: Timestamp
    let table: TableID

    static func < (a: Self, b: Self) -> Bool { (a.lineage, a.table) < (b.lineage, b.table) }
  }

  /// The name of a table that exists while a restore is incomplete.
  package static let restoreMarker = "restore_incomplete"

  private var parts: Parts
  /// Whether this is the system shard's catalog, which contains the system tables.
  let isSystemCatalog: Bool

  private mutating func ensureUnique() { if !isKnownUniquelyReferenced(&parts) { parts = Parts(parts) } }

  /// All tables. The parents of colocation groups, and the tables that are not `ready`, are hidden.
  package private(set) var tableIndex: TableIndex {
    _read { yield parts.tables }
    _modify { ensureUnique(); yield &parts.tables }
  }
  /// The initial placements of user tables, sorted by table id. It takes O(n).
  package var placements: [InitialPlacement] { parts.placements.values }
  package var capacity: TableCapacity {
    TableCapacity(
      stored: parts.placements.count, inDatabases: directory.sqlStorageCount, clusterVersion: clusterVersion)
  }
  /// Tables that are being dropped, sorted. In a shared shard, these are the closed tables that still have rows.
  package private(set) var dropping: [TableID] {
    get { parts.dropping }
    _modify { ensureUnique(); yield &parts.dropping }
  }
  /// Revoked tokens and certificates, sorted.
  package private(set) var revoked: [Revocation] {
    get { parts.revoked }
    _modify { ensureUnique(); yield &parts.revoked }
  }
  /// Node records sorted by node id, including those of removed nodes.
  package private(set) var nodes: [NodeRecord] {
    get { parts.nodes }
    _modify { ensureUnique(); yield &parts.nodes }
  }
  /// Pinned snapshots, oldest first.
  package private(set) var pins: [SnapshotPin] {
    get { parts.pins }
    _modify { ensureUnique(); yield &parts.pins }
  }
  /// The subscriptions, sorted by name. Only adding or removing one with `databaseWithAllTables` increments `generation`.
  package private(set) var subscriptions: [Subscription] {
    get { parts.subscriptions }
    _modify { ensureUnique(); yield &parts.subscriptions }
  }
  /// Sorted by bookmark and kind. Changing one does not increment `generation`.
  package private(set) var backupResults: [BackupResult] {
    get { parts.backupResults }
    _modify { ensureUnique(); yield &parts.backupResults }
  }
  /// Sorted by ID. Changing one does not increment `generation`.
  package private(set) var laneLeases: [LaneLease] {
    get { parts.laneLeases }
    _modify { ensureUnique(); yield &parts.laneLeases }
  }
  /// `ReplicaCounts` interprets them.
  var replicaRules: SortedMap<ReplicaRule.Subject, ReplicaRule> { parts.replicaRules }
  /// Only the system catalog has any.
  package var fenceMarkers: FenceMarkers { parts.fenceMarkers }
  package var hasFenceMarkers: Bool { !parts.fenceMarkers.isEmpty }
  /// The tables in the states `closing` and `retained`, sorted.
  package private(set) var retained: [TableID] {
    get { parts.retained }
    _modify { ensureUnique(); yield &parts.retained }
  }
  /// A feed of all tables cannot start before this timestamp, because the changes of a dropped table are gone.
  package internal(set) var changeHorizon: Timestamp {
    get { parts.changeHorizon }
    set { ensureUnique(); parts.changeHorizon = newValue }
  }
  /// The version whose features the cluster may use. Only the system catalog has it.
  package internal(set) var clusterVersion: ClusterVersion {
    get { parts.clusterVersion }
    set { ensureUnique(); parts.clusterVersion = newValue }
  }
  /// The cluster settings that are set. Only the system catalog has any.
  package var clusterSettings: ClusterSettings { parts.clusterSettings }
  /// Nil if the cluster has never been linked to another.
  package internal(set) var link: LinkRecord? {
    get { parts.link }
    set {
      ensureUnique()
      (parts.link, parts.wasLinked) = (newValue, newValue != nil)
      parts.rejectsClientWrites = newValue?.phase ?? .primary != .primary
      parts.leaseTerm = newValue?.failover?.stage ?? .starting == .starting ? nil : newValue?.term
    }
  }
  /// Whether clients may not write, because the cluster is a standby or has been fenced.
  package var rejectsClientWrites: Bool { parts.rejectsClientWrites }
  /// The link's term if automatic failover is on, so that acting as the primary needs a lease. Otherwise nil.
  package var leaseTerm: UInt64? { parts.leaseTerm }
  /// A cheap form of `link != nil`.
  package var wasLinked: Bool { parts.wasLinked }
  /// Increases with each change of the link, such as of the cluster's role. Zero if it has never been linked.
  package var linkEpoch: UInt64 { parts.wasLinked ? parts.link?.epoch ?? 0 : 0 }
  package var usesUpperTimestamps: Bool { parts.wasLinked && parts.link?.usesUpperTimestamps == true }
  /// The shards and jobs. Changing a job does not increment `generation`.
  var directory: ShardDirectory {
    _read { yield parts.directory }
    _modify { ensureUnique(); yield &parts.directory }
  }
  /// The id that the next table or shard will get.
  package private(set) var nextTable: TableID {
    get { parts.nextTable }
    set { ensureUnique(); parts.nextTable = newValue }
  }
  /// Incremented by every change, so that data derived from a catalog can be checked for staleness.
  package private(set) var generation: UInt64 {
    get { parts.generation }
    set { ensureUnique(); parts.generation = newValue }
  }

  /// Creates a system catalog that contains only the system tables.
  package init() {
    parts = Parts(SystemTables.all)
    isSystemCatalog = true
  }

  /// Creates the catalog of a user shard. `table` is nil if the shard is closed.
  package init(only table: Table?) {
    parts = Parts(table.map { [$0] } ?? [])
    isSystemCatalog = false
  }

  package func table(_ id: TableID) -> Table? { parts.tables.byID[id] }

  /// A cheap form of `table(id) != nil`.
  package func hasTable(_ id: TableID) -> Bool { parts.tables.byID.contains(id) }

  package func table(named name: UnsafeRawBufferPointer) -> Table? {
    // The search frees nothing. Unless the compiler knows that, it retains all arrays of the index, which doubles the cost.
    @inline(never) @_effects(releasenone) func search(_ index: TableIndex) -> Table? { index.table(named: name) }
    return search(parts.tables)
  }

  package func table(named name: String) -> Table? { withText(name) { table(named: $0) } }

  /// Returns the table with this name, or throws `tableNotFound`.
  package func find(_ name: UnsafeRawBufferPointer) throws(Rejection) -> Table {
    if let table = table(named: name) { return table }
    let text = String(decoding: name, as: UTF8.self)
    throw Rejection(
      .tableNotFound, "There is no table \(text): create it with POST /v1/tables, or correct the name.", table: text)
  }

  /// The user tables, sorted by name. It takes O(n).
  package var userTables: [Table] { parts.tables.userTables }
  /// All tables, sorted by id. It takes O(n).
  package var allTables: [Table] { parts.tables.tables(from: TableID(0)) }
  /// In a user shard, the table with which the shard was created. Nil if the shard is closed.
  package var ownTable: Table? { parts.tables.first }
  package var hasNoTables: Bool { parts.tables.isEmpty }

  @inline(__always) mutating func prefetchParts() { prefetch(object: parts, bytes: 256) }

  /// Returns the initial placement of a user table, even while the table is being dropped.
  package func placement(_ id: TableID) -> InitialPlacement? { parts.placements[id] }

  /// Returns the placement of the table that copies, or is copied by, the tables of this lineage in other clusters.
  package func placement(lineage: Timestamp) -> InitialPlacement? {
    let tables = parts.byLineage.values(from: LineageKey(lineage: lineage, table: TableID(0))) { $0.lineage == lineage }
    return tables.last.flatMap { placement($0) }
  }

  /// Whether a table that is being dropped still has this name.
  package func isDroppingTable(_ name: [UInt8]) -> Bool {
    parts.tables.hiddenTables(named: String(decoding: name, as: UTF8.self)).compactMap { placement($0) }
      .contains { $0.state != .pending && $0.droppedAt == nil }
  }

  /// Appends `{"tables":[…]}` with the user tables sorted by name.
  package func appendJSON(to out: inout [UInt8]) {
    append("{\"tables\":[", to: &out)
    for (i, table) in userTables.enumerated() {
      if i > 0 { out.append(UInt8(ascii: ",")) }
      table.description.appendJSON(to: &out)
    }
    append("]}", to: &out)
  }

  package func isRevoked(_ revocation: Revocation) -> Bool {
    let index = revoked.partition { $0 >= revocation }
    return index < revoked.count && revoked[index] == revocation
  }

  /// Returns the record of a node.
  package func node(_ node: NodeID) -> NodeRecord? {
    let index = nodes.partition { $0.node >= node }
    return index < nodes.count && nodes[index].node == node ? nodes[index] : nil
  }

  /// Returns the record of the join that used the token with this serial.
  package func join(_ token: String) -> JoinRecord? { parts.joins.first { $0.token == token } }

  /// Returns the pin of the snapshot at `version`.
  package func pin(_ version: Timestamp) -> SnapshotPin? { pins.first { $0.version == version } }

  // MARK: Changes

  mutating func add(_ table: Table, _ placement: InitialPlacement) {
    precondition(isSystemCatalog, "tables can be added only to the system catalog")
    tableIndex.insert(table)
    directory.add(table)
    var placement = placement
    // Consecutive tables usually have the same voters, so share one array.
    if let last = parts.placements.last, last.initialVoters == placement.initialVoters {
      placement.initialVoters = last.initialVoters
    }
    store(placement)
    nextTable = max(nextTable, TableID(table.id.rawValue + 1))
    if placement.state != .ready { setState(placement) }
    generation += 1
  }

  private mutating func store(_ placement: InitialPlacement) {
    ensureUnique()
    let id = placement.table
    let isLive = (placement.state == .ready || placement.state == .pending) && table(id)?.description.isParent == false
    parts.placements[id] = placement
    if let table = table(id) { parts.fenceMarkers.note(table, exists: isLive) }
    parts.byLineage[LineageKey(lineage: placement.lineage, table: id)] = isLive ? id : nil
  }

  /// Adds a table to a user shard's catalog, in place of any with the same id.
  mutating func define(_ table: Table) {
    if hasTable(table.id) { remove(table.id) }
    tableIndex.insert(table)
    generation += 1
  }

  /// Removes a table from a shared shard's catalog, and notes that its rows remain.
  mutating func close(_ id: TableID) {
    remove(id)
    dropping.insert(id, at: dropping.partition { $0 >= id })
  }

  mutating func setState(_ placement: InitialPlacement) {
    let id = placement.table
    tableIndex.hide(id)
    store(placement)
    retained.removeAll { $0 == id }
    if placement.isDropping {
      dropping.insert(id, at: dropping.partition { $0 >= id })
    } else if placement.state == .ready {
      tableIndex.reveal(id)
    } else if placement.state != .pending {
      retained.insert(id, at: retained.partition { $0 >= id })
    }
    generation += 1
  }

  /// Adds a subscription, in place of any with the same name.
  mutating func set(_ subscription: Subscription) {
    if subscription.databaseWithAllTables != nil, self.subscription(named: subscription.name) == nil { generation += 1 }
    subscriptions.removeAll { Name($0.name) == Name(subscription.name) }
    subscriptions.insert(subscription, at: subscriptions.partition { Name($0.name) >= Name(subscription.name) })
  }

  mutating func removeSubscription(named name: String) {
    if subscription(named: name)?.databaseWithAllTables != nil { generation += 1 }
    subscriptions.removeAll { Name($0.name) == Name(name) }
    backupResults.removeAll { Name($0.bookmark) == Name(name) }
  }

  /// Adds a result, in place of any of the same bookmark and kind.
  mutating func set(_ result: BackupResult) {
    let key = (Name(result.bookmark), result.kind.rawValue)
    backupResults.removeAll { (Name($0.bookmark), $0.kind.rawValue) == key }
    let index = backupResults.partition { (Name($0.bookmark), $0.kind.rawValue) > key }
    backupResults.insert(result, at: index)
  }

  /// Adds a lease, in place of any with the same ID.
  mutating func set(_ lease: LaneLease) {
    removeLaneLease(lease.id)
    laneLeases.insert(lease, at: laneLeases.partition { $0.id >= lease.id })
  }

  mutating func set(_ command: SettingCommand) {
    ensureUnique()
    parts.clusterSettings[command.setting] = command.value
    generation += 1
  }

  mutating func removeLaneLease(_ id: Timestamp) { laneLeases.removeAll { $0.id == id } }

  /// Removes a table completely. In the system catalog, it must be in the state `leaving`.
  mutating func remove(_ id: TableID) {
    if isSystemCatalog, let table = table(id) { directory.remove(table) }
    ensureUnique()
    parts.tables.remove(id)
    parts.placements[id] = nil
    dropping.removeAll { $0 == id }
    generation += 1
  }

  mutating func add(_ revocation: Revocation) {
    guard !isRevoked(revocation) else { return }
    revoked.insert(revocation, at: revoked.partition { $0 >= revocation })
    generation += 1
  }

  /// Adds or replaces the record of a node.
  mutating func set(_ record: NodeRecord) {
    let known = node(record.node)
    guard known != record else { return }
    let index = nodes.partition { $0.node >= record.node }
    if known == nil { nodes.insert(record, at: index) } else { nodes[index] = record }
    generation += 1
  }

  mutating func apply(_ command: ReplicaRuleCommand) {
    ensureUnique()
    parts.replicaRules[command.subject] = command.count.map { ReplicaRule(command.subject, count: $0) }
    generation += 1
  }

  mutating func add(_ join: JoinRecord) {
    ensureUnique()
    parts.joins.append(join)
  }

  /// Replaces the pin of the same version. Any other pin must be newer than all existing ones.
  mutating func add(_ pin: SnapshotPin) {
    let index = pins.partition { $0.version >= pin.version }
    if index < pins.count, pins[index].version == pin.version { pins[index] = pin } else { pins.insert(pin, at: index) }
    generation += 1
  }

  mutating func release(_ version: Timestamp) {
    pins.removeAll { $0.version == version }
    generation += 1
  }

  mutating func set(_ record: ShardRecord) {
    directory.set(record)
    nextTable = max(nextTable, TableID(UInt32(truncatingIfNeeded: record.id.rawValue) &+ 1))
    generation += 1
  }

  mutating func remove(_ shard: ShardID) {
    directory.remove(shard)
    generation += 1
  }

  mutating func setNextTable(_ id: TableID) { nextTable = id }

  mutating func setFirstTable(_ id: TableID, of generation: Generation) {
    ensureUnique()
    parts.firstTables.append((generation, id))
  }

  /// Returns an upper bound (exclusive) on the ids allocated through the end of `generation`, or so far. Lost nodes may
  /// have allocated more.
  package func nextTable(after generation: Generation) -> TableID {
    parts.firstTables.filter { $0.generation > generation }.map(\.id).min() ?? nextTable
  }

  func hasAllocatedIDs(in generation: Generation) -> Bool { parts.firstTables.contains { $0.generation == generation } }
}

extension Array {
  /// Returns the first index whose element satisfies the predicate. All elements that satisfy it must follow those that
  /// do not.
  @inlinable package func partition(_ predicate: (Element) -> Bool) -> Int {
    var low = 0
    var high = count
    while low < high {
      let middle = (low + high) / 2
      if predicate(self[middle]) { high = middle } else { low = middle + 1 }
    }
    return low
  }
}

/// A revoked token or certificate.
package struct Revocation: Hashable, Comparable, Sendable {
  package enum Kind: UInt8, Sendable, CaseIterable {
    case token = 1
    case certificate = 2

    package var name: String { self == .token ? "token" : "certificate" }
  }

  package var kind: Kind
  package var serial: String

  package init(_ kind: Kind, _ serial: String) {
    self.kind = kind
    self.serial = serial
  }

  package static func < (a: Revocation, b: Revocation) -> Bool {
    a.kind != b.kind
      ? a.kind.rawValue < b.kind.rawValue : a.serial.utf8.lexicographicallyPrecedes(b.serial.utf8)
  }
}
