import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

// The views of `information_schema`. As the SQL standard demands, each shows only the objects that the user owns or on
// which the user has a privilege (PostgreSQL's manual, chapter 37).

extension SystemTable {
  static let informationSchema: [SystemTable] = [
    standard("information_schema_catalog_name") { [["catalog_name": .text($0.view.names.database)]] },
    standard("schemata", oid: 13_004, keys: ["schema_name": .schemaName]) { $0.schemata() },
    standard("tables", oid: 13_001, keys: tableKeys) { try $0.tables() },
    SystemTable(
      "columns", oid: 13_002, keys: tableKeys, builtInRows: { try InformationSchema($0).systemColumns() },
      rows: { try InformationSchema($0).columns() }),
    standard("column_udt_usage", keys: tableKeys) { try $0.columnTypes() },
    standard("views", oid: 13_003, keys: tableKeys) { try $0.views() },
    standard("view_table_usage", keys: ["view_schema": .containingSchemaName, "view_name": .relationName]) {
      $0.viewTables()
    },
    standard(
      "sequences", oid: 13_005, keys: ["sequence_schema": .containingSchemaName, "sequence_name": .relationName]
    ) { $0.sequences() },
    standard("character_sets") { $0.characterSets() },
    standard("collations") { $0.collations() },
    standard("collation_character_set_applicability") { $0.collations() },
    standard("table_constraints", oid: 13_006, keys: tableConstraintKeys) { $0.tableConstraints() },
    standard("check_constraints", keys: constraintKeys) {
      try $0.checkConstraints() + $0.domainConstraints(areOwned: true)
    },
    standard("key_column_usage", oid: 13_007, keys: tableConstraintKeys) { $0.keyColumns() },
    standard("constraint_column_usage", oid: 13_008, keys: usageKeys) { $0.constraintColumns() },
    standard("constraint_table_usage", keys: usageKeys) { $0.constraintTables() },
    standard("referential_constraints", oid: 13_009, keys: constraintKeys) { $0.referentialConstraints() },
    standard("table_privileges", oid: 13_050, keys: tableKeys) { $0.tablePrivileges(includesPublic: true) },
    standard("role_table_grants", oid: 13_051, keys: tableKeys) { $0.tablePrivileges(includesPublic: false) },
    standard("column_privileges", keys: tableKeys) { $0.columnPrivileges(includesPublic: true) },
    standard("role_column_grants", keys: tableKeys) { $0.columnPrivileges(includesPublic: false) },
    standard("domains") { try $0.domains(areOwned: false) },
    standard("domain_udt_usage") { try $0.domains(areOwned: true) },
    standard("domain_constraints") { try $0.domainConstraints(areOwned: false) },
    standard("column_domain_usage", keys: tableKeys) { $0.columnDomains() },
    standard("user_defined_types") { $0.compositeTypes() },
    standard("attributes") { $0.attributes() },
    standard("usage_privileges") { $0.usagePrivileges(includesPublic: true) },
    standard("role_usage_grants") { $0.usagePrivileges(includesPublic: false) },
    standard("udt_privileges") { $0.rowTypePrivileges(includesPublic: true) },
    standard("role_udt_grants") { $0.rowTypePrivileges(includesPublic: false) },
    standard("view_column_usage") { $0.viewColumns() },
    standard("data_type_privileges") { $0.typeUses(onlyArrays: false) },
    standard("element_types") { $0.typeUses(onlyArrays: true) },
    standard("enabled_roles") { $0.enabledRoles() },
    standard("applicable_roles") { $0.memberships(onlyGrantable: false) },
    standard("administrable_role_authorizations") { $0.memberships(onlyGrantable: true) },
  ]

  private static let tableKeys: Keys = ["table_schema": .containingSchemaName, "table_name": .relationName]
  private static let constraintKeys: Keys = [
    "constraint_schema": .containingSchemaName, "constraint_name": .constraintName,
  ]
  private static let tableConstraintKeys: Keys = [
    "constraint_schema": .containingSchemaName, "constraint_name": .constraintName,
    "table_schema": .containingSchemaName, "table_name": .relationName,
  ]
  /// The table that a foreign key uses is its parent, which can be in another schema.
  private static let usageKeys: Keys = [
    "constraint_schema": .containingSchemaName, "constraint_name": .constraintName, "table_name": .referencedName,
  ]

