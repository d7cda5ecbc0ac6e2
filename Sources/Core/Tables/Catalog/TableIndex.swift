import FSEncoding
import FSSchema

/// Tables by id and by name. A copy takes constant time, and a lookup or a change takes O(log n).
///
/// A table can be *hidden*, so that only its id resolves. Of several tables with one name, the one that was revealed last
/// is found.
package struct TableIndex: Sendable {
  /// `Catalog` searches it directly, because a call on an index that is stored in a class copies the whole index.
  private(set) var byID = SortedMap<TableID, Table>()
  /// Nil while the index has only the table with which it was created. There can be thousands of shards of one table.
  private var names: NameIndex?
  /// The tables that `hide` was called for.
  private var hidden = SortedMap<NameKey, TableID>()

  /// Creates an index in which only the parents of colocation groups are hidden.
  package init(_ tables: [Table]) {
    if tables.count == 1, !tables[0].description.isParent {
      byID[tables[0].id] = tables[0]
      return
    }
    for table in tables { insert(table) }
  }

  package var isEmpty: Bool { byID.isEmpty }
  /// The table with the lowest id. In a user shard, that is the table with which the shard was created.
  package var first: Table? { byID.first }
  var last: Table? { byID.last }

  @inline(__always) package subscript(id: TableID) -> Table? { byID[id] }

  @inline(__always) package func table(named name: UnsafeRawBufferPointer) -> Table? {
    if case .some = names { return names?.table(named: name) }
    guard let only = byID.first, only.isNamed(name) else { return nil }
    return only
  }

  /// Returns up to `limit` tables whose ids are at least `start`, sorted by id. It includes hidden ones.
  package func tables(from start: TableID, limit: Int = .max) -> [Table] { byID.values(from: start, limit: limit) }

  /// The user tables that are not hidden, sorted by name. It takes O(n).
  package var userTables: [Table] { (names?.sorted.values ?? byID.values).filter { !$0.id.isSystem } }

  /// Returns those of `userTables` from the name `start` on, for as long as their names satisfy `isWanted`.
  package func userTables(from start: String, while isWanted: (String) -> Bool) -> [Table] {
    let sorted = (names ?? NameIndex(byID.first)).sorted
    return sorted.values(from: NameKey(name: start, id: TableID(0))) { isWanted($0.name) }.filter { !$0.id.isSystem }
  }

  /// Returns the hidden tables with this name, other than the parents of live groups.
  package func hiddenTables(named name: String) -> [TableID] {
    hidden.values(from: NameKey(name: name, id: TableID(0))) { Name($0.name) == Name(name) }
  }

  // MARK: Changes

  /// Adds a table whose id is not in the index.
  mutating func insert(_ table: Table) {
    indexNames()
    byID[table.id] = table
    reveal(table.id)
  }

  mutating func remove(_ id: TableID) {
    guard let table = byID[id] else { return }
    names?.remove(table)
    hidden[NameKey(name: table.name, id: id)] = nil
    byID[id] = nil
  }

  mutating func hide(_ id: TableID) {
    indexNames()
    guard let table = byID[id] else { return }
    names?.remove(table)
    hidden[NameKey(name: table.name, id: id)] = id
  }

  /// Makes the name of a hidden table resolve, unless the table is the parent of a colocation group.
  mutating func reveal(_ id: TableID) {
    guard let table = byID[id], !table.description.isParent else { return }
    hidden[NameKey(name: table.name, id: id)] = nil
    names?.insert(table)
  }

  private mutating func indexNames() { if case .none = names { names = NameIndex(byID.first) } }
}

/// Orders tables by the bytes of their names.
private struct NameKey: Comparable, Sendable {
  let name: String
  let id: TableID

  static func == (a: Self, b: Self) -> Bool { a.id == b.id && Name(a.name) == Name(b.name) }

  static func < (a: Self, b: Self) -> Bool {
    let order = withText(a.name) { first in withText(b.name) { first.order($0) } }
    return order == 0 ? a.id < b.id : order < 0
  }
}

/// The tables that are not hidden. A lookup searches the hashes of their names, so it touches only the table that it finds.
private struct NameIndex: Sendable {
  private(set) var sorted = SortedMap<NameKey, Table>()
  private var byHash = SortedMap<UInt64, Table>()
  /// The tables that a later one with the same hash has displaced from `byHash`, oldest first. Nearly always empty.
  private var displaced: [Table] = []

  init(_ table: Table?) { if let table { insert(table) } }

  @inline(__always) func table(named name: UnsafeRawBufferPointer) -> Table? {
    guard let table = byHash[stableHash(name, seed: 0)] else { return nil }
    return table.isNamed(name) ? table : displaced.last { $0.isNamed(name) }
  }

  mutating func insert(_ table: Table) {
    sorted[NameKey(name: table.name, id: table.id)] = table
    let hash = Self.hash(table)
    if let other = byHash[hash] { displaced.append(other) }
    byHash[hash] = table
  }

  mutating func remove(_ table: Table) {
    sorted[NameKey(name: table.name, id: table.id)] = nil
    let hash = Self.hash(table)
    guard byHash[hash]?.id == table.id else { return displaced.removeAll { $0.id == table.id } }
    if let index = displaced.lastIndex(where: { Self.hash($0) == hash }) {
      byHash[hash] = displaced.remove(at: index)
    } else {
      byHash[hash] = nil
    }
  }

  private static func hash(_ table: Table) -> UInt64 { withText(table.name) { stableHash($0, seed: 0) } }
}
