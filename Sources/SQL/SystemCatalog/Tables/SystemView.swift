import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// A session's view of the catalog, with the definitions of objects as text.
package struct SystemView {
  package let session: SessionState
  package let names: NameResolver
  /// The objects that are to be described.
  var sources: RowSources
  /// The columns that the query uses. A table may leave out others that are expensive.
  var wantedColumns: [String] = []
  /// That of the table that is being read. Within a stored view, it can differ from the session's.
  var version: PostgresVersion

  package init(session: SessionState, names: NameResolver) {
    self.session = session
    self.names = names
    version = session.postgresVersion
    sources = RowSources(names.catalog)
  }

  var systemTables: SystemTableSet { SystemTableVersions.of(version).descriptors }

  package var node: NodeClient { session.node }
  var identity: SessionIdentity { session.identity }
  var access: SessionAccess { session.access }
  var notices: Notices { session.notices }
  var transaction: SQLTransaction { session.transaction }
  var catalog: CatalogSnapshot { names.catalog }
  package var printer: DefinitionPrinter { DefinitionPrinter(session.statement, names: names) }

  func schemaName(_ oid: OID) -> Datum { catalog.schema(oid).map { .text($0.name) } ?? .null }

  /// The comments on the sources and their parts, each with the OID of the system table that lists its object.
  var comments: [(object: OID, list: OID, column: UInt16, text: String)] {
    var comments: [(OID, OID, UInt16, String)] = []
    func add(_ text: String?, _ object: OID, _ list: OID, column: UInt16 = 0) {
      if let text { comments.append((object, list, column, text)) }
    }
    for schema in sources.schemas { add(schema.comment, schema.oid, SystemOID.namespace) }
    for case .enumeration(let type) in sources.types.map({ $0.kind }) {
      add(type.descriptor.comment, type.descriptor.oid, SystemOID.type)
    }
    for type in sources.typeDescriptors {
      add(type.comment, type.oid, SystemOID.type)
      for column in type.columns { add(column.comment, type.relationOID, SystemOID.relation, column: column.id) }
      for check in type.checks { add(check.comment, check.oid, SystemOID.constraint) }
    }
    for addOn in sources.builtInAddOns + sources.addOns { add(addOn.comment, addOn.oid, addOn.kind.list) }
    for publication in sources.publications { add(publication.comment, publication.oid, SystemOID.publication) }
    for routine in sources.routines { add(routine.comment, routine.oid, SystemOID.routine) }
    for relation in sources.userRelations {
      add(relation.comment, relation.identity.oid, SystemOID.relation)
      for column in relation.columns {
        add(column.comment, relation.identity.oid, SystemOID.relation, column: column.id)
      }
      for trigger in relation.triggers {
        add(trigger.comment, trigger.oid, SystemOID.trigger)
        if let constraint = trigger.constraint { add(constraint.comment, constraint.oid, SystemOID.constraint) }
      }
      guard case .table(let table) = relation else { continue }
      for index in table.allIndexes { add(index.constraintComment, index.constraint ?? 0, SystemOID.constraint) }
      for policy in table.rowSecurity.policies { add(policy.comment, policy.oid, SystemOID.policy) }
      for check in table.checks { add(check.comment, check.oid, SystemOID.constraint) }
      for key in table.foreignKeys { add(key.comment, key.oid, SystemOID.constraint) }
    }
    return comments
  }

  var defaults: [ColumnDefaults.Entry] {
    sources.userRelations.compactMap { $0.asTable }.flatMap(ColumnDefaults(catalog).entries)
  }

  // MARK: - Indexes and constraints

  /// Returns the key columns and the included columns of an index, as those of a relation. An expression is named
  /// after its function, and a name that repeats gets a number.
  func columns(of index: IndexDescriptor, in table: TableDescriptor) throws -> [ColumnDescriptor] {
    var columns: [ColumnDescriptor] = []
    for key in index.columns + index.included.map({ IndexDescriptor.Column(id: $0) }) {
      let source = try source(of: key, in: table)
      var name = source.name
      var number = 0
      while columns.contains(where: { $0.name === name }) {
        number += 1
        name = source.name + String(number)
      }
      var column = ColumnDescriptor(
        id: UInt16(columns.count + 1), name: name, type: source.type, modifier: source.modifier)
      column.collation = key.collation ?? source.collation
      columns.append(column)
    }
    return columns
  }

  /// Describes the column or the expression that an index stores.
  private func source(of key: IndexDescriptor.Column, in table: TableDescriptor) throws -> ColumnDescriptor {
    guard let stored = key.expression else { return table.column(key.id) }
    let (expression, deparser) = try printer.bind(stored, in: table, isPretty: false)
    let name = try Parser.expression(text: deparser.text(expression)).columnName?.name ?? "expr"
    var column = ColumnDescriptor(id: 0, name: name, type: expression.type, modifier: expression.modifier)
    column.collation = CollationDerivation(of: [expression], columns: deparser.columns).collation
    return column
  }

  /// Returns the COLLATE clause of an index's key, which is empty if the key has that collation anyway.
  private func collateClause(of key: IndexDescriptor.Column, in table: TableDescriptor) throws -> String {
    guard let collation = key.collation else { return "" }
    let source = try source(of: key, in: table)
    return collation == source.collation ?? Collation(of: source.type) ? "" : names.collateClause(collation)
  }

  private func list(_ ids: [UInt16], of table: TableDescriptor) -> String {
    "(" + ids.map { Quoting.identifier(table.column($0).name) }.joined(separator: ", ") + ")"
  }

  private func includeClause(_ index: IndexDescriptor, of table: TableDescriptor) -> String {
    index.included.isEmpty ? "" : " INCLUDE " + list(index.included, of: table)
  }

  private func keyDefinitions(_ index: IndexDescriptor, of table: TableDescriptor, isPretty: Bool) throws -> [String] {
    try zip(printer.keys(of: index, in: table, isPretty: isPretty), index.columns).map { key, column in
      let nulls = column.nullsFirst == column.isDescending ? "" : column.nullsFirst ? " NULLS FIRST" : " NULLS LAST"
      let options =
        (column.operatorClass.map {
          " " + names.qualifier(for: column.extensionOID.flatMap(BuiltInExtension.init(oid:))) + $0
        } ?? "") + (column.isDescending ? " DESC" : "") + nulls
      return try key.text + collateClause(of: column, in: table) + options
    }
  }

  private func exclusionDefinition(_ index: IndexDescriptor, of table: TableDescriptor, isPretty: Bool) throws -> String
  {
    let keys = try keyDefinitions(index, of: table, isPretty: isPretty)
    let elements: [String] = zip(keys, index.conflicts?.operators ?? []).map { "\($0) WITH \($1)" }
    let predicate = try index.predicate.map { " WHERE (\(try printer.display($0, in: table, isPretty: isPretty)))" }
    return [
      "EXCLUDE USING \(index.method.rawValue) (\(elements.joined(separator: ", ")))", includeClause(index, of: table),
      index.hints?.withClause ?? "", predicate ?? "",
    ].joined()
  }

  func definition(_ index: IndexDescriptor, of table: TableDescriptor, isPretty: Bool = false) throws -> String {
    let columns = try keyDefinitions(index, of: table, isPretty: isPretty)
    let predicate = try index.predicate.map { " WHERE " + (try printer.display($0, in: table, isPretty: isPretty)) }
    return [
      "CREATE \(index.isDeclaredUnique ? "UNIQUE " : "")INDEX \(Quoting.identifier(index.name))",
      " ON \(table.isPartitioned ? "ONLY " : "")\(names.displayName(.table(table), isQualified: !isPretty))",
      " USING \(index.method.rawValue) (\(columns.joined(separator: ", ")))",
      includeClause(index, of: table), index.nullsAreDistinct ? "" : " NULLS NOT DISTINCT",
      index.hints?.withClause ?? "", predicate ?? "",
    ].joined()
  }

  func constraintDefinition(_ oid: OID, isPretty: Bool) throws -> String? {
    if let domain = catalog.domain(withConstraint: oid), let check = domain.checks.first(where: { $0.oid == oid }) {
      return "CHECK (\(try printer.display(check, of: domain, isPretty: isPretty)))"
        + (check.isValidated ? "" : " NOT VALID")
    }
    guard let table = catalog.table(withConstraint: oid) else { return nil }
    if let check = table.checks.first(where: { $0.oid == oid }) {
      return try definition(check, of: table, isPretty: isPretty)
    }
    if let constraint = table.triggers.first(where: { $0.constraint?.oid == oid })?.constraint {
      return
        "TRIGGER\(constraint.isDeferrable ? " DEFERRABLE" : "")\(constraint.isInitiallyDeferred ? " INITIALLY DEFERRED" : "")"
    }
    if let key = table.foreignKeys.first(where: { $0.oid == oid }) { return definition(key, of: table) }
    guard let index = table.allIndexes.first(where: { $0.constraint == oid }) else { return nil }
    let isDeferred = index.conflicts?.isInitiallyDeferred == true
    let timing = isDeferred ? " DEFERRABLE INITIALLY DEFERRED" : index.isDeferrable ? " DEFERRABLE" : ""
    if index.isExclusion { return try exclusionDefinition(index, of: table, isPretty: isPretty) + timing }
    let kind = index.isDeclaredPrimary ? "PRIMARY KEY" : index.nullsAreDistinct ? "UNIQUE" : "UNIQUE NULLS NOT DISTINCT"
    return "\(kind) \(list(index.columns.map(\.id), of: table))" + includeClause(index, of: table) + timing
  }

  func definition(_ check: CheckDescriptor, of table: TableDescriptor, isPretty: Bool) throws -> String {
    "CHECK (\(try printer.display(check.expression, in: table, isPretty: isPretty)))"
      + (check.isNoInherit == true ? " NO INHERIT" : "") + (check.isValidated ? "" : " NOT VALID")
  }

  private func definition(_ key: ForeignKeyDescriptor, of table: TableDescriptor) -> String? {
    guard let parent = catalog.table(key.parent) else { return nil }
    func clause(_ event: String, _ action: ForeignKeyAction) -> String {
      action == .noAction ? "" : " ON \(event) \(action.sql)"
    }
    let options = key.options
    let assigned: String = key.columnsAssignedOnDelete.map { " " + list($0, of: table) } ?? ""
    return [
      "FOREIGN KEY \(list(key.columns, of: table))",
      " REFERENCES \(names.displayName(.table(parent)))\(list(key.parentColumns, of: parent))",
      options.matchesFull ? " MATCH FULL" : "", clause("UPDATE", options.onUpdate), clause("DELETE", options.onDelete),
      assigned,
      options.isDeferrable ? " DEFERRABLE" : "", options.isInitiallyDeferred ? " INITIALLY DEFERRED" : "",
      key.isValidated ? "" : " NOT VALID",
    ].joined()
  }

  // MARK: - Views

  /// Returns the view's query. Lists are wrapped at the column `width`.
  func definition(_ view: ViewDescriptor, isPretty: Bool = false, width: Int = 0) throws -> String {
    try QueryPrinter.definition(of: view, Binder(session.statement, names: names), isPretty: isPretty, width: width)
  }
}

extension Relation {
  fileprivate var comment: String? {
    switch self {
    case .table(let table): table.comment
    case .index(let index, _): index.comment
    case .sequence(let sequence): sequence.comment
    case .view(let view): view.comment
    case .system: nil
    }
  }
}