  private static func standard(
    _ name: String, oid: OID? = nil, keys: Keys = [:], _ rows: @escaping @Sendable (InformationSchema) throws -> [Row]
  ) -> SystemTable {
    SystemTable(name, oid: oid, keys: keys) { try rows(InformationSchema($0)) }
  }
}

/// Computes the rows of `information_schema` for one user.
struct InformationSchema {
  typealias Row = SystemTable.Row

  let view: SystemView
  let principal: Principal
  private var catalog: CatalogSnapshot { view.catalog }
  private var sources: RowSources { view.sources }

  init(_ view: SystemView) throws {
    self.view = view
    principal = try view.principal
  }

  func answer(_ isTrue: Bool) -> Datum { .text(isTrue ? "YES" : "NO") }

  /// Returns the columns that name an object.
  private func naming(_ prefix: String, _ schema: OID, _ name: String) -> Row {
    [prefix + "_schema": view.schemaName(schema), prefix + "_name": .text(name)]
  }

  private func naming(_ relation: Relation) -> Row { naming("table", relation.identity.schema, relation.identity.name) }

  private func merged(_ parts: Row...) -> Row { parts.reduce(into: [:]) { $0.assign($1) } }

  private func owns(_ relation: Relation) -> Bool { principal.owns(view.access.securable(relation)) }

  /// Whether the user owns the relation, or has one of these privileges on it or on a column.
  private func sees(_ relation: Relation, with privileges: Privileges = SecurableKind.table.privileges) -> Bool {
    owns(relation)
      || !principal.privileges(onAnyColumnOf: view.access.securable(relation)).isDisjoint(with: privileges)
  }

  private func sees(_ column: ColumnDescriptor, of object: Securable) -> Bool {
    object.publicPrivileges.contains(.select) || principal.owns(object)
      || !principal.privileges(on: object, column: column.id).isDisjoint(with: .ofColumns)
  }

  private var userRelations: [Relation] { sources.baseTables.map(Relation.table) + sources.views.map(Relation.view) }
  private var allRelations: [Relation] { sources.systemTables.map(Relation.system) + userRelations }

  // MARK: - Schemas and relations

  func schemata() -> [Row] {
    sources.schemas.filter { schema in
      let object = view.access.securable(schema)
      return principal.owns(object) || !principal.privileges(on: object).isEmpty
    }.map {
      ["catalog_name": .text(view.names.database), "schema_name": .text($0.name), "schema_owner": .text($0.owner)]
    }
  }

  func tables() throws -> [Row] {
    try allRelations.filter { sees($0) }.map { relation in
      let own: Row = [
        "table_type": .text(
          relation.identity.oid.isTemporary ? "LOCAL TEMPORARY" : relation.isView ? "VIEW" : "BASE TABLE"),
        "is_insertable_into": answer(try view.updatableColumns(of: relation, for: .insert) != nil),
        "is_typed": answer(relation.asTable?.ofType != nil),
      ]
      let row = merged(naming(relation), own)
      guard let oid = relation.asTable?.ofType, let type = catalog.typeDescriptor(oid) else { return row }
      return merged(row, naming("user_defined_type", type.schema, type.name))
    }
  }

  func views() throws -> [Row] {
    var fixed: Row = ["check_option": .text("NONE")]
    for name in ["updatable", "insertable_into", "trigger_updatable", "trigger_deletable", "trigger_insertable_into"] {
      fixed["is_" + name] = answer(false)
    }
    return try allRelations.filter { $0.isView && sees($0) }.map { relation in
      var row = merged(naming(relation), fixed)
      if case .view(let stored) = relation { row = merged(row, try updatability(of: stored)) }
      if case .view(let stored) = relation, owns(relation) {
        row["view_definition"] = .text(try view.definition(stored))
      }
      return row
    }
  }

