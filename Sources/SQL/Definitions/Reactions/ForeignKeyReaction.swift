import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// Keeps the referenced end of each foreign key in step with the referencing end, and checks the keys whose columns have changed.
struct ForeignKeyReaction: CatalogReaction {
  let editor: SchemaEditor
  private var catalog: CatalogSnapshot { editor.names.catalog }

  /// What a change means for one referenced table.
  private struct ReferenceUpdate {
    /// The tables that now have a foreign key of their own to it, and those that have none.
    var referring: [OID] = []
    var notReferring: Set<OID> = []
    /// A partition's new copy of a key counts too.
    var hasNewKey = false
    var lock = SchemaLock.againstWriters
  }

  /// A foreign key that has to be checked again, with the table that has it.
  private struct Recheck: Hashable {
    let key: OID
    let table: OID
    /// A change of type also concerns the transactions that only lock rows.
    let changesType: Bool
    let readsRows: Bool
  }

  func react(to change: CatalogChange) throws {
    // An exchange keeps every foreign key and the values of its columns, as `AlterationDesigner` has proved.
    guard !editor.isOnlineRewrite else { return }
    for (parent, update) in referenceUpdates(after: change) { try apply(update, to: parent) }
    var validated: Set<OID> = []
    for recheck in rechecks(after: change) { try run(recheck, after: change, validated: &validated) }
  }

  // MARK: - Referenced tables

  /// Returns one update for each table that has gained or lost a key to it, sorted by OID. A table that the change has created has no
  /// writers, so it needs one only if its `referencedBy` is wrong.
  private func referenceUpdates(after change: CatalogChange) -> [(key: OID, value: ReferenceUpdate)] {
    let created = Set(change.tables.filter { $0.old == nil }.map { $0.oid })
    var updates: [OID: ReferenceUpdate] = [:]
    for table in change.tables {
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
        guard !created.contains(parent) || known.referencedBy.contains(table.oid) != refers else { continue }
        var update = updates.removeValue(forKey: parent) ?? ReferenceUpdate()
        if refers { update.referring.append(table.oid) } else { update.notReferring.insert(table.oid) }
        if hasNewKey { update.hasNewKey = true }
        if keys.isEmpty { update.lock = .exclusive }
        updates[parent] = update
      }
    }
    return updates.sorted { $0.key < $1.key }
  }

  /// Updates a table's `referencedBy`. After a new key, its writers and those of its partitions read the catalog again.
  private func apply(_ update: ReferenceUpdate, to parent: OID) throws {
    let parentEditor = editor.locking(update.lock)
    try parentEditor.updateTable(parent) { referenced in
      let listed = Set(referenced.referencedBy)
      referenced.referencedBy.removeAll(where: update.notReferring.contains)
      referenced.referencedBy += update.referring.filter { !listed.contains($0) }
      if update.hasNewKey { referenced.revision &+= 1 }
    }
    if update.hasNewKey, catalog.table(parent)?.isPartitioned == true {
      try parentEditor.hierarchy.invalidateWriters(below: parent)
    }
    try editor.refreshNames()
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
      let changesType = !retyped.isEmpty
      let isRewritten = recomputed[new.oid] != nil
      for key in new.foreignKeys where key.columns.contains(where: changed.contains) {
        // The partitions of a partitioned table check their own copies.
        found.append(
          Recheck(key: key.oid, table: new.oid, changesType: changesType, readsRows: isRewritten && !new.isPartitioned))
      }
      let names: [String] = new.columns.filter { changed.contains($0.id) }.map { $0.name }
      for referenced in [new] + catalog.stored.ancestors(of: new) {
        for (child, key) in catalog.references(to: referenced)
        where key.parentColumns.contains(where: { names.contains(exactly: referenced.column($0).name) }) {
          found.append(Recheck(key: key.oid, table: child.oid, changesType: changesType, readsRows: isRewritten))
        }
      }
    }
    // Each partition of a referenced table yields the same keys.
    var seen: Set<Recheck> = []
    return found.filter { seen.insert($0).inserted }
  }

  /// Throws 42804, 0A000, 55000 or 23503.
  private func run(_ recheck: Recheck, after change: CatalogChange, validated: inout Set<OID>) throws {
    guard !validated.contains(recheck.key) else { return }
    let locker = editor.locking(recheck.changesType ? .exclusive : .againstWriters)
    let table = try locker.lockTable(recheck.table)
    try locker.hierarchy.lockPartitions(below: table.oid)
    guard let key = table.foreignKeys.first(where: { $0.oid == recheck.key }) else { return }
    let parent = try locker.lockTable(key.parent)
    if recheck.changesType { try ConstraintEditor(locker).checkTypes(of: key, from: table, to: parent) }
    guard key.isValidated, try recheck.readsRows || losesMatches(key, from: table, to: parent, in: change) else {
      return
    }
    try ConstraintEditor(locker).validate(key, of: table.oid)
    validated.insert(key.oid)
  }

  /// Whether new types can separate two rows although their values have stayed the same.
  private func losesMatches(
    _ key: ForeignKeyDescriptor, from child: TableDescriptor, to parent: TableDescriptor, in change: CatalogChange
  ) throws -> Bool {
    func old(_ table: TableDescriptor) -> TableDescriptor { change.tables.first { $0.oid == table.oid }?.old ?? table }
    guard let oldKey = old(child).foreignKeys.first(where: { $0.oid == key.oid }),
      let earlier = try? KeyComparison(oldKey, from: old(child), to: old(parent))
    else { return false }
    return try !KeyComparison(key, from: child, to: parent).keepsMatches(of: earlier)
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
