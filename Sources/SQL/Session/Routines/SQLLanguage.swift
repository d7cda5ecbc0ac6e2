import FSSQLCatalog
import FSSQLExecutor
import FSSQLFunctions
import FSSQLPlanner
import FSSQLTypes

/// Routines whose bodies are lists of SQL statements. The rows of the last one are the result.
struct SQLLanguage: ProceduralLanguage {
  func validate(_ routine: RoutineDescriptor, _ statements: NestedStatements) throws {
    guard routine.result != .trigger else {
      throw SQLError(SQLState("42P13"), "SQL functions cannot return type trigger")
    }
    do {
      let body = try SQLBody(routine, fields: routine.resultFields, statements)
      // The types of polymorphic parameters are known only at a call.
      if !routine.isPolymorphic { try body.check(statements) }
    } catch let error as SQLError { throw error.adding(context: "SQL function \"\(routine.name)\"") }
  }

  func check(_ routine: RoutineDescriptor, at site: TriggerCall.Site?, _ statements: NestedStatements) throws
    -> [RoutineFinding]
  {
    try validate(routine, statements)
    return routine.isPolymorphic ? [RoutineFinding(unchecked: "a polymorphic body", line: nil)] : []
  }

  func compile(_ routine: BoundRoutine, _ statements: NestedStatements) throws -> any CompiledRoutine {
    try SQLBody(routine.descriptor, fields: routine.fields, statements)
  }

  func run(block code: String, _ statements: NestedStatements) throws {
    throw SQLError.unsupported("DO in the language sql")
  }
}

/// The arguments of one call of a routine in SQL.
final class SQLArguments: VariableSource {
  private let signature: RoutineParameters
  private let values: [Datum]

  init(_ signature: RoutineParameters, values: [Datum]) {
    self.signature = signature
    self.values = values
  }

  var nameConflict: NameConflict { signature.nameConflict }
  func variable(named parts: [String]) -> (variable: Variable, length: Int)? { signature.variable(named: parts) }
  func variable(number: Int) -> Variable? { signature.variable(number: number) }
  func value(of variable: Variable) -> Datum? { values[variable.slot] }
}

private final class SQLBody: CompiledRoutine {
  /// A body of the form `SELECT expression`, which is evaluated without a plan.
  private struct Shortcut {
    let value: ScalarExpression
    let context: ExecutionContext
    /// The argument for each parameter of the expression.
    let slots: [Int]
    let conversion: ResultConversion
  }

  private let routine: RoutineDescriptor
  private let fields: [Field]
  private let signature: RoutineParameters
  private let list: [NestedStatement]
  /// Nil if the body is not that simple, and while a call is using the shortcut.
  private var shortcut: Shortcut?
  private var shortcutGeneration: Int?
  private var lastConversion: ResultConversion?

  init(_ routine: RoutineDescriptor, fields: [Field], _ statements: NestedStatements) throws {
    self.routine = routine
    self.fields = fields
    signature = RoutineParameters(routine)
    list = try statements.parse(Array(routine.source.utf8))
    for statement in list { statement.routine = routine }
  }

  /// Binds the statements, and checks the columns of the last one.
  func check(_ statements: NestedStatements) throws {
    var columns: [ResultColumn]?
    for statement in list {
      columns = try statement.kind == .utility ? nil : statements.describe(statement, signature)
    }
    if routine.result != .void { _ = try conversion(from: columns) }
  }

  func call(_ arguments: [Datum], _ statements: NestedStatements) throws -> Datum {
    do {
      if let value = try evaluateWithoutPlan(arguments, statements) { return value }
    } catch let error as SQLError { throw error.adding(context: context(ofStatement: 0)) }
    var result: Datum?
    try run(arguments, rowsMax: 1, statements) { result = $0 }
    return try result ?? statements.session.statement.conform(.null, to: routine.result)
  }

  func call(_ arguments: [Datum], into rows: RowSpool, _ statements: NestedStatements) throws {
    try run(arguments, rowsMax: .max, statements) { value in
      guard !fields.isEmpty else { return try rows.append([value]) }
      try rows.append(value.isNull ? [Datum](repeating: .null, count: fields.count) : value.record.values)
    }
  }

  func fire(_ trigger: TriggerCall, _ statements: NestedStatements) throws -> [Datum]? {
    throw SQLError.unsupported("a trigger function in the language sql")
  }

  private func context(ofStatement position: Int) -> String {
    "SQL function \"\(routine.name)\" statement \(position + 1)"
  }

  private func conversion(from columns: [ResultColumn]?) throws -> ResultConversion {
    if let lastConversion, lastConversion.columns == columns { return lastConversion }
    let conversion = try ResultConversion(from: columns, to: routine, fields: fields)
    lastConversion = conversion
    return conversion
  }