  private func updatability(of stored: ViewDescriptor) throws -> Row {
    let isAutomatic = answer(try view.updatableColumns(of: .view(stored), for: .update) != nil)
    return [
      "check_option": .text(stored.checkOption?.rawValue.uppercased() ?? "NONE"), "is_updatable": isAutomatic,
      "is_insertable_into": isAutomatic, "is_trigger_updatable": answer(stored.hasInsteadOfTrigger(for: .update)),
      "is_trigger_deletable": answer(stored.hasInsteadOfTrigger(for: .delete)),
      "is_trigger_insertable_into": answer(stored.hasInsteadOfTrigger(for: .insert)),
    ]
  }

  func viewTables() -> [Row] {
    sources.views.flatMap { stored in
      Set(stored.dependencies).sorted().compactMap(catalog.relation).filter {
        $0.kind == .table || $0.kind == .view
      }
      .filter(owns).map { merged(naming("view", stored.schema, stored.name), naming($0)) }
    }
  }

  /// The sequence of an identity column is described with the column instead.
  func sequences() -> [Row] {
    sources.sequences.filter { sequence in
      sequence.column.flatMap { catalog.table($0.table)?.column($0.column).identity } == nil
        && sees(.sequence(sequence), with: SecurableKind.sequence.privileges)
    }.map { sequence in
      let own: Row = [
        "data_type": .text(sequence.type.displayName), "start_value": .text(String(sequence.start)),
        "minimum_value": .text(String(sequence.minimum)), "maximum_value": .text(String(sequence.maximum)),
        "increment": .text(String(sequence.increment)), "cycle_option": answer(sequence.cycles),
      ]
      return merged(naming("sequence", sequence.schema, sequence.name), dimensions(sequence.type, -1), own)
    }
  }

  func characterSets() -> [Row] {
    var row: Row = [
      "character_set_name": .text("UTF8"), "character_repertoire": .text("UCS"), "form_of_use": .text("UTF8"),
    ]
    if let collation = PredefinedCollations.named(view.identity.database.locale.collate),
      collation.name == view.identity.database.locale.collate
    {
      row = merged(row, naming("default_collate", collation.schema, collation.name))
    }
    return [row]
  }

  func collations() -> [Row] {
    let fixed: Row = ["pad_attribute": .text("NO PAD"), "character_set_name": .text("UTF8")]
    return CollationListing.all(in: view.catalog).map { merged(naming("collation", $0.schema, $0.name), fixed) }
  }

  // MARK: - Columns

  /// The columns of the system tables that every user may read.
  func systemColumns() throws -> [Row] {
    try columns(of: view.systemTables.all.filter { !$0.isRestricted }.map(Relation.system))
  }

  func columns() throws -> [Row] {
    let relations = sources.systemTables.filter(\.isRestricted).map(Relation.system) + userRelations
    return try columns(of: relations.filter { sees($0, with: .ofColumns) })
  }

  func columnTypes() throws -> [Row] { try columns(of: allRelations.filter(owns)) }

  private func columns(of relations: [Relation]) throws -> [Row] {
    try relations.flatMap { relation in
      try view.node.checkInterrupt()
      let table = naming(relation)
      let updatable = try view.updatableColumns(of: relation, for: .update)
      let object = view.access.securable(relation)
      return try relation.columns.enumerated().filter { sees($0.element, of: object) }.map { position, column in
        merged(
          try row(of: column, in: relation, isUpdatable: updatable?[position] == true), table, typeColumns(of: column),
          identity(of: column))
      }
    }
  }

  private func row(of column: ColumnDescriptor, in relation: Relation, isUpdatable: Bool) throws -> Row {
    let type = column.type
    var row: Row = [
      "column_name": .text(column.name), "ordinal_position": .integer(column.id),
      "is_nullable": answer(!column.isNotNull),
      "dtd_identifier": .text(String(column.id)), "is_self_referencing": answer(false),
      "is_generated": .text(column.generation == nil ? "NEVER" : "ALWAYS"),
      "is_updatable": answer(isUpdatable),
    ]
    if let generation = column.generation {
      row["generation_expression"] = .text(try view.printer.display(generation, in: relation.asTable))
    } else {
      row["column_default"] = try column.shownDefault.map { .text(try view.printer.display($0, in: nil)) }
    }
    if let collation = column.collation ?? Collation(of: type), collation != .default,
      let named = view.catalog.descriptor(of: collation)
    {
      row = merged(row, naming("collation", named.schema, named.name))
    }
    return row
  }

