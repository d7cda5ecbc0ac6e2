import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes
import FSSchema

/// Binds JSON_TABLE as the call of a function that returns its columns.
struct JSONTableBinder {
  private let json: JSONBinder
  private var binder: Binder { json.binder }
  private var table: JSONTable
  private var arguments: [Expression] = []
  /// Columns and paths share their names. Never iterated.
  private var names: Set<Name> = []
  private var unnamedPathCount = 0

  private init(_ json: JSONBinder, raisesErrors: Bool) {
    self.json = json
    table = JSONTable(raisesErrors: raisesErrors)
  }

  /// The call's `fields` are the columns.
  static func call(_ syntax: Syntax.JSONTable, _ binder: Binder, in scope: Scope) throws -> Expression {
    if let behavior = syntax.onError, behavior.kind != .error, behavior.kind != .emptyArray {
      throw SQLError(
        .syntaxError, "invalid ON ERROR behavior", hint: "Use ERROR or EMPTY ARRAY.", at: behavior.location)
    }
    let outer = exchange(&scope.level.clause, with: .from)
    defer { scope.level.clause = outer }
    var own = JSONTableBinder(JSONBinder(binder, in: scope), raisesErrors: syntax.onError?.kind == .error)
    do { return try own.call(syntax) } catch let error as SQLError { throw error.located(at: syntax.location) }
  }

  private mutating func call(_ syntax: Syntax.JSONTable) throws -> Expression {
    try registerNames(of: syntax.root)
    let (input, given) = try json.input(syntax.input)
    guard !given.contains(where: \.returnsSet) else {
      throw SQLError(.featureNotSupported, "set-returning functions must appear at top level of FROM")
    }
    arguments = given
    try add(syntax.root)
    guard table.columns.count <= SQLLimits.columnsMax else {
      throw SQLError(.tooManyColumns, "JSON_TABLE can have at most \(SQLLimits.columnsMax) columns")
    }
    let types = given.dropFirst().map { $0.type }
    let isStable =
      try table.levels.contains { try input.usesZone(in: $0.path, variableTypes: types) }
      || table.columns.contains { try $0.query?.isStable(path: $0.path, input, variableTypes: types) == true }
    var result = try json.call(.table(table, input), arguments, isStable: isStable)
    result.fields = table.fields
    try binder.count(result)
    return result
  }

  private mutating func registerNames(of level: Syntax.JSONTable.Level) throws {
    try StackGuard.check()
    let own: [String] = level.columns.map { $0.name } + (level.name.map { [$0] } ?? [])
    for name in own where !names.insert(Name(name)).inserted {
      throw SQLError(.duplicateAlias, "duplicate JSON_TABLE column or path name: \(name)")
    }
    for child in level.children { try registerNames(of: child) }
  }

  private mutating func newPathName() -> String {
    while true {
      let name = "json_table_path_\(unnamedPathCount)"
      unnamedPathCount += 1
      if !names.contains(Name(name)) { return name }
    }
  }

  private mutating func add(_ level: Syntax.JSONTable.Level) throws {
    try binder.countRelation()
    guard level.columns.count(where: { $0.query == nil }) <= 1 else {
      throw SQLError(.syntaxError, "only one FOR ORDINALITY column is allowed")
    }
    let position = table.levels.count
    let name = level.name ?? newPathName()
    let path = try prepare(level.path.text, at: level.path.location)
    let columns = table.columns.count..<table.columns.count + level.columns.count
    table.levels.append(JSONTable.Level(name: name, path: path, columns: columns))
    for column in level.columns {
      do { try add(column) } catch let error as SQLError { throw error.located(at: column.location) }
    }
    for child in level.children {
      let childPosition = table.levels.count
      table.levels[position].children.append(childPosition)
      try add(child)
    }
  }

  private mutating func add(_ column: Syntax.JSONTable.Column) throws {
    guard var clauses = column.query, let output = clauses.output else {
      return table.columns.append(JSONTable.Column(name: column.name, path: nil, query: nil))
    }
    let type = try binder.resolve(output.type).type
    let isStructured = type == .json || type == .jsonb || type.isRow || type.element != nil
    if clauses.kind == .value, isStructured || clauses.wrapper != nil || clauses.omitsQuotes != nil {
      clauses.kind = .query
    }
    var query = try json.query(clauses, addingDefaultsTo: &arguments)
    query.column = column.name
    var member = Array("$.".utf8)
    member.append(jsonString: Array(column.name.utf8))
    let path = try prepare(column.path?.text ?? member, at: column.path?.location ?? -1)
    table.columns.append(JSONTable.Column(name: column.name, path: path, query: query))
  }

  private func prepare(_ text: [UInt8], at location: Int) throws -> PreparedPath {
    do {
      let value = try TextFormat.parse(text.validatedText(), as: .jsonpath, binder.context)
      try binder.count(Expression(value, type: .jsonpath))
      return try PreparedPath(value.bytes)
    } catch let error as SQLError { throw error.located(at: location) }
  }
}
