import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSSchema
import FSTables

/// Fits the selected objects of a backup into a live catalog. It computes their definitions, and writes nothing.
///
/// 1. Each object gets new OIDs.
/// 2. A reference to an object outside the selection is bound to its live counterpart. Without one, a type or a sequence is
///    restored too, and a view is left out.
/// 3. The objects get their schemas, free names, owners that exist, and their new storage.
/// 4. Foreign keys to tables outside the selection are attached to the live tables, as NOT VALID.
final class RestoredDefinitions {
  /// What the objects are restored into.
  struct Destination {
    var name: RestoreCall.Object
    /// Empty for a new database.
    var catalog: CatalogSnapshot
    var roles: RestoredRoles
    /// False at cluster version 3.
    var canPauseExpiry: Bool
    /// The new names of the stored tables. Never iterated.
    var storage: [Name: String]
    /// Returns the first of the OIDs that replace a range.
    var allocate: (Range<OID>) throws -> OID
  }

  private(set) var entries: [CatalogEntry] = []
  /// A sequence that was never used has no value.
  private(set) var counters: [(id: OID, value: [UInt8]?)] = []
  /// The objects that belong to the user who restores, each with its missing owner.
  private(set) var formerOwners: [(oid: OID, owner: String)] = []
  /// The result is valid while these rows of the catalog are locked.
  private(set) var sharedLocks: [CatalogKey] = []
  private(set) var exclusiveLocks: [CatalogKey] = []
  private(set) var warnings: [String] = []
  /// The new OIDs of what is created, by their OIDs in the backup. Never iterated.
  private(set) var created: [OID: OID] = [:]

  private let backup: BackedUpCatalog
  private let destination: Destination
  private var live: CatalogSnapshot { destination.catalog }
  /// The live OIDs of the counterparts. Never iterated.
  private var bound: [OID: OID] = [:]
  /// Nil for a database, whose schemas keep their OIDs.
  private var targetSchema: OID?
  /// Never iterated.
  private var claimedNames: Set<CatalogKey> = []

  /// Throws 42P07 if a name is taken, and 3F000 or 42704 if something is missing that a table needs.
  init(_ backup: BackedUpCatalog, into destination: Destination) throws {
    self.backup = backup
    self.destination = destination
    try placeSchemas()
    // A database has an extension at most once, so one that is installed takes the place of the backup's.
    let selected = backup.selected.filter { installedExtension(of: $0) == nil && !omitsExtension($0) }
    for object in selected { try allocateOIDs(of: object) }
    var objects: [any RestorableObject] = []
    for object in selected { objects.append((object as? TableDescriptor).map(detached) ?? object) }
    let dependencies = try resolveDependencies(of: objects)
    let unselected = Set(dependencies.map { $0.oid })
    let complete = try omittingIncomplete(objects + dependencies)
    let lacksOwner = complete.contains { !destination.roles.exists($0.owner) }
    for object in complete {
      try add(stoppingExpiry(of: object, lacksOwner: lacksOwner), isSelected: !unselected.contains(object.oid))
    }
    warnOfReplacedRoutines()
    for (child, parent) in backup.cutInheritance {
      warnings.append(
        "\(backup.describe(child)) inherited from \(backup.describe(parent)), and only one of them was restored")
    }
    for (partition, parent) in backup.detachedPartitions {
      warnings.append(
        "\(backup.describe(partition)) was a partition of \(backup.describe(parent)), and was restored as a table of its own; "
          + "the parent does not have its rows until you run ALTER TABLE … ATTACH PARTITION")
    }
    if destination.name.schema == nil {
      warnings += backup.publications.map { "publication \($0) was not restored" }
    }
  }

  /// A restore is often made in order to get back rows that have expired since, so it deletes none.
  ///
  /// A superuser takes the place of a missing owner. Expiry would run that role's code with the superuser's rights, before anybody
  /// has reviewed it. Triggers and foreign keys can lead there from any table. So all tables then lose their expiry columns.
  private func stoppingExpiry(of object: any RestorableObject, lacksOwner: Bool) -> any RestorableObject {
    guard var table = object as? TableDescriptor, table.expiryColumn != nil else { return object }
    let start = "the rows of \(isCopy ? "the copy of " : "")\(backup.describe(object)) do not expire until you"
    if destination.canPauseExpiry, !lacksOwner {
      table.expiryOptions.isPaused = true
      warnings.append("\(start) reset its expiry_paused")
    } else {
      table.expiryColumn = nil
      warnings.append("\(start) set its expiry_column" + (lacksOwner ? ", because an owner is missing" : ""))
    }
    return table
  }

