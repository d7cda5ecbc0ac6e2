import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Designs the online change of types and of a primary key. Each table of the tree keeps its OID and its place.
///
/// The exchange reads no rows. The copy enforces the keys and the checks of the new table. A foreign key is not checked again, so the values
/// of its columns have to stay the same.
struct AlterationDesigner {
  /// One table of a tree after the actions, still with its old storage.
  private struct Altered {
    let old: TableDescriptor
    var new: TableDescriptor
    var conversions: [RewriteTarget.Conversion] = []
    /// The ids of the columns whose values, or their equality, can change.
    var recomputed: [UInt16] = []
  }

  private let design: RewriteDesign
  private var editor: SchemaEditor { design.editor }
  private var catalog: CatalogSnapshot { design.catalog }

  init(_ design: RewriteDesign) { self.design = design }

  func alter(_ table: TableDescriptor, actions text: String) throws {
    let actions = try RewriteActions(parsing: text)
    for name in actions.droppedConstraints where actions.primaryKey == nil || name !== table.primaryKey?.name {
      throw table.constraintNames.contains(exactly: name)
        ? RewriteActions.unsupported : ConstraintEditor.missing(name, in: table)
    }
    design.include(table)
    if !actions.isEmpty, let root = catalog.stored.ancestors(of: table).last {
      return design.reject(
        table, "partition \"\(table.name)\" cannot have other types or another key than its table",
        remedy: design.rewriteCommand(for: root, action: text), state: .invalidTableDefinition)
    }
    let what = actions.isEmpty ? "" : " with: \(text)"
    design.addStep("Rewrite \(design.sqlName(of: table)) and its indexes\(what).")
    var altered: [Altered] = []
    for (root, actions) in try addingReferencingColumns(to: actions, of: table) {
      if !actions.isEmpty { try checkHasNoAttachedRows(root) }
      for member in [root] + catalog.stored.descendants(of: root.oid) {
        guard let result = try design.checking(root, { try apply(actions, to: member, isRoot: member.oid == root.oid) })
        else { break }
        altered.append(result)
        try add(result, redefines: !actions.isEmpty)
      }
    }
    try checkForeignKeys(of: altered)
    // The widened columns of the other tables are integers.
    let convertsTimes = altered.contains { catalog.stored.hasExpiryColumn(of: $0.old, among: $0.conversions) }
    if convertsTimes, let warning = try ExpiryAnnouncer(editor).warningOfExchange(in: table) { design.warn(warning) }
  }

  private func checkHasNoAttachedRows(_ table: TableDescriptor) throws {
    guard let lease = try AttachedRows(editor).lease(withRowsIn: [table.oid]) else { return }
    design.reject(
      table, "rows of table \"\(table.name)\" are attached to lease \(lease.id)",
      advice: "Wait until the lease has ended, or revoke it.", state: .objectInUse)
  }

  // MARK: - Referencing columns

  /// Returns the actions for the named table, followed by those that widen the integer columns which refer to a widened one.
  private func addingReferencingColumns(to actions: RewriteActions, of table: TableDescriptor) throws
    -> [(root: TableDescriptor, actions: RewriteActions)]
  {
    var found = [(root: table, actions: actions)]
    var waiting: [(root: TableDescriptor, column: String, type: SQLType)] = []
    for (name, change) in actions.types {
      let type = try Binder(editor.statement, names: editor.names).resolve(change.type).type
      if type.isInteger { waiting.append((table, name, type)) }
    }
    while let (parent, name, type) = waiting.popLast() {
      for (root, column) in columns(referringTo: name, of: parent)
      where column.type.isInteger && column.type.length < type.length {
        guard try design.isOwned(root) else {
          design.warn(
            "Column \"\(column.name)\" of table \"\(root.name)\" keeps its type, because the table has another owner.")
          continue
        }
        let position = try found.firstIndex { $0.root.oid == root.oid } ?? append(root, to: &found)
        guard !found[position].actions.types.contains(where: { $0.column === column.name }) else { continue }
        let action = "ALTER \(Quoting.identifier(column.name)) TYPE \(type.displayName)"
        found[position].actions.types += try RewriteActions(parsing: action).types
        design.addStep(
          "Rewrite \(design.sqlName(of: root)) and its indexes, because of a foreign key, with: \(action).")
        waiting.append((root, column.name, type))
      }
    }
    return found
  }

