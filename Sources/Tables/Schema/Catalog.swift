import Primitives
import Store

/// Tables, in memory, ready for use: of the system's shard all of the cluster, as the system tables say; of another one its own. A
/// value; `ShardMachine` keeps it up to date as it applies commands, others copy it.
package struct Catalog: Sendable {
  /// One object, so that a copy costs no more than a reference. Changed by its only owner.
  private final class Parts: @unchecked Sendable {
    var byID: [Table]
    var byName: [Table]
    /// The same as `byName`, sorted by the hash of their names. Empty in the catalog of a table's shard, of which there are thousands.
    var byHash: [HashedTable]
    var homes: [TableHome] = []
    var leaving: [TableID] = []
    var revoked: [Revocation] = []
    var nodes: [NodeRecord] = []
    var pins: [SnapshotPin] = []
    var joins: [JoinRecord] = []
    var directory = ShardDirectory()
    var nextTable = TableID.firstOfUsers
    /// Of each generation but the first that has given out ids, in any order.
    var firstTables: [(generation: Generation, id: TableID)] = []
    var generation: UInt64 = 0

    init(_ tables: [Table]) {
      byID = tables
      // One table's list is the other one too.
      byName = tables.count < 2 ? tables : tables.sorted { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }
      byHash =
        tables.count < 2
        ? [] : tables.map { HashedTable(hash: Catalog.hash($0), table: $0) }.sorted { $0.hash < $1.hash }
    }

    init(_ other: Parts) {
      (byID, byName, byHash) = (other.byID, other.byName, other.byHash)
      (homes, leaving, revoked) = (other.homes, other.leaving, other.revoked)
      (directory, joins, firstTables) = (other.directory, other.joins, other.firstTables)
      (nodes, pins, nextTable, generation) = (other.nodes, other.pins, other.nextTable, other.generation)
    }
  }

  private struct HashedTable {
    let hash: UInt64
    let table: Table
  }

  private var parts: Parts
  /// The system tables are here, and rows in them.
  let isOfSystem: Bool

  private mutating func own() { if !isKnownUniquelyReferenced(&parts) { parts = Parts(parts) } }

  /// Sorted by id.
  private var byID: [Table] {
    get { parts.byID }
    _modify { own(); yield &parts.byID }
  }
  /// The same, sorted by name, without those that are being dropped.
  private var byName: [Table] {
    get { parts.byName }
    _modify { own(); yield &parts.byName }
  }
  /// Of users' tables, sorted.
  package private(set) var homes: [TableHome] {
    get { parts.homes }
    _modify { own(); yield &parts.homes }
  }
  /// Tables that are being dropped, sorted.
  package private(set) var leaving: [TableID] {
    get { parts.leaving }
    _modify { own(); yield &parts.leaving }
  }
  /// Sorted.
  package private(set) var revoked: [Revocation] {
    get { parts.revoked }
    _modify { own(); yield &parts.revoked }
  }
  /// Sorted by node; those of removed nodes included.
  package private(set) var nodes: [NodeRecord] {
    get { parts.nodes }
    _modify { own(); yield &parts.nodes }
  }
  /// Moments that are kept for somebody, oldest first.
  package private(set) var pins: [SnapshotPin] {
    get { parts.pins }
    _modify { own(); yield &parts.pins }
  }
  /// Changes of jobs leave the generation alone.
  var directory: ShardDirectory {
    _read { yield parts.directory }
    _modify { own(); yield &parts.directory }
  }
  /// The id that the next table or shard will get.
  package private(set) var nextTable: TableID {
    get { parts.nextTable }
    set { own(); parts.nextTable = newValue }
  }
  /// Rises with every change, so that what was derived from a catalog can be compared with it.
  package private(set) var generation: UInt64 {
    get { parts.generation }
    set { own(); parts.generation = newValue }
  }

  /// Only the system tables.
  package init() {
    parts = Parts(SystemTables.all)
    isOfSystem = true
  }

  /// Of a shard with the rows of one table; of none when it was closed.
  package init(only table: Table?) {
    parts = Parts(table.map { [$0] } ?? [])
    isOfSystem = false
  }

  package func table(_ id: TableID) -> Table? {
    let index = position(id)
    return index < byID.count && byID[index].id == id ? byID[index] : nil
  }

  package func table(named name: UnsafeRawBufferPointer) -> Table? {
    guard !parts.byHash.isEmpty else { return parts.byName.first { $0.isNamed(name) } }
    let hash = stableHash(name, seed: 0)
    var index = position(hash)
    while index < parts.byHash.count, parts.byHash[index].hash == hash {
      let table = parts.byHash[index].table
      if table.isNamed(name) { return table }
      index += 1
    }
    return nil
  }

  /// Of the first table with this hash, or a higher one.
  private func position(_ hash: UInt64) -> Int {
    // Hashes lie evenly, so it is near its share of the list; of thousands of tables a search from the middle would miss the caches often.
    let count = parts.byHash.count
    let guess = Int(hash.multipliedFullWidth(by: UInt64(count)).high)
    var (low, high, step) = (guess, guess, 8)
    while low > 0, parts.byHash[low - 1].hash >= hash { (high, low, step) = (low - 1, max(0, low - step), 2 * step) }
    while high < count, parts.byHash[high].hash < hash {
      (low, high, step) = (high + 1, min(count, high + step), 2 * step)
    }
    while low < high {
      let middle = (low + high) / 2
      if parts.byHash[middle].hash >= hash { high = middle } else { low = middle + 1 }
    }
    return low
  }

  package func table(named name: String) -> Table? { withText(name) { table(named: $0) } }

  /// The table of that name, or the refusal that says there is none.
  package func find(_ name: UnsafeRawBufferPointer) throws(Refusal) -> Table {
    if let table = table(named: name) { return table }
    let text = String(decoding: name, as: UTF8.self)
    throw Refusal(
      .tableNotFound, "There is no table \(text): create it with POST /v1/tables, or correct the name.", table: text)
  }

  /// The tables of users, by name.
  package var userTables: [Table] { byName.filter { !$0.id.isSystem } }
  /// All tables, by id.
  package var allTables: [Table] { byID }
  package var hasNoTables: Bool { byID.isEmpty }

  @inline(__always) mutating func prefetchParts() { prefetch(object: parts, bytes: 192) }

  /// Where a user's table is, also while it is being dropped.
  package func home(_ id: TableID) -> TableHome? {
    let index = homes.partition { $0.table >= id }
    return index < homes.count && homes[index].table == id ? homes[index] : nil
  }

  /// A table that is being dropped still has this name.
  package func isNameLeaving(_ name: [UInt8]) -> Bool { leaving.contains { table($0)?.nameBytes == name } }

  /// `{"tables":[…]}`, by name; system tables are not listed.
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

  /// What is recorded of a node.
  package func node(_ node: NodeID) -> NodeRecord? {
    let index = nodes.partition { $0.node >= node }
    return index < nodes.count && nodes[index].node == node ? nodes[index] : nil
  }

  /// Who has used the token of this serial.
  package func join(_ token: String) -> JoinRecord? { parts.joins.first { $0.token == token } }

  /// Who keeps a moment, and for how long.
  package func pin(_ version: Timestamp) -> SnapshotPin? { pins.first { $0.version == version } }

  // MARK: Changes

  mutating func add(_ table: Table, _ home: TableHome) {
    precondition(isOfSystem, "only the system's catalog gets further tables")
    byID.insert(table, at: position(table.id))
    byName.insert(table, at: withText(table.name) { position($0) })
    let hash = Self.hash(table)
    parts.byHash.insert(HashedTable(hash: hash, table: table), at: position(hash))
    var home = home
    // Mostly those of the table before: one list for all.
    if let last = homes.last, last.founders == home.founders { home.founders = last.founders }
    homes.insert(home, at: homes.partition { $0.table >= home.table })
    nextTable = max(nextTable, TableID(table.id.rawValue + 1))
    if home.isLeaving { leave(table.id) }
    generation += 1
  }

  private static func hash(_ table: Table) -> UInt64 { withText(table.name) { stableHash($0, seed: 0) } }

  private mutating func forgetName(of id: TableID) {
    own()
    parts.byHash.removeAll { $0.table.id == id }
  }

  /// It is being dropped.
  mutating func leave(_ id: TableID) {
    forgetName(of: id)
    byName.removeAll { $0.id == id }
    homes[homes.partition { $0.table >= id }].isLeaving = true
    leaving.insert(id, at: leaving.partition { $0 >= id })
    generation += 1
  }

  /// It is gone.
  mutating func remove(_ id: TableID) {
    forgetName(of: id)
    byID.removeAll { $0.id == id }
    byName.removeAll { $0.id == id }
    homes.removeAll { $0.table == id }
    leaving.removeAll { $0 == id }
    generation += 1
  }

  mutating func add(_ revocation: Revocation) {
    guard !isRevoked(revocation) else { return }
    revoked.insert(revocation, at: revoked.partition { $0 >= revocation })
    generation += 1
  }

  /// In the place of what was recorded of the node.
  mutating func set(_ record: NodeRecord) {
    let known = node(record.node)
    guard known != record else { return }
    let index = nodes.partition { $0.node >= record.node }
    if known == nil { nodes.insert(record, at: index) } else { nodes[index] = record }
    generation += 1
  }

  mutating func add(_ join: JoinRecord) {
    own()
    parts.joins.append(join)
  }

  /// Replaces the pin of the same version. Any other pin must be newer than all existing ones.
  mutating func add(_ pin: SnapshotPin) {
    if let index = pins.firstIndex(where: { $0.version == pin.version }) { pins[index] = pin } else { pins.append(pin) }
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
    own()
    parts.firstTables.append((generation, id))
  }

  /// The ids that were given out until the end of this generation, or until now, are below this one. Lost nodes may have given out more.
  package func nextTable(after generation: Generation) -> TableID {
    parts.firstTables.filter { $0.generation > generation }.map(\.id).min() ?? nextTable
  }

  func hasGivenIDs(in generation: Generation) -> Bool { parts.firstTables.contains { $0.generation == generation } }

  private func position(_ id: TableID) -> Int { byID.partition { $0.id >= id } }

  private func position(_ name: UnsafeRawBufferPointer) -> Int {
    byName.partition { withText($0.name) { $0.order(name) } >= 0 }
  }
}

extension Array {
  /// The first index whose element is `behind`; elements that are stand behind those that are not.
  func partition(_ behind: (Element) -> Bool) -> Int {
    var low = 0
    var high = count
    while low < high {
      let middle = (low + high) / 2
      if behind(self[middle]) { high = middle } else { low = middle + 1 }
    }
    return low
  }
}

/// A token or certificate that counts no more.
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
