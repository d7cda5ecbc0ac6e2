import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Computes the rows that describe user-defined routines in `pg_catalog` and in `information_schema`.
struct RoutineListing {
  typealias Row = SystemTable.Row

  static let tables: [SystemTable] = [
    table("pg_aggregate") { $0.aggregates() },
    table("routines") { $0.routines() },
    table("parameters") { try $0.parameters() },
    table("routine_privileges") { $0.privileges(includesPublic: true) },
    table("role_routine_grants") { $0.privileges(includesPublic: false) },
    table("routine_routine_usage") { $0.usedRoutines() },
    table("routine_sequence_usage") { $0.usedRelations(as: "sequence") },
    table("routine_table_usage") { $0.usedRelations(as: "table") },
    table("routine_column_usage") { $0.usedRelations(as: "table", byColumn: true) },
    table("view_routine_usage") { $0.routinesOfViews() },
    table("check_constraint_routine_usage") { $0.routinesOfChecks() },
  ]

  private static func table(_ name: String, _ rows: @escaping @Sendable (RoutineListing) throws -> [Row]) -> SystemTable
  {
    SystemTable(name) { try rows(RoutineListing($0)) }
  }

  private let view: SystemView
  private let principal: Principal

  init(_ view: SystemView) throws {
    self.view = view
    principal = try view.principal
  }

  private func securable(_ routine: RoutineDescriptor) -> Securable {
    Securable(routine, in: view.transaction.database)
  }

  // MARK: - pg_catalog

  /// Returns the row of `pg_proc`.
  func row(of routine: RoutineDescriptor) throws -> Row {
    let printer = RoutinePrinter(routine, view)
    var function = PostgresFunction(
      oid: routine.oid, name: routine.name, kind: String(routine.kind.rawValue.prefix(1)),
      volatility: String(routine.volatility.rawValue.prefix(1)),
      parallelSafety: String(routine.parallelSafety.rawValue.prefix(1)), isStrict: routine.isStrict,
      isLeakproof: routine.isLeakproof, returnsSet: routine.returnsSet, result: routine.result.oid, parameters: [])
    for (position, parameter) in routine.parameters.enumerated() {
      if parameter.mode == .variadic { function.variadic = parameter.type.variadicElement?.oid ?? 0 }
      function.parameters.append(
        PostgresFunction.Parameter(
          type: parameter.type.oid, mode: parameter.mode, name: parameter.name ?? "",
          defaultValue: try printer.defaultValue(at: position)))
    }
    var row = SystemTable.functionRow(function)
    row["pronamespace"] = .integer(routine.schema)
    row["proowner"] = SystemView.roleOID(routine.owner)
    row["prolang"] = .integer(BuiltInLanguage(of: routine).rawValue)
    row["procost"] = .float(Double(Float(routine.cost)))
    row["prorows"] = .float(Double(Float(routine.rows)))
    row["prosecdef"] = .bool(routine.isSecurityDefiner)
    row["prosrc"] = .text(source(of: routine))
    row["proacl"] = try view.accessList(of: securable(routine))
    if routine.bodyForm != .string { row["prosqlbody"] = .text(routine.source) }
    if !routine.settings.isEmpty {
      row["proconfig"] = .list(routine.settings.map { .text("\($0.name)=\($0.value)") }, of: .text)
    }
    return row
  }

  private func source(of routine: RoutineDescriptor) -> String {
    routine.kind == .aggregate ? "aggregate_dummy" : routine.bodyForm == .string ? routine.source : ""
  }

  private func aggregates() -> [Row] {
    view.sources.routines.compactMap { routine -> Row? in
      guard let aggregate = routine.aggregate else { return nil }
      var row: Row = ["aggkind": .text("n"), "aggmfinalmodify": .text("r")]
      row["aggfnoid"] = .integer(routine.oid)
      row["aggcombinefn"] = aggregate.combineFunction.map { .integer($0.oid) }
      row["aggsortop"] = aggregate.sortOperator.map { .integer($0) }
      row["aggminvtransfn"] = routine.movingAggregate?.inverse.map { .integer($0.oid) }
      describe(aggregate, prefix: "agg", in: &row)
      if let moving = routine.movingAggregate { describe(moving, prefix: "aggm", in: &row) }
      return row
    }
  }

