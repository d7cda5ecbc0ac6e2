import FSEncoding
import FSSQLCatalog
import FSSQLFunctions
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// One call of a function with which a dump of PostgreSQL 18 or 19 restores the planner's statistics, or of one that clears them
/// (Docs/Decisions/0384).
///
/// What the planner has no use for is accepted and dropped: the numbers of pages, correlations, the statistics of elements and of
/// ranges, and those of a table together with its inheritors.
struct StatisticsImport {
  private typealias Change = @Sendable (StatisticsImport, inout TableStatistics) throws -> Void

  private let arguments: StatisticsArguments
  private let relation: Relation
  private let table: TableDescriptor
  private let view: SystemView

  // MARK: - The functions

  private static let realArray = SQLType.float4.array ?? .anyArray
  private static let doubleArray = SQLType.float8.array ?? .anyArray

  /// The arguments that describe a column or an expression, and that the planner uses.
  private static let distribution: StatisticsArguments.Types = [
    ("null_frac", .float4), ("avg_width", .int4), ("n_distinct", .float4), ("most_common_vals", .text),
    ("most_common_freqs", realArray), ("histogram_bounds", .text),
  ]

  static func addFunctions(to functions: inout FunctionTable) {
    let traits: Function.Traits = [.volatile, .acceptsNull, .runsStatements]
    func addRestoring(_ kind: String, _ own: StatisticsArguments.Types, _ change: @escaping Change) {
      let types: StatisticsArguments.Types = [("schemaname", .text), ("relname", .text)] + own
      functions.add("pg_restore_\(kind)_stats", [.any], .bool, traits.union(.variadic)) { call in
        .bool(try run(call, change) { try StatisticsArguments(call, pairsOf: types) })
      }
    }
    func addClearing(_ kind: String, _ own: [String], _ change: @escaping Change) {
      let names = ["schemaname", "relname"] + own
      functions.add("pg_clear_\(kind)_stats", names.map { $0 == "inherited" ? .bool : .text }, .void, traits) { call in
        _ = try run(call, change) { StatisticsArguments(call, named: names) }
        return .bytes([])
      }
    }
    let ofRelations: StatisticsArguments.Types = [
      ("reltuples", .float4), ("relpages", .int4), ("relallvisible", .int4), ("relallfrozen", .int4),
    ]
    let ofAttributes: StatisticsArguments.Types = [
      ("attname", .text), ("attnum", .int2), ("inherited", .bool), ("correlation", .float4),
      ("most_common_elems", .text),
      ("most_common_elem_freqs", realArray), ("elem_count_histogram", realArray), ("range_length_histogram", .text),
      ("range_empty_frac", .float4), ("range_bounds_histogram", .text),
    ]
    let ofObjects: StatisticsArguments.Types = [
      ("statistics_schemaname", .text), ("statistics_name", .text), ("inherited", .bool), ("n_distinct", .text),
      ("dependencies", .text), ("most_common_vals", .textArray), ("most_common_freqs", doubleArray),
      ("most_common_base_freqs", doubleArray), ("exprs", .jsonb),
    ]
    addRestoring("relation", ofRelations) { $0.restoreRows(in: &$1) }
    addRestoring("attribute", ofAttributes + distribution) { try $0.restoreAttribute(in: &$1) }
    addRestoring("extended", ofObjects) { try $0.restoreObject(in: &$1) }
    addClearing("relation", []) { if $0.relation.kind != .index { $1.restore(rows: -1) } }
    addClearing("attribute", ["attname", "inherited"]) { try $0.clearAttribute(in: &$1) }
    addClearing("extended", ["statistics_schemaname", "statistics_name", "inherited"]) { try $0.clearObject(in: &$1) }
  }