  private func allocateOIDs(of object: any RestorableObject) throws {
    for range in object.definedOIDs {
      let first = try BuiltInExtension(oid: object.oid)?.oid ?? destination.allocate(range)
      for oid in range { created[oid] = first + (oid - range.lowerBound) }
    }
  }

  private func installedExtension(of object: any RestorableObject) -> AddOnDescriptor? {
    BuiltInExtension(oid: object.extensionOID ?? object.oid).flatMap { live.addOn($0.oid) }
  }

  /// An extension that is not built in is restored only with all its members. Otherwise those become ordinary objects.
  private func omitsExtension(_ object: any RestorableObject) -> Bool {
    guard let addOn = object as? AddOnDescriptor, let contents = addOn.contents else { return false }
    let selected = Set(backup.selected.map { $0.oid })
    let isInstalled = live.installedExtension(named: addOn.name) != nil
    guard isInstalled || !contents.members.allSatisfy({ selected.contains($0) || created[$0] != nil }) else {
      return false
    }
    let reason = isInstalled ? "it is installed" : "it has members in other schemas"
    warnings.append("the members of extension \(addOn.name) were restored as ordinary objects, because \(reason)")
    return true
  }

  private func newOID(_ oid: OID) -> OID? { created[oid] ?? bound[oid] }

  // MARK: - Schemas

  private func placeSchemas() throws {
    guard let name = destination.name.schema, let source = backup.selectedSchema else {
      for schema in backup.schemas { add(schema, as: schema.name, oid: schema.oid) }
      return
    }
    guard !name.hasPrefix("pg_"), name != KeyValueTable.storageSchema, live.schema(named: name)?.isBuiltIn != true
    else {
      throw SQLError(.reservedName, "unacceptable schema name \"\(name)\"")
    }
    if let existing = live.schema(named: name) {
      if destination.name.table == nil {
        let relations = live.relations(in: existing.oid).filter { $0.identity.oid < TableDescriptor.firstImplicitOID }
        guard relations.isEmpty, live.routines(in: existing.oid).isEmpty, live.stored.types(in: existing.oid).isEmpty
        else {
          throw SQLError.taken("schema", name)
        }
        warnings.append("the empty schema \(name) exists, and keeps its owner and its privileges")
      }
      targetSchema = existing.oid
      return
    }
    guard destination.name.table == nil else {
      throw SQLError(
        .invalidSchemaName, "schema \"\(name)\" does not exist",
        hint: "Create it, or choose another one with --into-schema.")
    }
    let isStandard = name == SchemaDescriptor.standard.name && live.schema(.publicSchema) == nil
    let oid = try isStandard ? .publicSchema : destination.allocate(source.oid..<source.oid + 1)
    exclusiveLocks.append(.name(schema: 0, name))
    add(source, as: name, oid: oid)
    targetSchema = oid
  }

  private func add(_ source: SchemaDescriptor, as name: String, oid: OID) {
    var schema = source
    schema.oid = oid
    schema.name = name
    schema.owner = destination.roles.owner(replacing: source.owner)
    created[source.oid] = oid
    entries.append(.schema(schema))
  }

  /// Returns the live schema for an object outside the selection: the one with the name of its own, or else the target.
  private func liveSchema(of object: any RestorableObject) -> OID {
    if let installed = installedExtension(of: object) { return installed.schema }
    guard object.schema != SchemaDescriptor.system.oid else { return object.schema }
    return live.schema(named: backup.schema(object.schema).name)?.oid ?? targetSchema ?? object.schema
  }

  // MARK: - Dependencies

  /// Binds what the objects use, and returns the further objects that have to be restored for them.
  private func resolveDependencies(of objects: [any RestorableObject]) throws -> [any RestorableObject] {
    var added: [any RestorableObject] = []
    var waiting = objects.flatMap { $0.mentionedOIDs }[...]
    while let oid = waiting.popFirst() {
      guard bind(oid) == nil, let dependency = backup.objects[oid]?.asDependency else { continue }
      try allocateOIDs(of: dependency)
      added.append(dependency)
      waiting += dependency.mentionedOIDs
      if BuiltInExtension(oid: oid) != nil || dependency is TypeDescriptor {
        waiting += backup.objects.values.filter { $0.extensionOID == oid || $0.constructedType == oid }.map { $0.oid }
      }
    }
    return added
  }

