import FSSQLCatalog
import FSSQLFunctions
import FSSQLPlanner
import FSSQLSession
import FSSQLTypes

/// Describes one statistics object for the system tables, psql and pg_dump.
struct StatisticsListing {
  private let object: AddOnDescriptor
  private let definition: StatisticsDefinition
  private let table: TableDescriptor
  private let view: SystemView

  static let tables: [SystemTable] = [
    SystemTable("pg_statistic_ext") { view in all(view).map { $0.definitionRow } },
    SystemTable("pg_statistic_ext_data") { view in
      try view.access.require("permission denied for table pg_statistic_ext_data") { $0.isSuperuser }
      return all(view).compactMap { $0.dataRow }
    },
    SystemTable("pg_stats_ext") { view in try all(view).compactMap { try $0.groupRow() } },
    SystemTable("pg_stats_ext_exprs") { view in try all(view).flatMap { try $0.expressionRows() } },
  ]

  static func addFunctions(to functions: inout FunctionTable) {
    func add(_ name: String, _ result: SQLType, _ body: @escaping @Sendable (StatisticsListing) throws -> Datum) {
      functions.add(name, [.oid], result, .stable) { call in
        let view = SystemView(session: call.session, names: try call.session.names())
        return try view.catalog.addOn(OID(call[0].int)).flatMap { StatisticsListing($0, view) }.map(body) ?? .null
      }
    }
    add("pg_get_statisticsobjdef", .text) { .text(try $0.statement()) }
    add("pg_get_statisticsobjdef_columns", .text) { .text(try $0.keys()) }
    add("pg_get_statisticsobjdef_expressions", .textArray) { list(try $0.expressions(), of: .text) }
    add("pg_statistics_obj_is_visible", .bool) { .bool($0.view.names.isVisible($0.object)) }
  }

  private init?(_ object: AddOnDescriptor, _ view: SystemView) {
    guard let definition = object.statistics, let table = view.catalog.table(definition.table) else { return nil }
    self.object = object
    self.definition = definition
    self.table = table
    self.view = view
  }

  private static func all(_ view: SystemView) -> [StatisticsListing] {
    view.catalog.stored.addOns.compactMap { StatisticsListing($0, view) }
  }

  private static func list(_ items: [String], of type: SQLType) -> Datum {
    items.isEmpty ? .null : .list(items.map(Datum.text), of: type)
  }

  // MARK: - The definition

  private var columnNames: [String] { table.columns.filter { definition.columns.contains($0.id) }.map { $0.name } }

  private var kinds: Datum {
    let letters: [String] = definition.kinds.map { $0 == .ndistinct ? "d" : $0 == .dependencies ? "f" : "m" }
    return Self.list(letters + (definition.expressions.isEmpty ? [] : ["e"]), of: .byte)
  }

  private var definitionRow: SystemTable.Row {
    let texts = definition.expressions.map { $0.text }
    return [
      "oid": .integer(object.oid), "stxrelid": .integer(table.oid), "stxname": .text(object.name),
      "stxnamespace": .integer(object.schema), "stxowner": SystemView.roleOID(object.owner),
      "stxstattarget": .integer(definition.target), "stxkind": kinds,
      "stxkeys": .array(SQLArray(definition.columns.map { Datum.integer($0) }, of: .int2, lowerBound: 0)),
      "stxexprs": texts.isEmpty ? .null : .text("ROW(\(texts.joined(separator: ", ")))"),
    ]
  }

  private func expressions() throws -> [String] {
    try definition.expressions.map { try view.printer.display($0, in: table) }
  }

  private func keys() throws -> String {
    let computed = try definition.expressions.map { try view.printer.key($0, in: table, isPretty: true).text }
    return (columnNames.map(Quoting.identifier) + computed).joined(separator: ", ")
  }

  private func statement() throws -> String {
    let name = [view.catalog.schema(object.schema)?.name ?? "", object.name].map(Quoting.identifier).joined(
      separator: ".")
    let isDefault = definition.kinds.isEmpty || definition.kinds == StatisticsDefinition.Kind.allCases
    let kinds = isDefault ? "" : " (\(definition.kinds.map { $0.rawValue }.joined(separator: ", ")))"
    return "CREATE STATISTICS \(name)\(kinds) ON \(try keys()) FROM \(view.names.displayName(Relation.table(table)))"
  }

