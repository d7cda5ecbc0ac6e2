import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Applies a change of a locked table to the tables below it, as its `ChangeScope` says. An editor changes one table, and never recurses.
struct Propagation {
  private let editor: SchemaEditor
  private let oid: OID
  private let isOnly: Bool
  private var catalog: StoredCatalog { editor.names.catalog.stored }

  init(from oid: OID, isOnly: Bool, _ editor: SchemaEditor) {
    self.editor = editor
    self.oid = oid
    self.isOnly = isOnly
  }

  /// Starts at the table that a statement names.
  init(from table: TableDescriptor, named name: Syntax.Name, _ editor: SchemaEditor) {
    self.init(from: table.oid, isOnly: editor.names.catalog.stored.excludesChildren(of: table, named: name), editor)
  }

  /// Calls `edit` for each table on which some actions of ALTER TABLE have to run. The actions are of one kind, and `edit` applies them
  /// together. The named table is the last, so its editor sees the others in their new form.
  ///
  /// Throws 42P16 or 0A000 for ONLY or for an inherited part, 42501, 55006, or the errors of `PartitionRequirements`.
  func run(_ changes: [Syntax.TableChange], edit: (OID) throws -> Void) throws {
    guard let table = try lockHierarchy() else { return try edit(oid) }
    for change in changes { try PartitionRequirements.check(change, of: table, isOnly: isOnly, in: catalog) }
    let scopes = changes.map { ChangeScope.of($0, on: table, in: catalog) }
    let targets: [[OID]] = try scopes.map { try tables(below: table, in: $0) }
    if case .passedOn? = scopes.first?.reach {
      return try InheritedParts(editor).passingOn(changesOf: oid, isOnly: isOnly) { try edit(oid) }
    }
    for target in (targets.max { $0.count < $1.count } ?? []) + [oid] { try edit(target) }
    guard case .losing? = scopes.first?.reach, table.hasChildren else { return }
    for inheritor in try editor.hierarchy.lockTables(below: oid) {
      try InheritanceEditor(editor).adoptOrphanedParts(of: inheritor.oid)
    }
    // What ONLY leaves to a child becomes its own, even if another parent still has it.
    for case .losing(let part) in scopes.map({ $0.reach }) where isOnly && table.has(part) {
      for child in catalog.children(of: table) { try editor.updateTable(child.oid) { $0.adopt(part) } }
    }
  }

  /// Returns the tables below the named one on which a change with this scope has to be repeated. It throws as `run` does.
  func tablesBelow(in scope: (TableDescriptor) -> ChangeScope) throws -> [OID] {
    try lockHierarchy().map { try tables(below: $0, in: scope($0)) } ?? []
  }

  /// Returns the current descriptor of the named table, or nil if that is outside any hierarchy.
  private func lockHierarchy() throws -> TableDescriptor? {
    guard catalog.table(oid)?.isInHierarchy == true else { return nil }
    try editor.hierarchy.lockTables(below: oid)
    return try editor.lockTable(oid)
  }

  /// The lowest level comes first.
  private func tables(below table: TableDescriptor, in scope: ChangeScope) throws -> [OID] {
    let below = catalog.tables(below: table)
    if isOnly, case .isRejected(let state) = scope.only, !below.isEmpty {
      throw SQLError(
        state, "the change of table \"\(table.name)\" must be applied to its child tables too", hint: "Omit ONLY.")
    }
    try checkIsNotInherited(scope.reach, by: table, above: below)
    guard !isOnly else { return [] }
    for other in below where scope.conflictsWithEvents {
      try editor.transaction.triggers.checkHasNoEvents(.table(other), command: "ALTER TABLE")
    }
    let targets: [TableDescriptor]
    switch scope.reach {
    case .namedTable, .passedOn: targets = []
    case .partitions: targets = table.isPartitioned ? below : []
    case .tablesBelow, .sharing:
      for other in below { try editor.requireOwnership(of: other) }
      targets = below
    case .losing(let part): targets = try tables(losing: part, with: table)
    }
    return targets.reversed().map { $0.oid }
  }

  /// Only the table at the top of a part's inheritance can rename, retype or drop it. Throws 42P16.
  private func checkIsNotInherited(
    _ reach: ChangeScope.Reach, by table: TableDescriptor, above below: [TableDescriptor]
  )
    throws
  {
    switch reach {
    case .sharing(let part):
      let members = [table] + below
      let oids = Set(members.map { $0.oid })
      for member in members where !catalog.parents(of: member, with: part).allSatisfy(oids.contains) {
        throw SQLError.inherited("change \(part.description)", of: member)
      }
    case .losing(let part):
      guard !catalog.parents(of: table, with: part).isEmpty else { return }
      throw SQLError.inherited("drop \(part.description)", of: table)
    case .namedTable, .passedOn, .tablesBelow, .partitions: break
    }
  }

  /// Returns the tables that have a part only because of `table`, from the top down. Throws 42501.
  private func tables(losing part: InheritedPart, with table: TableDescriptor) throws -> [TableDescriptor] {
    var losing: [TableDescriptor] = [table]
    var oids: Set<OID> = [table.oid]
    var position = 0
    // A child is examined after each of its parents that loses the part, and so also after the last one.
    while position < losing.count {
      for child in catalog.children(of: losing[position]) where !oids.contains(child.oid) {
        guard child.onlyInherits(part), catalog.parents(of: child, with: part).allSatisfy(oids.contains) else {
          continue
        }
        try editor.requireOwnership(of: child)
        losing.append(child)
        oids.insert(child.oid)
      }
      position += 1
    }
    return Array(losing.dropFirst())
  }
}

extension InheritedPart {
  fileprivate var description: String {
    switch self {
    case .column(let name): "column \"\(name)\""
    case .check(let name): "constraint \"\(name)\""
    }
  }
}

extension SQLError {
  /// `action` is a verb with its object, such as `drop column "a"`.
  static func inherited(_ action: String, of table: TableDescriptor, _ state: SQLState = .invalidTableDefinition)
    -> SQLError
  {
    SQLError(
      state, "cannot \(action) of table \"\(table.name)\", because it is inherited",
      hint: table.partitionOf == nil ? "Change the parent, or use NO INHERIT." : "Change the partitioned table.")
  }
}
