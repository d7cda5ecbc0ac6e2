import FSSQLTypes
import FSSchema

/// Brings the latest definitions of some tables into the catalog of an older snapshot (Docs/Decisions/0163).
///
/// The result has to be a consistent catalog that describes the rows of the snapshot. So a table keeps its name, its stored table and
/// its partitions, and brings along:
///
/// - the other tables of its partition tree, whose columns and indexes must match,
/// - its parents and children, if they have changed too,
/// - the tables at the other end of its foreign keys, if they are new or have other keys, and
/// - the new or changed types, functions and sequences that it uses.
///
/// An index that the snapshot lacks is marked `isNewerThanSnapshot`.
package struct DefinitionAdoption {
  private let known: StoredCatalog
  private let latest: StoredCatalog
  /// The objects of `latest` whose rows differ from those in `known`.
  private var objects: [CatalogObject] = []

  /// Returns nil if the latest definitions do not fit the snapshot.
  package init?(of tables: [OID], from latest: StoredCatalog, into known: StoredCatalog) {
    self.known = known
    self.latest = latest
    var waiting = tables
    var seen: Set<OID> = []
    var roots: Set<OID> = []
    while let oid = waiting.popLast() {
      guard seen.insert(oid).inserted else { continue }
      guard let object = latest.index[oid] else { return nil }
      // An unchanged type can contain a changed one.
      let types = object.usedTypes + (object.table?.rewrite?.target?.columnTypes ?? [])
      waiting += types.compactMap(\.dependency).filter { latest.index[$0] != nil }
      guard object.row?.bytes() != known.row(of: oid) else { continue }
      guard fits(object) else { return nil }
      objects.append(object)
      waiting += companions(of: object)
      if let table = object.table { waiting += table.parents + table.children }
      guard let table = object.table, case let root = latest.ancestors(of: table).last?.oid ?? oid,
        roots.insert(root).inserted
      else { continue }
      let partitions = latest.descendants(of: root).map(\.oid)
      guard known.index[root] == nil || partitions == known.descendants(of: root).map(\.oid) else { return nil }
      waiting += partitions + [root]
    }
  }

  /// The tables that the snapshot has with another definition.
  package var changedTables: [OID] { changes.map(\.old.oid) }

  /// Whether the older definitions can still read everything that is written with the newer ones.
  package var removesNothing: Bool {
    changes.allSatisfy { old, new in
      old.columns.allSatisfy { column in new.columns.contains { $0.id == column.id } }
        && old.indexes.allSatisfy { index in new.indexes.contains { $0.storage === index.storage } }
    }
  }

  private var changes: [(old: TableDescriptor, new: TableDescriptor)] {
    objects.compactMap { object in
      guard let old = known.index[object.oid]?.table, let new = object.table else { return nil }
      return (old, new)
    }
  }

  /// Returns the snapshot's catalog with the newer definitions.
  package func catalog() -> StoredCatalog {
    var revision = StoredCatalog.Revision(of: known)
    for object in objects { revision.share(object, as: object.oid) }
    let merged = revision.finish(version: known.version, isProvisional: false)
    var newer: Set<OID> = []
    var affected: Set<OID> = []
    for table in objects.compactMap(\.table) {
      let readable = known.index[table.oid]?.table?.indexes.filter { $0.isValid && !$0.isNewerThanSnapshot } ?? []
      for index in table.indexes where !readable.contains(where: { $0.storage === index.storage }) {
        newer.insert(index.oid)
        affected.insert(table.oid)
        // A scan of a partitioned table that uses an index also uses its partitions.
        var inherited = index.inheritedFrom
        for parent in merged.ancestors(of: table) {
          guard let above = parent.indexes.first(where: { $0.oid == inherited }) else { break }
          newer.insert(above.oid)
          affected.insert(parent.oid)
          inherited = above.inheritedFrom
        }
      }
    }
    let marked = affected.sorted().compactMap { oid -> CatalogEntry? in
      guard case .table(var table)? = merged.index[oid]?.entry else { return nil }
      for position in table.indexes.indices where newer.contains(table.indexes[position].oid) {
        table.indexes[position].isNewerThanSnapshot = true
      }
      return .table(table)
    }
    return merged.replacing(marked).layered(on: known.withoutLayers)
  }

  private func fits(_ object: CatalogObject) -> Bool {
    let hasOwnNames = object.names.allSatisfy { name in
      known.index.candidates(for: name).allSatisfy { other in
        other.oid == object.oid
          || !other.names.contains { $0.namespace == name.namespace && Name($0.text) == Name(name.text) }
      }
    }
    guard hasOwnNames, case .table(let new) = object.entry else { return hasOwnNames }
    // A writer has to record its changes of a published table, but publications are not adopted.
    guard known.publishes(new) || !latest.publishes(new) else { return false }
    // A new table is empty at the snapshot, which is wrong if it has taken the place of an implicit table.
    guard case .table(let old)? = known.index[object.oid]?.entry else {
      return new.conversion == nil && !new.hasNamedStorage
    }
    return new.describesRows(of: old)
  }

  /// Returns the objects that have to be adopted together with one, apart from its partition tree.
  private func companions(of object: CatalogObject) -> [OID] {
    let schemas = [object.relations.first?.identity.schema, object.type?.schema, object.routine?.schema]
    let newSchemas = schemas.compactMap(\.self).filter { known.index[$0] == nil && latest.index[$0] != nil }
    let used = (object.dependencies + (object.table?.referencedBy ?? [])).filter { oid in
      guard let other = latest.index[oid], other.publication == nil else { return false }
      guard let old = known.index[oid]?.table, let new = other.table else { return true }
      return old.foreignKeys.json != new.foreignKeys.json || old.referencedBy != new.referencedBy
    }
    return newSchemas + used
  }
}

extension TableDescriptor {
  /// Whether this descriptor differs from an older one only in its columns, indexes, constraints and pending rewrite, and has the same rows.
  ///
  /// A new trigger or policy is not accepted, because its code could name objects that the snapshot lacks.
  fileprivate func describesRows(of old: TableDescriptor) -> Bool {
    // The snapshot can still have nulls in such a column, which a scan of the index would not expect.
    let indexed = Set(old.indexes.flatMap { $0.columns.map(\.id) })
    for column in old.columns where !column.isNotNull && indexed.contains(column.id) {
      if columns.contains(where: { $0.id == column.id && $0.isNotNull }) { return false }
    }
    var expected = old
    expected.columns = columns
    expected.lastColumn = lastColumn
    expected.primaryKey = primaryKey
    expected.indexes = indexes
    expected.checks = checks
    expected.foreignKeys = foreignKeys
    expected.referencedBy = referencedBy
    expected.revision = revision
    expected.hints = hints
    expected.comment = comment
    expected.rewrite = rewrite
    return expected.json == json
  }
}