  /// Returns false if there has been a warning.
  private static func run(_ call: Call, _ change: Change, _ readArguments: () throws -> StatisticsArguments) throws
    -> Bool
  {
    let session = call.session
    return try session.routines.changingCatalog { () throws -> Bool in
      let arguments = try readArguments()
      let name = try Syntax.Name(
        schema: arguments.required("schemaname").string, name: arguments.required("relname").string)
      try session.node.engine.definitions.changeStatistics(of: name, session) { relation, statistics in
        let view = SystemView(session: session, names: session.cachedNames)
        guard let table = view.catalog.table(statistics.table) else { preconditionFailure("the table is locked") }
        try change(StatisticsImport(arguments: arguments, relation: relation, table: table, view: view), &statistics)
      }
      return arguments.areAllUsed
    }
  }

  /// Whether the argument `inherited` selects the one set of statistics that the table has. Either value does for a partitioned
  /// table, which may be a plain one in the dump's database.
  private func selectsOwnStatistics() throws -> Bool {
    try !arguments.required("inherited").isTrue || table.isPartitioned
  }

  // MARK: - Tables and columns

  private func restoreRows(in statistics: inout TableStatistics) {
    guard let rows = arguments.number("reltuples") else { return }
    guard rows >= -1 else { return arguments.warn("argument \"reltuples\" must not be less than -1.0") }
    if relation.kind != .index { statistics.restore(rows: rows) }
  }

  /// Finds the column of the table or of the index. Throws 42703, 22023, or 0A000 for a system column.
  private func attribute() throws -> (column: ColumnDescriptor, expression: String?) {
    let name = arguments["attname"]?.string
    let number = arguments["attnum"]?.int
    guard (name == nil) != (number == nil) else {
      throw SQLError.invalidParameter("must specify either \"attname\" or \"attnum\"")
    }
    var columns = table.columns
    var expressions: [String?] = []
    if case .index(let index, _) = relation {
      columns = try view.columns(of: index, in: table)
      expressions = index.columns.map { $0.expression?.text }
    } else if SystemColumnNames.all.contains(name ?? "") || (-6..<0).contains(number ?? 0) {
      throw SQLError.unsupported("changing the statistics of a system column")
    }
    guard let position = columns.firstIndex(where: { $0.name === name || Int64($0.id) == number }) else {
      let column = name.map { "\"\($0)\"" } ?? String(number ?? 0)
      throw SQLError(.undefinedColumn, "column \(column) of relation \"\(relation.identity.name)\" does not exist")
    }
    return (columns[position], position < expressions.count ? expressions[position] : nil)
  }

  private func restoreAttribute(in statistics: inout TableStatistics) throws {
    let (column, expression) = try attribute()
    // A plain column of an index has the statistics of the table's column.
    guard try selectsOwnStatistics(), expression != nil || relation.kind != .index else { return }
    let id = expression.map { statistics.addExpression($0) } ?? column.id
    try restoreDistribution(of: id, type: column.type, in: &statistics)
  }

  private func clearAttribute(in statistics: inout TableStatistics) throws {
    _ = try arguments.required("attname")
    let (column, expression) = try attribute()
    guard try selectsOwnStatistics() else { return }
    let id = relation.kind == .index ? expression.flatMap(statistics.id(ofExpression:)) : column.id
    statistics.columns.removeAll { $0.id == id }
  }

  /// Applies the arguments of `distribution`. The others keep their values.
  private func restoreDistribution(of id: UInt16, type: SQLType, in statistics: inout TableStatistics) throws {
    let rows = statistics.rows
    let detail = TableStatistics.detail(columnCount: table.columns.count + (statistics.expressions?.count ?? 0))
    try statistics.changeColumn(id) { column in
      if let share = arguments.number("null_frac") { column.nullShare = max(0, min(1, share)) }
      if let width = arguments["avg_width"] { column.restore(width: width.index, of: type) }
      if let distinct = arguments.number("n_distinct") { column.restore(distinct: distinct, tableRows: rows) }
      if let bounds = try arguments.list("histogram_bounds", of: type) {
        column.restore(histogram: bounds, detail: detail)
      }
      guard arguments.hasAll(["most_common_vals", "most_common_freqs"]),
        let shares = arguments.shares("most_common_freqs"),
        let values = try arguments.list("most_common_vals", of: type)
      else { return }
      guard values.count == shares.count else {
        return arguments.warn("there must be one frequency for each common value")
      }
      column.restore(commonValues: values, shares: shares, detail: detail)
    }
  }

