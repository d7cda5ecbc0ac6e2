import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

/// The constraints to which a name in SET CONSTRAINTS applies: all with that name in the first schema that has any.
struct NamedConstraints {
  private let name: String
  private let catalog: StoredCatalog
  private let tables: [TableDescriptor]
  /// Includes the constraints of domains.
  private let count: Int

  /// Throws 3F000 or 42704.
  init(_ written: Syntax.Name, _ resolver: NameResolver) throws {
    if let error = resolver.missingSchema(of: written) { throw error }
    let visible = resolver.catalog
    name = written.name
    catalog = visible.stored
    let schemas = written.schema.map { [visible.schema(named: $0)].compactMap(\.self) } ?? resolver.searchedSchemas
    for schema in schemas {
      let tables = visible.tables(withConstraintNamed: written.name).filter { $0.schema == schema.oid }
      let count = tables.count + visible.types(withConstraintNamed: written.name).count { $0.schema == schema.oid }
      guard count > 0 else { continue }
      self.tables = tables
      self.count = count
      return
    }
    throw SQLError(.undefinedObject, "constraint \"\(written.name)\" does not exist")
  }

  var areAllDeferrable: Bool { tables.flatMap(deferrable(of:)).count >= count }

  /// The OIDs of the deferrable foreign keys, constraint triggers and indexes, with their copies in partitions.
  var deferrable: [OID] { tables.flatMap { deferrable(of: $0) + indexCopies(of: $0) + otherCopies(of: $0) } }

  private func deferrable(of table: TableDescriptor) -> [OID] {
    let keys: [OID] = table.foreignKeys.filter { $0.name === name && $0.options.isDeferrable }.map { $0.oid }
    let constraints: [TriggerDescriptor.Constraint] = table.triggers.compactMap { $0.constraint }
    let triggers: [OID] = constraints.filter { $0.name === name && $0.isDeferrable }.map { $0.oid }
    return keys + triggers + deferrableIndexes(of: table)
  }

  private func deferrableIndexes(of table: TableDescriptor) -> [OID] {
    table.indexes.filter { $0.name === name && $0.isDeferrable }.map { $0.oid }
  }

  private func indexCopies(of table: TableDescriptor) -> [OID] {
    deferrableIndexes(of: table).flatMap { index in
      catalog.leaves(of: table).compactMap { catalog.index(of: $0, inheriting: index)?.oid }
    }
  }

  /// Returns the foreign keys and the constraint triggers that partitions have inherited.
  private func otherCopies(of table: TableDescriptor) -> [OID] {
    guard table.isPartitioned else { return [] }
    var family: Set<OID?> = []
    for key in table.foreignKeys where key.name === name { family.insert(key.oid) }
    for trigger in table.triggers where trigger.constraint?.name === name { family.insert(trigger.oid) }
    var found: [OID] = []
    for partition in catalog.descendants(of: table.oid) {
      for key in partition.foreignKeys where family.contains(key.inheritedFrom) {
        family.insert(key.oid)
        found.append(key.oid)
      }
      for trigger in partition.triggers where family.contains(trigger.inheritedFrom) {
        family.insert(trigger.oid)
        if let constraint = trigger.constraint { found.append(constraint.oid) }
      }
    }
    return found
  }
}