  /// Returns the OID that an object of the backup has in the destination, after looking for its counterpart if necessary.
  private func bind(_ oid: OID) -> OID? {
    if newOID(oid) == nil, let old = backup.schemas.first(where: { $0.oid == oid }),
      let schema = live.schema(named: old.name)
    {
      bound[oid] = schema.oid
      sharedLocks.append(.object(schema.oid))
    }
    guard newOID(oid) == nil, let object = backup.objects[oid] else { return newOID(oid) }
    for (old, new) in object.counterpart(in: liveSchema(of: object), of: live, isSame: isSame) { bound[old] = new }
    guard let found = bound[oid] else { return nil }
    sharedLocks.append(.object(found))
    if object is SequenceDescriptor {
      warnings.append("\(backup.describe(object)) exists and keeps its value, which may be lower than restored values")
    }
    return found
  }

  private func isSame(_ old: SQLType, _ new: SQLType) -> Bool {
    guard let own = old.dependency, let other = new.dependency else { return old.oid == new.oid }
    return old.isArrayOfDefinition == new.isArrayOfDefinition && old.memberName === new.memberName && bind(own) == other
  }

  /// Leaves out the objects that lack a dependency, and then those that depend on them. A table is never left out.
  private func omittingIncomplete(_ objects: [any RestorableObject]) throws -> [any RestorableObject] {
    var complete: [any RestorableObject] = []
    for object in objects {
      guard let missing = object.mentionedOIDs.first(where: { newOID($0) == nil }) else {
        complete.append(object)
        continue
      }
      let cause =
        missing >= TableDescriptor.firstImplicitOID
        ? "a table that had no descriptor yet"
        : (backup.objects[missing].map(backup.describe) ?? "an index or a schema") + ", which is missing or has changed"
      guard !(object is TableDescriptor) else {
        throw SQLError(
          .undefinedObject, "the definition of \(backup.describe(object)) refers to \(cause)",
          hint: "Restore that object first, or restore a schema, a database or a cluster that has both.")
      }
      warnings.append("\(backup.describe(object)) was not restored, because it uses \(cause)")
      for oid in object.definedOIDs.joined() { created[oid] = nil }
    }
    return try complete.count == objects.count ? complete : omittingIncomplete(complete)
  }

  private func warnOfReplacedRoutines() {
    var search = ReplacedRoutines(backup, isRestored: { self.created[$0] != nil }) { routine in
      let schema = self.liveSchema(of: routine)
      return self.live.routines(named: routine.name).filter { $0.schema == schema }
    }
    for table in backup.tables {
      for routine in search.routines(usedBy: table) {
        warnings.append(
          "\(backup.describe(routine)) has been replaced, and an index, a constraint, a generated column or the partition key of "
            + "\(backup.describe(table)) depends on its results. Run fscluster check before you use the restored table")
      }
    }
  }

  // MARK: - Objects and their names

  private func add(_ source: any RestorableObject, isSelected: Bool) throws {
    var object = source
    object.mapOIDs { newOID($0) ?? $0 }
    object.schema = isSelected ? targetSchema ?? source.schema : liveSchema(of: source)
    object.owner = destination.roles.owner(replacing: source.owner)
    if object.owner != source.owner { formerOwners.append((object.oid, source.owner)) }
    if var routine = object as? RoutineDescriptor {
      // Otherwise the code of a former user would run with the rights of the superuser who restores.
      if routine.isSecurityDefiner, routine.owner != source.owner {
        routine.isSecurityDefiner = false
        object = routine
        warnings.append("\(backup.describe(source)) is now SECURITY INVOKER, because its owner does not exist")
      }
      object.name = claimFreeName(of: routine)
    } else if let addOn = object as? AddOnDescriptor {
      object.name = try claimFreeName(of: addOn)
    } else if isSelected, source.owningTable == nil, (source as? TableDescriptor)?.partitionOf == nil {
      object.name = destination.name.table ?? source.name
      guard claim(object.name, in: object.schema) else { throw SQLError.taken(object.noun, object.name) }
    } else {
      object.name = claimFreeName(
        isSelected ? nameOfPart(source.name) : source.name, of: source.noun, in: object.schema)
    }
    if case .sequence(let old) = source.entry, let id = created[old.counter] {
      counters.append((id, backup.counters[old.counter]))
    }
    if let table = object as? TableDescriptor, let original = backup.objects[source.oid] as? TableDescriptor {
      object = attached(table, from: original)
    }
    entries.append(object.entry)
    if var statistics = backup.statistics[source.oid] {
      statistics.table = object.oid
      for (position, group) in (statistics.groups ?? []).enumerated() {
        statistics.groups?[position].object = created[group.object] ?? 0
      }
      entries.append(.statistics(statistics))
    }
  }