  /// Returns the columns that give a type's length, precision and scale.
  func dimensions(_ type: SQLType, _ modifier: Int32) -> Row {
    func binary(_ bits: Int) -> Row { ["numeric_precision": .integer(bits), "numeric_precision_radix": .int(2)] }
    switch type {
    case .int2, .int4, .int8: return merged(binary(8 * Int(type.length)), ["numeric_scale": .int(0)])
    case .float4: return binary(24)
    case .float8: return binary(53)
    case .numeric:
      guard modifier >= 0 else { return ["numeric_precision_radix": .int(10)] }
      let digits = TypeModifier.numeric(modifier)
      return [
        "numeric_precision": .integer(digits.precision), "numeric_precision_radix": .int(10),
        "numeric_scale": .integer(digits.scale),
      ]
    case .text, .varchar, .bpchar:
      // A character has at most four bytes. The standard has no unlimited length, so PostgreSQL reports 1 GiB.
      guard modifier >= 0 else { return ["character_octet_length": .int(1 << 30)] }
      let length = Int64(modifier) - 4
      return ["character_maximum_length": .int(length), "character_octet_length": .int(4 * length)]
    case .date: return ["datetime_precision": .int(0)]
    case .bit, .varbit: return modifier < 0 ? [:] : ["character_maximum_length": .integer(modifier)]
    case .time, .timetz, .timestamp, .timestamptz: return ["datetime_precision": .integer(modifier < 0 ? 6 : modifier)]
    case .interval:
      guard modifier >= 0 else { return ["datetime_precision": .int(6)] }
      let (fields, precision) = TypeModifier.interval(modifier)
      let written = fields.suffix.dropFirst().uppercased() + (precision.map { "(\($0))" } ?? "")
      return [
        "datetime_precision": .integer(precision ?? 6), "interval_type": fields.suffix.isEmpty ? .null : .text(written),
      ]
    default: return [:]
    }
  }

  private func identity(of column: ColumnDescriptor) -> Row {
    guard let identity = column.identity,
      case .sequence(let sequence)? = column.defaultValue?.objects.first.flatMap(catalog.relation)
    else { return ["is_identity": answer(false), "identity_cycle": answer(false)] }
    return [
      "is_identity": answer(true), "identity_generation": .text(identity == .always ? "ALWAYS" : "BY DEFAULT"),
      "identity_start": .text(String(sequence.start)), "identity_increment": .text(String(sequence.increment)),
      "identity_maximum": .text(String(sequence.maximum)), "identity_minimum": .text(String(sequence.minimum)),
      "identity_cycle": answer(sequence.cycles),
    ]
  }

  // MARK: - Constraints

  private struct Constraint {
    indirect enum Kind {
      case key(IndexDescriptor)
      case check(CheckDescriptor)
      /// The standard treats NOT NULL as a check.
      case notNull(ColumnDescriptor)
      case reference(ForeignKeyDescriptor, parentIndex: IndexDescriptor, parent: TableDescriptor)
    }

    let table: TableDescriptor
    let name: String
    let kind: Kind
  }

  private func constraints(of table: TableDescriptor) -> [Constraint] {
    var found = table.allIndexes.filter { $0.constraint != nil && !$0.isExclusion }.map {
      Constraint(table: table, name: $0.name, kind: .key($0))
    }
    found += table.checks.map { Constraint(table: table, name: $0.name, kind: .check($0)) }
    for key in table.foreignKeys {
      guard case .index(let index, let parent)? = catalog.relation(key.parentIndex) else { continue }
      found.append(Constraint(table: table, name: key.name, kind: .reference(key, parentIndex: index, parent: parent)))
    }
    return found
      + table.columns.filter(\.isNotNull).map {
        Constraint(table: table, name: NotNullName.make(table, column: $0.id), kind: .notNull($0))
      }
  }

  private func naming(_ constraint: Constraint) -> Row {
    naming("constraint", constraint.table.schema, constraint.name)
  }