  private func append(_ root: TableDescriptor, to list: inout [(root: TableDescriptor, actions: RewriteActions)]) throws
    -> Int
  {
    list.append((root, try RewriteActions(parsing: "")))
    return list.count - 1
  }

  /// Returns the columns that refer to a column of a table or of its partitions, each with the root of its own tree.
  private func columns(referringTo name: String, of root: TableDescriptor) -> [(
    root: TableDescriptor, column: ColumnDescriptor
  )] {
    var found: [(root: TableDescriptor, column: ColumnDescriptor)] = []
    for parent in [root] + catalog.stored.descendants(of: root.oid) {
      for (child, key) in catalog.references(to: parent) {
        for (own, referenced) in zip(key.columns, key.parentColumns) where parent.column(referenced).name === name {
          found.append((catalog.stored.ancestors(of: child).last ?? child, child.column(own)))
        }
      }
    }
    return found
  }

  // MARK: - One table

  /// Throws the errors of ALTER TABLE, and 0A000 for a change that is not possible online.
  private func apply(_ actions: RewriteActions, to table: TableDescriptor, isRoot: Bool) throws -> Altered {
    try editor.statement.checkInterrupt()
    var altered = Altered(old: table, new: table)
    if !actions.types.isEmpty { try changeTypes(actions.types, of: &altered) }
    if let key = actions.primaryKey { try replaceKey(by: key, of: &altered, isRoot: isRoot) }
    try PartitionRequirements.checkConstraints(of: altered.new)
    try altered.new.checkExpiryColumn()
    // The start does not lock such an object, which could therefore be dropped before the mark depends on it.
    let known = Set(CatalogEntry.table(table).dependencies)
    let used = CatalogEntry.table(altered.new).dependencies + altered.conversions.flatMap { $0.value.objects }
    for oid in used where !known.contains(oid) && !oid.isBuiltIn {
      throw SQLError.unsupported("an online rewrite that makes a table depend on \(editor.names.describe(object: oid))")
    }
    return altered
  }

  private func changeTypes(_ changes: [(column: String, change: Syntax.TypeChange)], of altered: inout Altered) throws {
    let old = altered.old
    for (name, change) in changes { try TypedTables.check(.alterColumn(name, .setType(change)), of: old) }
    var unpartitioned = old
    unpartitioned.partitionKey = nil
    unpartitioned.partitionOf = nil
    let retyping = try ColumnTypeEditor(editor).retyping(unpartitioned, by: changes)
    altered.new = retyping.table
    altered.new.partitionOf = old.partitionOf
    for position in retyping.changed {
      let column = retyping.table.columns[position]
      guard retyping.values[position].isMeasurable, column.type.definition == nil else {
        throw SQLError(
          .featureNotSupported, "the conversion of column \"\(column.name)\" must be built in and immutable",
          hint: "Every writer runs it. Give an immutable expression in USING, or use ALTER TABLE.")
      }
      guard column.identity == nil || column.type.isInteger && column.type.length >= old.columns[position].type.length
      else {
        throw SQLError.unsupported(
          "an online change of identity column \"\(column.name)\" other than to a wider integer")
      }
      // It has the old type. A partitioned table keeps its storage, so nothing else would clear it.
      altered.new.columns[position].retireMissingValue(isRemembered: false)
      let value = Self.withoutAssignedModifier(retyping.values[position])
      altered.conversions.append(.init(column: column.name, value: try retyping.binder.stored(value)))
      if !retyping.keepsValues(at: position) || column.collation != old.columns[position].collation {
        altered.recomputed.append(column.id)
      }
    }
    try TypeUsers(of: old.oid, editor).checkHasNoUsers(becoming: altered.new.columns)
    try widenPartitioning(of: &altered, changed: retyping.changed.map { old.columns[$0].id })
  }