  private func describe(_ aggregate: AggregateDescriptor, prefix: String, in row: inout Row) {
    let effect: FinalEffect = aggregate.finalEffect ?? .readOnly
    row[prefix + "transfn"] = .integer(aggregate.transition.oid)
    row[prefix + "finalfn"] = aggregate.finalFunction.map { .integer($0.oid) }
    row[prefix + "finalextra"] = .bool(aggregate.passesInputsToFinal)
    row[prefix + "finalmodify"] = .text(effect == .readOnly ? "r" : effect == .shareable ? "s" : "w")
    row[prefix + "transtype"] = .integer(aggregate.stateType.oid)
    row[prefix + "transspace"] = .integer(aggregate.stateBytes ?? 0)
    row[prefix + "initval"] = aggregate.initialValue.map(Datum.text)
  }

  // MARK: - information_schema

  private func owns(_ routine: RoutineDescriptor) -> Bool { principal.owns(securable(routine)) }
  private func answer(_ isTrue: Bool) -> Datum { .text(isTrue ? "YES" : "NO") }

  private var accessible: [RoutineDescriptor] {
    view.sources.routines.filter { owns($0) || !principal.privileges(on: securable($0)).isEmpty }
  }

  /// Returns the columns that name a routine. Its *specific name* is unique, because it ends with the OID.
  private func naming(_ routine: RoutineDescriptor) -> Row {
    let suffix = "_\(routine.oid)"
    let specificName: String = routine.name.truncated(toBytes: 63 - suffix.count) + suffix
    let schema = view.schemaName(routine.schema)
    return [
      "specific_schema": schema, "specific_name": .text(specificName), "routine_schema": schema,
      "routine_name": .text(routine.name),
    ]
  }

  private func describe(_ type: SQLType, prefix: String, in row: inout Row) {
    let isArray = type.element != nil && !type.isDomain
    row["data_type"] = .text(isArray ? "ARRAY" : type.definition == nil ? type.displayName : "USER-DEFINED")
    row[prefix + "_schema"] = .text(type.definition?.schemaName ?? SchemaDescriptor.system.name)
    row[prefix + "_name"] = .text(type.name)
  }

  private func routines() -> [Row] {
    accessible.map { routine -> Row in
      let language = BuiltInLanguage(of: routine)
      var row = naming(routine)
      if routine.kind != .aggregate { row["routine_type"] = .text(routine.kind.rawValue.uppercased()) }
      if routine.kind != .procedure {
        describe(routine.result, prefix: "type_udt", in: &row)
        row["dtd_identifier"] = .text("0")
        row["is_null_call"] = answer(routine.isStrict)
      }
      if owns(routine) { row["routine_definition"] = .text(source(of: routine)) }
      row["routine_body"] = .text(language == .sql ? "SQL" : "EXTERNAL")
      row["external_language"] = .text(language.name.uppercased())
      row["parameter_style"] = .text("GENERAL")
      row["is_deterministic"] = answer(routine.volatility == .immutable)
      row["sql_data_access"] = .text("MODIFIES")
      row["schema_level_routine"] = answer(true)
      row["max_dynamic_result_sets"] = .int(0)
      row["security_type"] = .text(routine.isSecurityDefiner ? "DEFINER" : "INVOKER")
      row["as_locator"] = answer(false)
      row["is_udt_dependent"] = answer(false)
      return row
    }
  }

  private func parameters() throws -> [Row] {
    var rows: [Row] = []
    for routine in accessible {
      for (position, parameter) in routine.parameters.enumerated() {
        var row = naming(routine)
        describe(parameter.type, prefix: "udt", in: &row)
        row["ordinal_position"] = .integer(position + 1)
        row["dtd_identifier"] = .text(String(position + 1))
        row["parameter_mode"] = .text(parameter.mode == .inputOutput ? "INOUT" : parameter.mode.isInput ? "IN" : "OUT")
        row["parameter_name"] = parameter.name.map(Datum.text)
        row["is_result"] = answer(false)
        row["as_locator"] = answer(false)
        if owns(routine) {
          row["parameter_default"] = try RoutinePrinter(routine, view).defaultValue(at: position).map(Datum.text)
        }
        rows.append(row)
      }
    }
    return rows
  }