  /// The constraints of the tables on which the user may do more than SELECT.
  private var constraintsOfWritableTables: [Constraint] {
    let privileges = SecurableKind.table.privileges.subtracting(.select)
    return sources.tables.filter { sees(.table($0), with: privileges) }.flatMap(constraints)
  }

  func tableConstraints() -> [Row] {
    constraintsOfWritableTables.map { constraint in
      var row = merged(naming(constraint), naming(.table(constraint.table)))
      var options = ForeignKeyOptions()
      if case .key(let index) = constraint.kind, let rule = index.conflicts {
        options = ForeignKeyOptions(isDeferrable: rule.isDeferrable, isInitiallyDeferred: rule.isInitiallyDeferred)
      }
      switch constraint.kind {
      case .key(let index) where index.isDeclaredPrimary: row["constraint_type"] = .text("PRIMARY KEY")
      case .key(let index):
        row["constraint_type"] = .text("UNIQUE")
        row["nulls_distinct"] = answer(index.nullsAreDistinct)
      case .check, .notNull: row["constraint_type"] = .text("CHECK")
      case .reference(let key, _, _):
        row["constraint_type"] = .text("FOREIGN KEY")
        options = key.options
      }
      row["is_deferrable"] = answer(options.isDeferrable)
      row["initially_deferred"] = answer(options.isInitiallyDeferred)
      row["enforced"] = answer(true)
      return row
    }
  }

  func checkConstraints() throws -> [Row] {
    try sources.tables.filter { owns(.table($0)) }.flatMap(constraints).compactMap { constraint in
      let clause: String
      switch constraint.kind {
      case .check(let check):
        clause = String(try view.definition(check, of: constraint.table, isPretty: false).dropFirst("CHECK ".count))
      case .notNull(let column): clause = "\(column.name) IS NOT NULL"
      case .key, .reference: return nil
      }
      return merged(naming(constraint), ["check_clause": .text(clause)])
    }
  }

  func keyColumns() -> [Row] {
    let tables = sources.tables.filter { sees(.table($0), with: .ofColumns) }
    return tables.flatMap(constraints).flatMap { constraint -> [Row] in
      let columns: [(id: UInt16, inParentKey: Int?)] =
        switch constraint.kind {
        case .key(let index): index.columns.map { ($0.id, nil) }
        case .reference(let key, let index, _):
          zip(key.columns, key.parentColumns).map { id, parent in (id, index.columns.firstIndex { $0.id == parent }) }
        case .check, .notNull: []
        }
      return columns.enumerated().map { position, column in
        let own: Row = [
          "column_name": .text(constraint.table.column(column.id).name), "ordinal_position": .integer(position + 1),
          "position_in_unique_constraint": column.inParentKey.map { .integer($0 + 1) } ?? .null,
        ]
        return merged(naming(constraint), naming(.table(constraint.table)), own)
      }
    }
  }

  /// Returns the columns that a constraint uses, if the user owns their table. A foreign key uses its parent's.
  private func used(by constraint: Constraint) -> (table: TableDescriptor, columns: [UInt16])? {
    let used: (table: TableDescriptor, columns: [UInt16])
    switch constraint.kind {
    case .key(let index): used = (constraint.table, index.columns.map(\.id))
    case .check(let check): used = (constraint.table, check.expression.columns)
    case .reference(let key, _, let parent): used = (parent, key.parentColumns)
    case .notNull: return nil
    }
    return owns(.table(used.table)) ? used : nil
  }

  func constraintColumns() -> [Row] {
    sources.tables.flatMap(constraints).flatMap { constraint -> [Row] in
      guard let (table, columns) = used(by: constraint) else { return [] }
      return columns.map {
        merged(naming(constraint), naming(.table(table)), ["column_name": .text(table.column($0).name)])
      }
    }
  }

  func constraintTables() -> [Row] {
    sources.tables.flatMap(constraints).compactMap { constraint in
      if case .check = constraint.kind { return nil }
      return used(by: constraint).map { merged(naming(constraint), naming(.table($0.table))) }
    }
  }