  // MARK: - Statistics objects

  /// Returns nil if there is nothing to change, with a warning unless the table has this object.
  private func object() throws -> (oid: OID, definition: StatisticsDefinition)? {
    let schema = try arguments.required("statistics_schemaname").string
    let name = try arguments.required("statistics_name").string
    let isSelected = try selectsOwnStatistics()
    let objects = view.catalog.statisticsObjects(of: relation.identity.oid)
    guard
      let found = objects.first(where: {
        $0.object.name === name && view.catalog.schema($0.object.schema)?.name === schema
      })
    else {
      arguments.warn("relation \"\(relation.identity.name)\" has no extended statistics object \"\(schema).\(name)\"")
      return nil
    }
    return isSelected ? (found.object.oid, found.definition) : nil
  }

  private func clearObject(in statistics: inout TableStatistics) throws {
    guard let (oid, definition) = try object() else { return }
    statistics.groups?.removeAll { $0.object == oid }
    // An index shares the statistics of its expressions.
    let indexed: [String] = table.indexes.flatMap { $0.columns }.compactMap { $0.expression?.text }
    let ids = definition.expressions.filter { !indexed.contains(exactly: $0.text) }.compactMap {
      statistics.id(ofExpression: $0.text)
    }
    statistics.columns.removeAll { ids.contains($0.id) }
  }

  private func restoreObject(in statistics: inout TableStatistics) throws {
    guard let (oid, definition) = try object() else { return }
    let keys: [UInt16] = definition.columns + definition.expressions.map { statistics.addExpression($0.text) }
    let computed: [SQLType] = try definition.expressions.map {
      try view.printer.bind($0, in: table, isPretty: false).0.type
    }
    var group = statistics.groups?.first { $0.object == oid } ?? GroupStatistics(oid, keys: keys)
    let restorer = GroupImport(arguments: arguments, definition: definition, keys: keys)
    restorer.restoreDistinctCounts(in: &group)
    restorer.restoreDependencies(in: &group)
    try restorer.restoreCombinations(of: definition.columns.map { table.column($0).type } + computed, in: &group)
    if keys.count > 1 { statistics.groups = (statistics.groups ?? []).filter { $0.object != oid } + [group] }
    try restoreExpressions(Array(keys.suffix(computed.count)), of: computed, in: &statistics)
  }

  /// The argument `exprs` has an element for each expression: null, or an object with the arguments of `distribution` as strings.
  private func restoreExpressions(_ ids: [UInt16], of types: [SQLType], in statistics: inout TableStatistics) throws {
    guard let given = arguments["exprs"] else { return }
    guard let elements = JSONValue.elements(in: given.jsonb.withView { $0.text }), elements.count == ids.count else {
      return arguments.warn("argument \"exprs\" must be an array with one element for each expression")
    }
    for (position, element) in elements.enumerated() where element != .null {
      for (name, type) in Self.distribution {
        arguments[name] = nil
        guard case .string(let text)? = element.member(name) else { continue }
        arguments[name] = try arguments.parse([.text(text)], as: [type], for: name)?.first
      }
      try restoreDistribution(of: ids[position], type: types[position], in: &statistics)
    }
  }
}

/// Reads the measurements of a statistics object, in the formats of PostgreSQL 19.
private struct GroupImport {
  let arguments: StatisticsArguments
  let definition: StatisticsDefinition
  /// The ids of the columns, followed by those of the expressions.
  let keys: [UInt16]

  /// More than an object with the most keys can have.
  private static let itemsMax = 1_024

  /// Reads `[{"attributes": [1, -1], "ndistinct": 4}, …]`.
  func restoreDistinctCounts(in group: inout GroupStatistics) {
    let counts = items("n_distinct", kind: .ndistinct) { item, keys -> (keys: [UInt16], count: Double)? in
      guard keys.count > 1, let count = item.member("ndistinct")?.finiteNumber, count >= 0 else { return nil }
      return (keys, count.rounded())
    }
    if let counts { group.restore(distinctCounts: counts) }
  }