  /// Returns false if the name is taken.
  private func claim(_ name: String, in schema: OID) -> Bool {
    guard live.relation(named: name, in: schema) == nil, live.declaredType(named: name, in: schema) == nil,
      claimedNames.insert(.name(schema: schema, name)).inserted
    else { return false }
    if live.schema(schema) != nil {
      sharedLocks.append(.object(schema))
      exclusiveLocks.append(.name(schema: schema, name))
    }
    return true
  }

  /// Appends a number if the name is taken.
  private func claimFreeName(_ wanted: String, of noun: String, in schema: OID) -> String {
    var name = wanted
    var number = 0
    while !claim(name, in: schema) {
      number += 1
      name = wanted.truncated(toBytes: 63 - String(number).count) + String(number)
    }
    if number > 0 { warnings.append("\(noun) \(wanted) was restored as \(name), because another object has its name") }
    return name
  }

  private func claimFreeName(of source: AddOnDescriptor) throws -> String {
    var addOn = source
    var number = 0
    while live.addOn(addOn.kind, named: addOn.uniqueName, in: addOn.schema) != nil
      || !claimedNames.insert(addOn.nameKey).inserted
    {
      // The text of a view has the symbol, so an operator cannot get another one.
      guard addOn.operation == nil else { throw SQLError.taken(addOn.noun, addOn.uniqueName) }
      number += 1
      addOn.name = source.name.truncated(toBytes: 63 - String(number).count) + String(number)
    }
    if number > 0 {
      warnings.append("\(source.noun) \(source.name) was restored as \(addOn.name), because its name is taken")
    }
    if live.schema(addOn.schema) != nil { sharedLocks.append(.object(addOn.schema)) }
    exclusiveLocks.append(addOn.nameKey)
    return addOn.name
  }

  /// A routine's name is taken only by one with the same input types.
  private func claimFreeName(of source: RoutineDescriptor) -> String {
    var routine = source
    var number = 0
    while live.routine(like: routine) != nil
      || !claimedNames.insert(.name(schema: routine.schema, "\(routine.name)\(routine.inputOIDs)")).inserted
    {
      number += 1
      routine.name = source.name.truncated(toBytes: 63 - String(number).count) + String(number)
    }
    if number > 0 {
      warnings.append("\(source.noun) \(source.name) was restored as \(routine.name), because another one has its name")
    }
    if live.schema(routine.schema) != nil {
      sharedLocks.append(.object(routine.schema))
      exclusiveLocks.append(routine.nameKey)
    }
    return routine.name
  }

  /// The indexes and sequences that are named after a table follow its new name.
  private func nameOfPart(_ name: String) -> String {
    guard let new = destination.name.table, let old = backup.selected.first?.name, name.hasPrefix(old + "_") else {
      return name
    }
    return (new + name.dropFirst(old.count)).truncated(toBytes: 63)
  }

  // MARK: - Tables