  private func privileges(includesPublic: Bool) -> [Row] {
    var rows: [Row] = []
    for routine in view.sources.routines {
      for item in principal.policy.list(of: securable(routine)).items {
        let isPublic = item.grantee == AccessList.Item.everyone
        guard includesPublic && isPublic || principal.inherits(item.grantor) || principal.inherits(item.grantee) else {
          continue
        }
        var row = naming(routine)
        row["grantor"] = .text(item.grantor)
        row["grantee"] = .text(isPublic ? "PUBLIC" : item.grantee)
        row["privilege_type"] = .text("EXECUTE")
        row["is_grantable"] = answer(!principal.policy.grantable(of: item, on: securable(routine)).isEmpty)
        rows.append(row)
      }
    }
    return rows
  }

  /// Returns the names of the objects that are routines of the current role.
  private func ownedRoutines(among objects: [OID]) -> [Row] {
    Set(objects).sorted().compactMap { view.catalog.routine($0) }.filter(owns).map(naming)
  }

  private func usedRoutines() -> [Row] {
    view.sources.routines.filter { $0.kind != .aggregate }.flatMap { routine -> [Row] in
      ownedRoutines(among: routine.usedObjects).map { used -> Row in
        var row = naming(routine)
        row["routine_schema"] = used["specific_schema"]
        row["routine_name"] = used["specific_name"]
        return row
      }
    }
  }

  private func usedRelations(as noun: String, byColumn: Bool = false) -> [Row] {
    var rows: [Row] = []
    for routine in view.sources.routines {
      for oid in Set(routine.usedObjects).sorted() {
        guard let relation = view.catalog.relation(oid), (relation.kind == .sequence) == (noun == "sequence"),
          principal.owns(view.access.securable(relation))
        else { continue }
        var row = naming(routine)
        row[noun + "_schema"] = view.schemaName(relation.identity.schema)
        row[noun + "_name"] = .text(relation.identity.name)
        if !byColumn { rows.append(row) }
        let used: [UInt16] = routine.references.filter { $0.oid == oid }.flatMap { $0.usedColumns }
        for column in relation.columns where byColumn && used.contains(column.id) {
          var columnRow = row
          columnRow["column_name"] = .text(column.name)
          rows.append(columnRow)
        }
      }
    }
    return rows
  }

  private func usage(of objects: [OID], by noun: String, named name: String, in schema: OID) -> [Row] {
    ownedRoutines(among: objects).map { used -> Row in
      var row = used
      row[noun + "_schema"] = view.schemaName(schema)
      row[noun + "_name"] = .text(name)
      return row
    }
  }

  private func routinesOfViews() -> [Row] {
    view.sources.views.flatMap { usage(of: $0.references.map(\.oid), by: "table", named: $0.name, in: $0.schema) }
  }

  private func routinesOfChecks() -> [Row] {
    view.sources.tables.flatMap { table -> [Row] in
      table.checks.flatMap { usage(of: $0.expression.objects, by: "constraint", named: $0.name, in: table.schema) }
    }
  }
}

/// The rows of `pg_language`. The raw values are their OIDs.
enum BuiltInLanguage: OID, CaseIterable {
  case `internal` = 12
  case c = 13
  case sql = 14
  case plpgsql = 13_563

  init(of routine: RoutineDescriptor) {
    self =
      routine.kind == .aggregate ? .internal : routine.language == .sql ? .sql : routine.language == .c ? .c : .plpgsql
  }

  var name: String {
    switch self {
    case .internal: "internal"
    case .c: "c"
    case .sql: "sql"
    case .plpgsql: "plpgsql"
    }
  }

  /// Whether every role may use it.
  var isTrusted: Bool { self == .sql || self == .plpgsql }
}
