import FSSQLTypes
import FSTables

/// The objects of a catalog, by OID, by name and by group. Copies share their structure, so that changing one object takes
/// O(log n) while older versions are in use.
///
/// Invariant: the other maps have exactly the `parts`, `names` and `groups` of the values of `objects`.
struct CatalogIndex: Sendable {
  /// The members of a group are adjacent in this order.
  private struct Membership: Comparable {
    let group: UInt64
    let member: OID

    static func < (a: Self, b: Self) -> Bool { a.group == b.group ? a.member < b.member : a.group < b.group }
  }

  private var objects = SortedMap<OID, CatalogObject>()
  /// The table of each index and constraint.
  private var tablesByPart = SortedMap<OID, OID>()
  /// Integers are much cheaper to compare than names. Each list is sorted by OID.
  private var byNameHash = SortedMap<UInt64, [CatalogObject]>()
  private var memberships = SortedMap<Membership, OID>()
  /// One for each partitioned table.
  private(set) var partitionMaps = SortedMap<OID, PartitionMapCell>()

  subscript(oid: OID) -> CatalogObject? { objects[oid] }

  /// Sorted by OID.
  var all: [CatalogObject] { objects.values }

  func table(withPart oid: OID) -> CatalogObject? { tablesByPart[oid].flatMap { objects[$0] } }

  /// Returns the objects that may have this name.
  func candidates(for name: ObjectName) -> [CatalogObject] { byNameHash[name.hash] ?? [] }

  /// Sorted by OID.
  func members(of group: ObjectGroup) -> [CatalogObject] {
    let oids = memberships.values(from: Membership(group: group.id, member: 0), while: { $0.group == group.id })
    return oids.map { oid in
      guard let object = objects[oid] else { preconditionFailure("the members of a group exist") }
      return object
    }
  }

  func hasMembers(_ group: ObjectGroup, atLeast count: Int = 1) -> Bool {
    let first = Membership(group: group.id, member: 0)
    return memberships.values(from: first, limit: count, while: { $0.group == group.id }).count == count
  }

  /// Adds, replaces or removes an object.
  mutating func set(_ new: CatalogObject?, for oid: OID) {
    let old = objects[oid]
    objects[oid] = new
    resetPartitionMaps(of: oid, from: old?.table, to: new?.table)
    for name in old?.names ?? [] {
      let others = candidates(for: name).filter { $0.oid != oid }
      byNameHash[name.hash] = others.isEmpty ? nil : others
    }
    if let new {
      for name in new.names { byNameHash[name.hash] = (candidates(for: name) + [new]).sorted { $0.oid < $1.oid } }
    }
    // After the loss of a primary's last writes, another table can have been given the OID of a part.
    let parts = Self.difference(from: old?.parts ?? [], to: new?.parts ?? [])
    for part in parts.removed where tablesByPart[part] == oid { tablesByPart[part] = nil }
    for part in parts.added { tablesByPart[part] = oid }
    let groups = Self.difference(from: old?.groups ?? [], to: new?.groups ?? [])
    for group in groups.removed { memberships[Membership(group: group.id, member: oid)] = nil }
    for group in groups.added { memberships[Membership(group: group.id, member: oid)] = oid }
  }

  private mutating func resetPartitionMaps(of oid: OID, from old: TableDescriptor?, to new: TableDescriptor?) {
    if old?.isPartitioned == true { partitionMaps[oid] = nil }
    if new?.isPartitioned == true { partitionMaps[oid] = PartitionMapCell() }
    guard old?.partitionOf != new?.partitionOf else { return }
    for case let link? in [old?.partitionOf, new?.partitionOf] where partitionMaps[link.parent] != nil {
      partitionMaps[link.parent] = PartitionMapCell()
    }
  }

  private static func difference<Key: Hashable>(from old: [Key], to new: [Key]) -> (removed: [Key], added: [Key]) {
    let oldSet = Set(old)
    let newSet = Set(new)
    return (old.filter { !newSet.contains($0) }, new.filter { !oldSet.contains($0) })
  }
}