  /// Every cast in a stored expression is explicit, and so would truncate a string that is too long. The writers repeat the assignment.
  private static func withoutAssignedModifier(_ value: Expression) -> Expression {
    value.operation == .cast(isExplicit: false) && value.modifier >= 0 ? value.arguments[0] : value
  }

  /// A wider integer has the same hash and the same order, so each row stays in its partition.
  private func widenPartitioning(of altered: inout Altered, changed: [UInt16]) throws {
    let old = altered.old
    let new = altered.new
    let recomputed = altered.recomputed
    func widened(_ key: PartitionKey, of owner: TableDescriptor) throws -> PartitionKey {
      var key = key
      for (position, part) in key.columns.enumerated() {
        for id in try old.columnIDs(part.expression?.columns ?? [part.id], of: owner) where changed.contains(id) {
          guard part.id != 0, part.type.isInteger, new.column(id).type.isInteger, !recomputed.contains(id) else {
            throw SQLError(
              .invalidTableDefinition,
              "column \"\(old.column(id).name)\" of the partition key can only become a wider integer")
          }
          key.columns[position].type = new.column(id).type
        }
      }
      return key
    }
    altered.new.partitionKey = try old.partitionKey.map { try widened($0, of: old) }
    if let link = old.partitionOf, let parent = catalog.table(link.parent), let key = parent.partitionKey {
      altered.new.partitionOf?.bound = try widened(key, of: parent).encode(key.decode(link.bound))
    }
  }

  /// The new key takes over the OIDs of the old one, and with them its copies in the partitions.
  private func replaceKey(by syntax: Syntax.Index, of altered: inout Altered, isRoot: Bool) throws {
    let table = altered.new
    var key = try IndexEditor(editor).describe(syntax, on: table, label: "pkey")
    guard !key.isDeferrable, table.declaredPrimaryKey?.isDeferrable != true else {
      throw SQLError.unsupported("a deferrable primary key in an online rewrite")
    }
    if let old = table.primaryKey {
      guard isRoot || old.inheritedFrom != nil else {
        throw SQLError(.invalidTableDefinition, "partition \"\(table.name)\" has a primary key of its own")
      }
      if old.columns.map({ $0.id }).sorted() != key.columns.map({ $0.id }).sorted() {
        try checkHasNoDependents(old, of: table)
      }
      key.oid = old.oid
      key.name = old.name
      key.constraint = old.constraint
      key.inheritedFrom = old.inheritedFrom
      key.comment = old.comment
      key.constraintComment = old.constraintComment
      StorageHints.set(.replicaIdentity, to: old.hints?[.replicaIdentity], in: &key.hints)
      StorageHints.set(.clustered, to: old.hints?[.clustered], in: &key.hints)
    }
    if isRoot, let name = syntax.name, name !== key.name {
      guard !table.constraintNames.contains(exactly: name) else { throw ConstraintEditor.exists(name, in: table) }
      guard catalog.relation(named: name, in: table.schema) == nil else {
        throw SQLError(.duplicateTable, "relation \"\(name)\" already exists")
      }
      key.name = name
    }
    altered.new.setPrimaryKey(key)
  }

  private func checkHasNoDependents(_ key: IndexDescriptor, of table: TableDescriptor) throws {
    var dependencies = catalog.dependencies(on: .index(key.oid, of: table.oid))
    if let constraint = key.constraint { dependencies += catalog.dependencies(on: .object(constraint)) }
    // The others are the key's copies in partitions.
    guard let first = dependencies.first(where: { $0.kind != .automatic }) else { return }
    throw SQLError(
      .featureNotSupported, "cannot replace primary key \"\(key.name)\"",
      detail: "\(editor.names.describe(first.dependent)) depends on it",
      hint: "Drop it, and create it again for the new key afterwards.")
  }