  /// The referenced constraint is null if the parent has only a unique index.
  func referentialConstraints() -> [Row] {
    constraintsOfWritableTables.compactMap { constraint in
      guard case .reference(let key, let index, let parent) = constraint.kind else { return nil }
      let own: Row = [
        "match_option": .text(key.options.matchesFull ? "FULL" : "NONE"),
        "update_rule": .text(key.options.onUpdate.sql), "delete_rule": .text(key.options.onDelete.sql),
      ]
      let unique = index.constraint == nil ? [:] : naming("unique_constraint", parent.schema, index.name)
      return merged(naming(constraint), unique, own)
    }
  }

  // MARK: - Roles and privileges

  func enabledRoles() -> [Row] {
    principal.policy.roles.filter { principal.inherits($0.name, in: view.identity.database.oid) }.map {
      ["role_name": .text($0.name)]
    }
  }

  func memberships(onlyGrantable: Bool) -> [Row] {
    let databaseOwner = principal.policy.owner(of: Securable(view.identity.database))
    let ownership = Role.Membership(role: PredefinedRole.databaseOwner.rawValue, grantor: Role.administratorName)
    return principal.policy.roles.filter { principal.inherits($0.name) }.flatMap { role in
      let memberships = role.memberships + (role.name == databaseOwner ? [ownership] : [])
      return memberships.filter { $0.isAdministrator || !onlyGrantable }.map { membership -> Row in
        [
          "grantee": .text(role.name), "role_name": .text(membership.role),
          "is_grantable": answer(membership.isAdministrator),
        ]
      }
    }
  }

  func tablePrivileges(includesPublic: Bool) -> [Row] {
    allRelations.flatMap { grants(of: SecurableKind.table.privileges, on: $0, includesPublic: includesPublic) }
  }

  /// A privilege on a table applies to each of its columns.
  func columnPrivileges(includesPublic: Bool) -> [Row] {
    allRelations.flatMap { relation in
      let object = view.access.securable(relation)
      let name = naming(relation)
      let common = grants(of: .ofColumns, on: relation, includesPublic: includesPublic)
      return relation.columns.flatMap { (column: ColumnDescriptor) -> [Row] in
        let own = grants(of: .ofColumns, on: object, column: column.id, named: name, includesPublic: includesPublic)
        return (common + own.filter { !common.contains($0) }).map { merged($0, ["column_name": .text(column.name)]) }
      }
    }
  }

  /// Returns a row for each of these privileges that one of the user's roles has granted or has been granted.
  private func grants(of privileges: Privileges, on relation: Relation, includesPublic: Bool) -> [Row] {
    grants(
      of: privileges, on: view.access.securable(relation), named: naming(relation), includesPublic: includesPublic)
  }

  private func grants(
    of privileges: Privileges, on object: Securable, column: UInt16? = nil, named name: Row, includesPublic: Bool
  ) -> [Row] {
    principal.policy.list(of: object).items(on: column).flatMap { item -> [Row] in
      let isPublic = item.grantee == AccessList.Item.everyone
      guard principal.inherits(item.grantor) || (isPublic ? includesPublic : principal.inherits(item.grantee)) else {
        return []
      }
      let grantable = principal.policy.grantable(of: item, on: object)
      return Privileges.all.filter { item.privileges.intersection(privileges).contains($0.privilege) }.map { granted in
        let own: Row = [
          "grantor": .text(item.grantor), "grantee": .text(isPublic ? "PUBLIC" : item.grantee),
          "privilege_type": .text(granted.name),
          "is_grantable": answer(grantable.contains(granted.privilege)),
          "with_hierarchy": answer(granted.privilege == .select),
        ]
        return merged(name, own)
      }
    }
  }

  // MARK: - Domains and composite types

  /// Returns the columns that describe a data type. `prefix` starts the names of those that name it.
  private func dataType(_ field: Field, prefix: String = "udt") -> Row {
    let type = field.type
    var row = merged(
      naming(prefix, type.definition?.schema ?? view.catalog.schema(providedBy: type.provider) ?? 0, type.name),
      dimensions(type, field.modifier))
    row["data_type"] = .text(type.isPlainArray ? "ARRAY" : type.dependency != nil ? "USER-DEFINED" : type.displayName)
    guard let collation = field.collation.flatMap({ view.catalog.descriptor(of: $0) }) else { return row }
    return merged(row, naming("collation", collation.schema, collation.name))
  }