  /// Reads `[{"attributes": [1], "dependency": 2, "degree": 0.5}, …]`.
  func restoreDependencies(in group: inout GroupStatistics) {
    let dependencies = items("dependencies", kind: .dependencies) {
      item, keys -> (determinants: [UInt16], dependent: UInt16, degree: Double)? in
      guard let dependent = item.member("dependency").flatMap(key), !keys.contains(dependent),
        let degree = item.member("degree")?.finiteNumber, (0...1).contains(degree)
      else { return nil }
      return (keys, dependent, degree)
    }
    if let dependencies { group.restore(dependencies: dependencies) }
  }

  /// The values are texts in two dimensions, with a row for each combination. `types` are those of the keys.
  func restoreCombinations(of types: [SQLType], in group: inout GroupStatistics) throws {
    guard arguments.hasAll(["most_common_vals", "most_common_freqs", "most_common_base_freqs"]),
      allows("most_common_vals", kind: .mcv), let texts = arguments["most_common_vals"]?.array,
      let shares = arguments.shares("most_common_freqs"), let baseShares = arguments.shares("most_common_base_freqs")
    else { return }
    let width = keys.count
    guard texts.inner.map({ $0.count }) == [width], texts.elements.count == shares.count * width,
      baseShares.count == shares.count
    else { return arguments.warn("there must be \(width) values and two frequencies for each common combination") }
    guard let values = try arguments.parse(texts.elements, as: types, for: "most_common_vals") else { return }
    group.restore(
      combinations: shares.indices.map { row in
        (Array(values[(row * width)...].prefix(width)), shares[row], baseShares[row])
      })
  }

  private func allows(_ name: String, kind: StatisticsDefinition.Kind) -> Bool {
    if definition.kinds.contains(kind) { return true }
    arguments.warn("cannot specify \"\(name)\", because the statistics object lacks the kind \(kind.rawValue)")
    return false
  }

  /// Converts each element of an argument, given the distinct keys in its member `attributes`. Returns nil, with a warning, if
  /// that fails for any.
  private func items<Item>(_ name: String, kind: StatisticsDefinition.Kind, _ convert: (JSONValue, [UInt16]) -> Item?)
    -> [Item]?
  {
    guard let text = arguments[name], allows(name, kind: kind) else { return nil }
    let elements = JSONValue.elements(in: text.bytes) ?? []
    let items = elements.prefix(Self.itemsMax).compactMap { element -> Item? in
      guard case .array(let numbers)? = element.member("attributes"), (1...keys.count).contains(numbers.count),
        case let found = numbers.compactMap(key), Set(found).count == numbers.count
      else { return nil }
      return convert(element, found)
    }
    if !items.isEmpty, items.count == elements.count { return items }
    arguments.warn("argument \"\(name)\" is malformed, or does not fit the columns of the statistics object")
    return nil
  }

  /// Finds the key for the number of a column, or for the negative one of an expression.
  private func key(_ value: JSONValue) -> UInt16? {
    guard let number = value.finiteNumber.flatMap({ Int16(exactly: $0) }).map({ Int($0) }) else { return nil }
    guard number < 0 else { return definition.columns.first { Int($0) == number } }
    return -number <= definition.expressions.count ? keys[definition.columns.count - number - 1] : nil
  }
}

extension JSONValue {
  /// Returns nil unless the text is an array.
  fileprivate static func elements(in text: [UInt8]) -> [JSONValue]? {
    guard case .array(let elements)? = text.withUnsafeBytes({ try? JSONValue(parsing: $0) }) else { return nil }
    return elements
  }

  fileprivate func member(_ name: String) -> JSONValue? {
    guard case .object(let members) = self else { return nil }
    return members.first { $0.name == name }?.value
  }

  fileprivate var finiteNumber: Double? {
    guard case .number(let digits) = self, let number = Double(String(utf8: digits)), number.isFinite else {
      return nil
    }
    return number
  }
}
