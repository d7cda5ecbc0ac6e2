import FSSQLCatalog
import FSSQLTypes

// The system tables that describe functions, operators, casts and languages.

extension SystemTable {
  static let routineTables: [SystemTable] = [
    SystemTable(
      "pg_proc", keys: ["oid": .source, "proname": .routineName],
      builtInRows: { _ in
        let revocable: [OID] = RevocableFunctions.all.map { $0.oid }
        return ImplementedBuiltins.functions.filter { !revocable.contains($0.oid) }.map(functionRow)
      },
      rows: { view in
        let routines = view.sources.routines
        var rows: [Row] = try RevocableFunctions.all.map { try revocableRow($0, view) }
        if view.version != .v15 { rows += ImplementedBuiltins.newerFunctions.map(functionRow) }
        return try routines.isEmpty ? rows : rows + routines.map(RoutineListing(view).row)
      }),
    SystemTable(
      "pg_operator", builtInRows: { _ in ImplementedBuiltins.operators.map(operatorRow) },
      rows: { OperatorListing($0.catalog).operators }),
    SystemTable(
      "pg_cast", builtInRows: { _ in ImplementedBuiltins.casts.map(castRow) },
      rows: { OperatorListing($0.catalog).casts }),
    builtIn("pg_language") { _ in
      BuiltInLanguage.allCases.map { language -> Row in
        func function(_ role: String) -> Datum {
          .integer(PostgresBuiltins.functions(named: "\(language.name)_\(role)").first?.oid ?? 0)
        }
        return [
          "oid": .integer(language.rawValue), "lanname": .text(language.name), "lanowner": owner,
          "lanispl": .bool(language == .plpgsql), "lanpltrusted": .bool(language.isTrusted),
          "lanplcallfoid": function("call_handler"), "laninline": function("inline_handler"),
          "lanvalidator": function("validator"),
        ]
      }
    },
  ]

  /// Defines a table whose rows never change, and so are computed once.
  private static func builtIn(_ name: String, rows: @escaping MakeRows) -> SystemTable {
    SystemTable(name, builtInRows: rows) { _ in [] }
  }

  static func functionRow(_ function: PostgresFunction) -> Row {
    let parameters = function.parameters
    let inputs = function.inputs.map { Datum.integer($0.type) }
    let defaults = parameters.compactMap(\.defaultValue)
    var row: Row = [
      "oid": .integer(function.oid), "proname": .text(function.name),
      "pronamespace": .integer(SchemaDescriptor.system.oid), "proowner": owner,
      "prolang": .integer(BuiltInLanguage.internal.rawValue),
      "procost": .float(Double(function.cost)), "prorows": .float(Double(function.rows)),
      "provariadic": .integer(function.variadic), "prokind": .text(function.kind),
      "proleakproof": .bool(function.isLeakproof), "proisstrict": .bool(function.isStrict),
      "proretset": .bool(function.returnsSet), "provolatile": .text(function.volatility),
      "proparallel": .text(function.parallelSafety), "pronargs": .integer(inputs.count),
      "pronargdefaults": .integer(defaults.count), "prorettype": .integer(function.result),
      "proargtypes": .array(SQLArray(inputs, of: .oid, lowerBound: 0)), "prosrc": .text(function.name),
    ]
    if parameters.contains(where: { $0.mode != .input }) {
      row["proallargtypes"] = .list(parameters.map { .integer($0.type) }, of: .oid)
      row["proargmodes"] = .list(parameters.map { .text($0.mode.rawValue) }, of: .byte)
    }
    if parameters.contains(where: { !$0.name.isEmpty }) {
      row["proargnames"] = .list(parameters.map { .text($0.name) }, of: .text)
    }
    if !defaults.isEmpty { row["proargdefaults"] = .text(defaults.joined(separator: ", ")) }
    return row
  }

  private static func revocableRow(_ function: PostgresFunction, _ view: SystemView) throws -> Row {
    var row = functionRow(function)
    if view.wantedColumns.contains("proacl") {
      row["proacl"] = try view.accessList(of: Securable(builtIn: function, in: view.transaction.database))
    }
    return row
  }

  private static func castRow(_ cast: PostgresCast) -> Row {
    [
      "oid": .integer(cast.oid), "castsource": .integer(cast.source), "casttarget": .integer(cast.target),
      "castfunc": .integer(cast.function), "castcontext": .text(cast.contextLetter), "castmethod": .text(cast.method),
    ]
  }

  private static func operatorRow(_ operation: PostgresOperator) -> Row {
    [
      "oid": .integer(operation.oid), "oprname": .text(operation.name),
      "oprnamespace": .integer(SchemaDescriptor.system.oid), "oprowner": owner,
      "oprkind": .text(operation.left == 0 ? "l" : "b"), "oprcanmerge": .bool(operation.canMerge),
      "oprcanhash": .bool(operation.canHash), "oprleft": .integer(operation.left),
      "oprright": .integer(operation.right), "oprresult": .integer(operation.result),
      "oprcom": .integer(ImplementedBuiltins.operator(operation.commutator)?.oid ?? 0),
      "oprnegate": .integer(ImplementedBuiltins.operator(operation.negator)?.oid ?? 0),
      "oprcode": .integer(operation.function),
    ]
  }
}