  /// The column of a domain shows the underlying type, and names the domain separately.
  private func typeColumns(of column: ColumnDescriptor) -> Row {
    guard var underlying = column.type.underlying, let domain = view.catalog.typeDescriptor(column.type.oid) else {
      return dataType(column.field)
    }
    underlying.collation = column.collation
    var row = merged(dataType(underlying), naming("domain", domain.schema, domain.name))
    if domain.columns[0].isNotNull { row["is_nullable"] = answer(false) }
    return row
  }

  private func sees(_ type: TypeDescriptor, isOwned: Bool = false) -> Bool {
    if principal.inherits(type.owner) { return true }
    guard !isOwned, let definition = view.catalog.stored.userType(type.oid) else { return false }
    return !principal.privileges(on: Securable(definition, in: view.identity.database)).isEmpty
  }

  func domains(areOwned: Bool) throws -> [Row] {
    try view.sources.domains.filter { sees($0, isOwned: areOwned) }.map { (domain: TypeDescriptor) -> Row in
      var row = merged(naming("domain", domain.schema, domain.name), dataType(domain.columns[0].field))
      row["domain_default"] = try domain.columns[0].defaultValue.map { .text(try view.printer.display($0, in: nil)) }
      row["dtd_identifier"] = .text("1")
      return row
    }
  }

  func domainConstraints(areOwned: Bool) throws -> [Row] {
    var rows: [Row] = []
    for domain in view.sources.domains where sees(domain, isOwned: areOwned) {
      for check in domain.checks {
        var row = merged(naming("domain", domain.schema, domain.name), naming("constraint", domain.schema, check.name))
        row["is_deferrable"] = answer(false)
        row["initially_deferred"] = answer(false)
        row["check_clause"] = try view.constraintDefinition(check.oid, isPretty: false).map {
          .text(String($0.dropFirst("CHECK ".count)))
        }
        rows.append(row)
      }
    }
    return rows
  }

  func columnDomains() -> [Row] {
    var rows: [Row] = []
    for relation in view.sources.userRelations {
      for column in relation.columns where column.type.isDomain {
        guard let domain = column.type.definition, principal.inherits(domain.owner) else { continue }
        let table = naming("table", relation.identity.schema, relation.identity.name)
        rows.append(merged(table, naming("domain", domain.schema, domain.name), ["column_name": .text(column.name)]))
      }
    }
    return rows
  }

  func compositeTypes() -> [Row] {
    let fixed: Row = ["user_defined_type_category": .text("STRUCTURED"), "is_instantiable": answer(true)]
    return view.sources.compositeTypes.filter { sees($0) }.map {
      merged(naming("user_defined_type", $0.schema, $0.name), fixed)
    }
  }

  func attributes() -> [Row] {
    var rows: [Row] = []
    for type in view.sources.compositeTypes where sees(type) {
      for column in type.columns {
        let own: Row = [
          "attribute_name": .text(column.name), "ordinal_position": .integer(column.id), "is_nullable": answer(true),
          "dtd_identifier": .text(String(column.id)), "is_derived_reference_attribute": answer(false),
        ]
        rows.append(merged(naming("udt", type.schema, type.name), dataType(column.field, prefix: "attribute_udt"), own))
      }
    }
    return rows
  }

  // MARK: - Views that span several kinds of objects

  private var database: DatabaseDescriptor { view.transaction.database }

  private func object(_ kind: String, _ schema: OID, _ name: String) -> Row {
    merged(naming("object", schema, name), ["object_type": .text(kind)])
  }

  private func isDomain(_ type: UserType) -> Bool { view.catalog.type(type.oid)?.isDomain == true }

  func usagePrivileges(includesPublic: Bool) -> [Row] {
    let everyone: Row = [
      "grantor": .text(Role.administratorName), "grantee": .text("PUBLIC"), "privilege_type": .text("USAGE"),
      "is_grantable": answer(false),
    ]
    var rows: [Row] = []
    for collation in CollationListing.all(in: view.catalog)
    where includesPublic || principal.inherits(Role.administratorName) {
      rows.append(merged(object("COLLATION", collation.schema, collation.name), everyone))
    }
    for type in view.catalog.stored.types where isDomain(type) {
      let name = object("DOMAIN", type.schema, type.name)
      rows += grants(of: .usage, on: Securable(type, in: database), named: name, includesPublic: includesPublic)
    }
    for sequence in view.sources.sequences {
      let name = object("SEQUENCE", sequence.schema, sequence.name)
      rows += grants(
        of: .usage, on: Securable(.sequence(sequence), in: database), named: name, includesPublic: includesPublic)
    }
    return rows
  }

