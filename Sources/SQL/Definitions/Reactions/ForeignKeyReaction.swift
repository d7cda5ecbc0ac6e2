import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// Keeps the referenced end of each foreign key in step with the referencing end, and checks the keys whose columns have changed.
struct ForeignKeyReaction: CatalogReaction {
  let editor: SchemaEditor
  private var catalog: CatalogSnapshot { editor.names.catalog }

  /// A foreign key that has to be checked again, with the table that has it.
  private struct Recheck {
    let key: OID
    let table: OID
    /// A change of type also concerns the transactions that only lock rows.
    let lock: SchemaLock
    let readsRows: Bool
  }

  func react(to change: CatalogChange) throws {
    let created = Set(change.tables.filter { $0.old == nil }.map { $0.oid })
    for table in change.tables { try updateReferencedTables(of: table, created: created) }
    var validated: Set<OID> = []
    for recheck in rechecks(after: change) { try run(recheck, validated: &validated) }
  }

  // MARK: - Referenced tables

  /// Updates `referencedBy` in the tables to which a table refers, or has referred. The writers of a table that is referred to by a new
  /// key read the catalog again, unless the change has `created` that table.
  private func updateReferencedTables(of table: CatalogChange.Versions<TableDescriptor>, created: Set<OID>) throws {
    let oldKeys = table.old?.foreignKeys ?? []
    let newKeys = table.new?.foreignKeys ?? []
    for parent in Set((oldKeys + newKeys).map { $0.parent }).sorted() {
      let keys = newKeys.filter { $0.parent == parent }
      let refers = keys.contains { $0.inheritedFrom == nil }
      let referred = oldKeys.contains { $0.parent == parent && $0.inheritedFrom == nil }
      let hasNewKey = keys.contains { key in
        !oldKeys.contains { $0.oid == key.oid && $0.inheritedFrom == key.inheritedFrom }
      }
      guard hasNewKey || refers != referred, let known = catalog.table(parent) else { continue }
      let parentEditor = editor.locking(keys.isEmpty ? .exclusive : .againstWriters)
      guard !created.contains(parent) || known.referencedBy.contains(table.oid) != refers else { continue }
      try parentEditor.updateTable(parent) { referenced in
        if !refers { referenced.referencedBy.removeAll { $0 == table.oid } }
        if refers, !referenced.referencedBy.contains(table.oid) { referenced.referencedBy.append(table.oid) }
        if hasNewKey { referenced.revision &+= 1 }
      }
      if hasNewKey, known.isPartitioned { try parentEditor.hierarchy.invalidateWriters(below: parent) }
      try editor.refreshNames()
    }
  }

  // MARK: - Changed columns

  /// Returns the keys from and to the columns that have a new type or new values. A key to a table also refers to its partitions.
  private func rechecks(after change: CatalogChange) -> [Recheck] {
    // Never iterated.
    var recomputed: [OID: [UInt16]] = [:]
    for rewrite in change.storage.rewrites { recomputed[rewrite.new.oid, default: []] += rewrite.recomputedColumns }
    var found: [Recheck] = []
    for table in change.tables {
      guard let old = table.old, let new = table.new,
        !new.foreignKeys.isEmpty || !new.referencedBy.isEmpty || new.partitionOf != nil
      else { continue }
      let retyped = new.columnsWithAnotherType(than: old)
      let changed = retyped + old.columns.map { $0.id }.filter { recomputed[new.oid]?.contains($0) == true }
      guard !changed.isEmpty else { continue }
      let lock: SchemaLock = retyped.isEmpty ? .againstWriters : .exclusive
      let isRewritten = recomputed[new.oid] != nil
      for key in new.foreignKeys where key.columns.contains(where: changed.contains) {
        // The partitions of a partitioned table check their own copies.
        found.append(Recheck(key: key.oid, table: new.oid, lock: lock, readsRows: isRewritten && !new.isPartitioned))
      }
      let names: [String] = new.columns.filter { changed.contains($0.id) }.map { $0.name }
      for referenced in [new] + catalog.stored.ancestors(of: new) {
        for (child, key) in catalog.references(to: referenced)
        where key.parentColumns.contains(where: { names.contains(referenced.column($0).name) }) {
          found.append(Recheck(key: key.oid, table: child.oid, lock: lock, readsRows: isRewritten))
        }
      }
    }
    return found
  }

  /// Throws 42804, 0A000 or 23503.
  private func run(_ recheck: Recheck, validated: inout Set<OID>) throws {
    guard !validated.contains(recheck.key) else { return }
    let locker = editor.locking(recheck.lock)
    let table = try locker.lockTable(recheck.table)
    try locker.hierarchy.lockPartitions(below: table.oid)
    guard let key = table.foreignKeys.first(where: { $0.oid == recheck.key }) else { return }
    try key.checkTypes(from: table, to: locker.lockTable(key.parent))
    guard recheck.readsRows, key.isValidated else { return }
    try ConstraintEditor(locker).validate(key, of: table.oid)
    validated.insert(key.oid)
  }
}

extension TableDescriptor {
  /// Returns the ids of the columns whose type, modifier or collation differs from that in an earlier version.
  fileprivate func columnsWithAnotherType(than old: TableDescriptor) -> [UInt16] {
    // Columns keep their order, and new ones come last.
    let ids = Set(columns.map { $0.id })
    return zip(old.columns.filter { ids.contains($0.id) }, columns).compactMap { before, after in
      let isSame =
        before.type.oid == after.type.oid && before.modifier == after.modifier && before.collation == after.collation
      return isSame ? nil : after.id
    }
  }
}