  private func run(_ values: [Datum], rowsMax: Int, _ statements: NestedStatements, take: (Datum) throws -> Void) throws
  {
    let arguments = SQLArguments(signature, values: values)
    let hasResult = routine.result != .void
    if hasResult, list.last?.kind ?? .utility == .utility { _ = try conversion(from: nil) }
    for (position, statement) in list.enumerated() {
      do {
        guard hasResult, position == list.count - 1 else {
          try statements.run(statement, arguments) { _, _ in false }
          continue
        }
        let result = try statements.run(statement, arguments, rowsMax: rowsMax) { row, columns in
          try take(conversion(from: columns).apply(to: row, statements.session.statement))
          return true
        }
        _ = try conversion(from: result.columns)
      } catch let error as SQLError { throw error.adding(context: context(ofStatement: position)) }
    }
  }

  private func evaluateWithoutPlan(_ arguments: [Datum], _ statements: NestedStatements) throws -> Datum? {
    guard list.count == 1, routine.result != .void, !routine.result.isRow else { return nil }
    if shortcutGeneration != statements.generation {
      shortcut = try makeShortcut(statements)
      shortcutGeneration = statements.generation
    }
    guard let taken = shortcut.take() else { return nil }
    let generation = shortcutGeneration
    let statement = statements.session.statement
    taken.context.begin(statement, parameters: taken.slots.map { arguments[$0] })
    defer {
      taken.context.end()
      shortcut = taken
      shortcutGeneration = generation
    }
    return try taken.conversion.apply(to: [taken.value.value()], statement)
  }

  private func makeShortcut(_ statements: NestedStatements) throws -> Shortcut? {
    guard let bound = try statements.bindExpression(list[0], signature) else { return nil }
    let context = ExecutionContext(statements.session.statement, parameters: [])
    defer { context.end() }
    return Shortcut(
      value: try Evaluator(context).compile(bound.expression), context: context, slots: bound.variables.map { $0.slot },
      conversion: try conversion(from: [ResultColumn(name: "", type: bound.expression.type)]))
  }
}

/// Turns a row of the last statement into the routine's result, with assignment casts.
private struct ResultConversion {
  let columns: [ResultColumn]
  private let result: SQLType
  private let fields: [Field]
  /// Whether the only column is the result. Otherwise each column is one of its fields.
  private let isWhole: Bool

  /// Throws 42P13 if the columns do not fit.
  init(from columns: [ResultColumn]?, to routine: RoutineDescriptor, fields: [Field]) throws {
    let result = routine.result
    func mismatch(_ detail: String) -> SQLError {
      SQLError(
        SQLState("42P13"), "return type mismatch in function declared to return \(result.displayName)", detail: detail)
    }
    guard let columns else { throw mismatch("The last statement must be a query, or have RETURNING.") }
    let fitsWhole =
      columns.count == 1 && routine.kind != .procedure
      && (result == .record
        ? columns[0].type.isRow : Cast.isAllowed(from: columns[0].type, to: result, in: .assignment))
    self.columns = columns
    self.result = result
    self.fields = fields.isEmpty && result == .record && !fitsWhole ? columns.map { Field($0.name, $0.type) } : fields
    isWhole = fitsWhole
    guard !fitsWhole else { return }
    guard result.isRow, columns.count == self.fields.count else {
      throw mismatch("The last statement returns (\(columns.map { $0.type.displayName }.joined(separator: ", "))).")
    }
    for (column, field) in zip(columns, fields)
    where !Cast.isAllowed(from: column.type, to: field.type, in: .assignment) {
      throw mismatch(
        "The last statement returns \(column.type.displayName) for \"\(field.name)\" of type \(field.type.displayName)."
      )
    }
  }

  func apply(to row: [Datum], _ context: StatementContext) throws -> Datum {
    guard isWhole else { return try record(row, types: columns.map { $0.type }, context) }
    if !fields.isEmpty, case .record(let whole) = row[0] {
      return try record(whole.values, types: whole.fields.map { $0.type }, context)
    }
    return result == .record
      ? row[0] : try Self.convert(row[0], from: columns[0].type, to: result, modifier: -1, context)
  }

  private func record(_ values: [Datum], types: [SQLType], _ context: StatementContext) throws -> Datum {
    guard types.elementsEqual(fields, by: { Cast.isAllowed(from: $0, to: $1.type, in: .assignment) }) else {
      throw SQLError(.datatypeMismatch, "function return row and query-specified return row do not match")
    }
    let converted = try fields.indices.map {
      try Self.convert(values[$0], from: types[$0], to: fields[$0].type, modifier: fields[$0].modifier, context)
    }
    let value = Datum.record(try Record(fields, converted))
    return result.isDomain ? try context.conform(value, to: result) : value
  }

  private static func convert(
    _ value: Datum, from source: SQLType, to target: SQLType, modifier: Int32, _ context: StatementContext
  )
    throws -> Datum
  {
    var converted = value.isNull ? value : try Cast.convert(value, from: source, to: target, context)
    if modifier >= 0, !converted.isNull {
      converted = try TypeModifier.apply(modifier, to: converted, of: target, isExplicit: false)
    }
    return source.oid == target.oid ? converted : try context.conform(converted, to: target)
  }
}