  func rowTypePrivileges(includesPublic: Bool) -> [Row] {
    var types = view.catalog.stored.types.filter { view.catalog.type($0.oid)?.isComposite == true && !isDomain($0) }
    for relation in view.sources.userRelations where relation.kind == .table || relation.kind == .view {
      if let type = view.catalog.rowType(of: relation).definition { types.append(type) }
    }
    return types.flatMap { type -> [Row] in
      let name = naming("udt", type.schema, type.name)
      let rows = grants(of: .usage, on: Securable(type, in: database), named: name, includesPublic: includesPublic)
      return rows.map { merged($0, ["privilege_type": .text("TYPE USAGE")]) }
    }
  }

  func viewColumns() -> [Row] {
    var rows: [Row] = []
    for stored in view.sources.views {
      for oid in Set(stored.dependencies).sorted() {
        guard let relation = view.catalog.relation(oid), principal.owns(Securable(relation, in: database)) else {
          continue
        }
        let used: [UInt16] = stored.references.filter { $0.oid == oid }.flatMap { $0.usedColumns }
        let names = merged(
          naming("view", stored.schema, stored.name), naming("table", relation.identity.schema, relation.identity.name))
        for column in relation.columns where used.contains(column.id) {
          rows.append(merged(names, ["column_name": .text(column.name)]))
        }
      }
    }
    return rows
  }

  /// Returns a row for each column, attribute, domain, parameter and result that the user can see. With `onlyArrays`, it describes
  /// the type of the elements.
  func typeUses(onlyArrays: Bool) -> [Row] {
    var rows: [Row] = []
    func add(_ uses: [(number: Int, type: SQLType)], of securable: Securable, _ name: Row) {
      guard principal.owns(securable) || !principal.privileges(on: securable).isEmpty else { return }
      for (number, type) in uses {
        if !onlyArrays {
          rows.append(merged(name, ["dtd_identifier": .text("\(number)")]))
        } else if type.isPlainArray, let element = type.element {
          let own: Row = [
            "collection_type_identifier": .text("\(number)"), "dtd_identifier": .text("a\(number)"),
            "data_type": .text(element.definition == nil ? element.displayName : "USER-DEFINED"),
          ]
          rows.append(
            merged(name, own, naming("udt", element.definition?.schema ?? SchemaDescriptor.system.oid, element.name)))
        }
      }
    }
    for relation in allRelations {
      let name = object("TABLE", relation.identity.schema, relation.identity.name)
      add(relation.columns.map { (Int($0.id), $0.type) }, of: Securable(relation, in: database), name)
    }
    for type in view.catalog.stored.types {
      let name = object(isDomain(type) ? "DOMAIN" : "USER-DEFINED TYPE", type.schema, type.name)
      add(type.kind.parts.enumerated().map { ($0 + 1, $1.type) }, of: Securable(type, in: database), name)
    }
    for routine in view.catalog.stored.routines {
      let types: [SQLType] = [routine.result] + routine.parameters.map { $0.type }
      let name = object("ROUTINE", routine.schema, "\(routine.name)_\(routine.oid)")
      add(types.enumerated().map { ($0, $1) }, of: Securable(routine, in: database), name)
    }
    return rows
  }
}

extension Relation {
  fileprivate var isView: Bool { if case .system(let table) = self { table.isView } else { kind == .view } }
}

extension AccessPolicy {
  /// Returns the privileges of an item that its grantee may pass on. A role that has the rights of the owner needs no grant option.
  func grantable(of item: AccessList.Item, on object: Securable) -> Privileges {
    let isOwner = item.grantee != AccessList.Item.everyone && Principal(item.grantee, in: self).owns(object)
    return isOwner ? item.privileges : item.grantable
  }
}