  // MARK: - The measurements

  private var statistics: TableStatistics? { view.catalog.stored.statistics(of: table.oid) }

  /// An object with a single expression has no group, so it gets an empty one once that expression has been measured.
  private var group: GroupStatistics? {
    guard let statistics else { return nil }
    guard definition.kinds.isEmpty else { return statistics.groups?.first { $0.object == object.oid } }
    let id = definition.expressions.first.flatMap { statistics.id(ofExpression: $0.text) }
    return id.flatMap(statistics.measuredColumn).map { _ in GroupStatistics(object.oid, keys: []) }
  }

  /// Returns the counts and the dependencies in PostgreSQL's notation, in which expressions have negative numbers.
  private func texts(of group: GroupStatistics) -> (counts: Datum, dependencies: Datum) {
    func numbers(_ keys: [UInt16]) -> String {
      keys.map { key -> String in
        let position = group.keys.firstIndex(of: key) ?? 0
        return String(position < definition.columns.count ? Int(key) : definition.columns.count - position - 1)
      }.joined(separator: ", ")
    }
    func braces(_ members: [String]) -> Datum {
      members.isEmpty ? .null : .text("{\(members.joined(separator: ", "))}")
    }
    let counts: [String] = group.distinctCounts.sorted { $0.keys.count < $1.keys.count }.map {
      "\"\(numbers($0.keys))\": \(Int(exactly: $0.count) ?? 0)"
    }
    let dependencies: [String] = group.dependencies.map {
      let degree = Numeric(UInt64(exactly: ($0.degree * 1e6).rounded()) ?? 0, scale: 6)
      return "\"\(numbers($0.determinants)) => \(numbers([$0.dependent]))\": \(String(utf8: degree.text))"
    }
    return (braces(counts), braces(dependencies))
  }

  private var dataRow: SystemTable.Row? {
    guard let (counts, dependencies) = group.map(texts) else { return nil }
    return [
      "stxoid": .integer(object.oid), "stxdinherit": .bool(table.isPartitioned), "stxdndistinct": counts,
      "stxddependencies": dependencies,
    ]
  }

  /// Returns the columns that both views have. Returns nil unless the user owns the table and can read all its rows.
  private func viewRow() throws -> SystemTable.Row? {
    let principal = try view.principal
    guard principal.owns(view.access.securable(.table(table))),
      principal.policies(of: table, in: view.identity.database.oid) == nil
    else { return nil }
    return [
      "schemaname": view.schemaName(table.schema), "tablename": .text(table.name),
      "statistics_schemaname": view.schemaName(object.schema), "statistics_name": .text(object.name),
      "statistics_owner": .text(object.owner), "inherited": .bool(table.isPartitioned),
    ]
  }

  private func groupRow() throws -> SystemTable.Row? {
    guard let group, var row = try viewRow() else { return nil }
    let (counts, dependencies) = texts(of: group)
    row["attnames"] = Self.list(columnNames, of: .name)
    row["exprs"] = Self.list(try expressions(), of: .text)
    row["kinds"] = kinds
    row["n_distinct"] = counts
    row["dependencies"] = dependencies
    if !group.commonCombinations.isEmpty {
      row["most_common_freqs"] = .list(group.commonCombinations.map { .float($0.share) }, of: .float8)
      row["most_common_base_freqs"] = .list(group.commonCombinations.map { .float($0.baseShare) }, of: .float8)
    }
    return row
  }

  private func expressionRows() throws -> [SystemTable.Row] {
    guard let shared = try viewRow() else { return [] }
    return try zip(definition.expressions, expressions()).map { stored, text in
      let type = try view.printer.bind(stored, in: table, isPretty: false).0.type
      var row = shared
      row["expr"] = .text(text)
      for name in ["null_frac", "avg_width", "n_distinct", "correlation"] { row[name] = Datum.null }
      guard let statistics,
        let known = DistributionListing.measurements(
          of: statistics.id(ofExpression: stored.text), type: type, in: statistics)
      else { return row }
      row.assign(known)
      return row
    }
  }
}