  /// Returns a table without its foreign keys from and to tables outside the selection, and without unfinished indexes.
  private func detached(_ source: TableDescriptor) -> TableDescriptor {
    for oid in source.referencedBy where created[oid] == nil && !isCopy {
      guard let child = backup.objects[oid] as? TableDescriptor else { continue }
      for key in child.foreignKeys where key.parent == source.oid {
        warnings.append(
          "foreign key \(key.name) of \(backup.describe(child)) referred to \(source.name), and was not restored")
      }
    }
    for index in source.indexes where !index.isValid && !source.isPartitioned {
      warnings.append("index \(index.name) was still being built, and was not restored")
    }
    for trigger in source.triggers where isCopy && !trigger.function.isBuiltIn {
      warnings.append(
        "the copy of \(backup.describe(source)) keeps trigger \(trigger.name), whose function may write to live tables")
    }
    if source.rewrite != nil, source.partitionOf == nil {
      warnings.append("\(backup.describe(source)) was being rewritten, and was restored as it was before that")
    }
    if !source.publications.isEmpty { warnings.append("\(backup.describe(source)) was not added to its publications") }
    var table = source
    table.publications = []
    table.referencedBy.removeAll { created[$0] == nil }
    table.foreignKeys.removeAll { created[$0.parent] == nil }
    if !table.isPartitioned { table.indexes.removeAll { !$0.isValid } }
    table.conversion = nil
    table.forgetRewrites()
    table.rowSecurity.policies = source.rowSecurity.policies.compactMap(destination.roles.restoring)
    return table
  }

  /// Whether the objects get another name. Their foreign keys must then not restrict the live tables, or cascade from them.
  private var isCopy: Bool {
    let name = destination.name
    return name.schema !== backup.selectedSchema?.name
      || name.table != nil && name.table !== backup.selected.first?.name
  }

  /// Gives a table its storage, the names of its indexes, and its foreign keys to live tables.
  private func attached(_ renumbered: TableDescriptor, from source: TableDescriptor) -> TableDescriptor {
    var table = renumbered.stored(in: newStorage(renumbered.storage))
    for old in renumbered.allIndexes {
      table.updateIndex(old.oid) { index in
        index.name = claimFreeName(nameOfPart(old.name), of: "index", in: renumbered.schema)
        index.storage = old.storage.map(newStorage)
      }
    }
    for key in source.foreignKeys where created[key.parent] == nil {
      guard let parent = backup.objects[key.parent] as? TableDescriptor else { continue }
      let subject = "foreign key \(key.name) of table \(table.name)"
      guard !isCopy, let attached = attached(key, toCounterpartOf: parent) else {
        let cause = isCopy ? "a copy must not depend on" : "the cluster has no matching key in"
        warnings.append("\(subject) was not restored, because \(cause) \(backup.describe(parent))")
        continue
      }
      table.foreignKeys.append(attached)
      guard attached.inheritedFrom == nil else { continue }
      exclusiveLocks.append(.object(attached.parent))
      let name = [destination.name.schema ?? "", table.name].map(Quoting.identifier).joined(separator: ".")
      warnings.append(
        "\(subject) is NOT VALID, because \(backup.describe(parent)) may have changed. Check its rows with "
          + "ALTER TABLE \(name) VALIDATE CONSTRAINT \(Quoting.identifier(key.name))")
    }
    return table
  }

  private func newStorage(_ old: String) -> String {
    guard let new = destination.storage[Name(old)] else {
      preconditionFailure("every selected stored table has a new name")
    }
    return new
  }

  /// Returns nil unless a live table has the parent's name, and a unique index on columns with the same names and types.
  private func attached(_ source: ForeignKeyDescriptor, toCounterpartOf old: TableDescriptor) -> ForeignKeyDescriptor? {
    guard let schema = live.schema(named: backup.schema(old.schema).name),
      case .table(let parent)? = live.relation(named: old.name, in: schema.oid), !parent.isImplicit
    else { return nil }
    var key = source
    for (position, id) in source.parentColumns.enumerated() {
      guard let wanted = old.columns.first(where: { $0.id == id }),
        let found = parent.columns.first(where: { $0.name === wanted.name }), isSame(wanted.type, found.type)
      else { return nil }
      key.parentColumns[position] = found.id
    }
    guard let index = parent.referenceableIndex(on: key.parentColumns), let oid = created[source.oid] else {
      return nil
    }
    key.oid = oid
    key.inheritedFrom = source.inheritedFrom.flatMap { created[$0] }
    key.parent = parent.oid
    key.parentIndex = index.oid
    key.isValidated = false
    return key
  }
}

extension SQLError {
  static func taken(_ kind: String, _ name: String) -> SQLError {
    SQLError(.duplicateTable, "\(kind) \(name) already exists", hint: "Drop it, or choose another name with --as.")
  }
}