  private func add(_ altered: Altered, redefines: Bool) throws {
    let old = altered.old
    guard redefines || !old.isPartitioned else { return design.include(old) }
    // Unless the new key contains the old one unchanged, two rows can get the same key.
    let newKey = altered.new.primaryKey?.columns.map { $0.id }
    let keepsKey = old.primaryKey?.columns.allSatisfy {
      newKey?.contains($0.id) == true && !altered.recomputed.contains($0.id)
    }
    let needsSources = newKey != nil && keepsKey != true
    try design.replace(old, copying: old.isPartitioned ? [] : [old], redefines: redefines) { builder in
      var table = altered.new
      if old.primaryKey == nil { try Self.identifyKey(of: &table, builder) }
      guard !table.isPartitioned else { return ([table], nil) }
      try builder.createStorage(for: &table)
      let sources = try needsSources ? builder.createSources(for: table) : nil
      return (
        [table],
        RewriteTarget(
          key: nil, destinations: [.init(storing: table)], conversions: altered.conversions, sources: sources)
      )
    }
  }

  /// Gives the first primary key of a table its OIDs and its name. The table's parent has been marked before.
  private static func identifyKey(of table: inout TableDescriptor, _ builder: SuccessorBuilder) throws {
    guard var key = table.primaryKey else { return }
    key.oid = try builder.allocateOID()
    key.constraint = try builder.allocateOID()
    if key.name.isEmpty { key.name = builder.chooseName(table.name, [], "pkey", beside: table) }
    let parent = table.partitionOf.flatMap { builder.editor.names.catalog.table($0.parent) }
    key.inheritedFrom = parent?.rewrite?.outcome?.successors.first?.primaryKey?.oid
    table.primaryKey = key
  }

  // MARK: - Foreign keys

  private func checkForeignKeys(of tables: [Altered]) throws {
    // Never iterated.
    let byOID = Dictionary(uniqueKeysWithValues: tables.map { ($0.old.oid, $0) })
    func check(_ key: ForeignKeyDescriptor, of child: TableDescriptor) throws {
      guard let parent = catalog.table(key.parent) else { throw SQLError.invalidCatalog }
      let from = byOID[child.oid] ?? Altered(old: child, new: child)
      let to = byOID[parent.oid] ?? Altered(old: parent, new: parent)
      let before: [SQLType] =
        key.columns.map { from.old.column($0).type } + key.parentColumns.map { to.old.column($0).type }
      let after: [SQLType] =
        key.columns.map { from.new.column($0).type } + key.parentColumns.map { to.new.column($0).type }
      var keepsMatches =
        !key.columns.contains(where: from.recomputed.contains)
        && !key.parentColumns.contains(where: to.recomputed.contains)
      if keepsMatches, !before.isIdentical(to: after) {
        try design.checking(child) {
          try ConstraintEditor(design.editor).checkTypes(of: key, from: from.new, to: to.new)
          let earlier = try KeyComparison(key, from: from.old, to: to.old)
          keepsMatches = try KeyComparison(key, from: from.new, to: to.new).keepsMatches(of: earlier)
        }
      }
      guard !keepsMatches else { return }
      design.reject(
        child, "the conversion can change the values of foreign key \"\(key.name)\" of table \"\(child.name)\"",
        advice: "Drop the foreign key, and add it again afterwards with NOT VALID and VALIDATE CONSTRAINT.")
    }
    for table in tables where !table.conversions.isEmpty {
      for key in table.old.foreignKeys where key.inheritedFrom == nil { try check(key, of: table.old) }
      for (child, key) in catalog.references(to: table.old) { try check(key, of: child) }
    }
  }
}
