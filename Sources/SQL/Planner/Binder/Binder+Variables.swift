import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

// The variables of the routine that contains a statement, and the cursors that statements name.

extension Binder {
  /// Nil within a view or a stored expression, which cannot use the statement's variables.
  private var visibleVariables: (any VariableResolver)? { isInView || isBindingStored ? nil : variableResolver }

  private func parameter(for variable: Variable) -> Expression {
    let number = variables.firstIndex(of: variable) ?? variables.count
    if number == variables.count { variables.append(variable) }
    var value = Expression(
      .parameter(number), type: variable.type == .unknown ? .text : variable.type, modifier: variable.modifier)
    value.fields = variable.fields
    value.collation = variable.collation
    if variable.collation != nil { usesCollations = true }
    return value
  }

  /// Binds `$number` if it is a variable.
  func variable(number: Int) throws -> Expression? {
    try visibleVariables?.variable(number: number).map { parameter(for: $0) }
  }

  /// Binds a name as a variable or by calling `column`. Throws 42702 if it fits both, unless the routine prefers one.
  func variable(_ parts: [String], at location: Int, in scope: Scope, or column: () throws -> Expression) throws
    -> Expression
  {
    guard let resolver = visibleVariables else { return try column() }
    func existingColumn() throws -> Expression? {
      do { return try column() } catch let error as SQLError
        where error.state == .undefinedColumn || error.state == .undefinedTable || error.state == .featureNotSupported
      {
        return nil
      }
    }
    let found: (variable: Variable, length: Int)?
    do { found = try resolver.variable(named: parts) } catch {
      guard let value = try existingColumn() else { throw error }
      return value
    }
    guard let (variable, length) = found, length == parts.count || variable.type.isRow else { return try column() }
    if resolver.nameConflict != .useVariable, let value = try existingColumn() {
      guard resolver.nameConflict == .error else { return value }
      throw SQLError(
        .ambiguousColumn, "column reference \"\(parts.joined(separator: "."))\" is ambiguous",
        detail: "It could refer to either a PL/pgSQL variable or a table column.")
    }
    guard length < parts.count, let last = parts.last else { return parameter(for: variable) }
    let record = try parts[length...].dropLast().reduce(parameter(for: variable)) { try field(named: $1, of: $0) }
    return try FieldNotation(self, last, at: location, in: scope).select(from: record)
  }

  /// Whether the routine has a variable with this name, even one that cannot be used yet.
  func hasVariable(named name: String) -> Bool {
    do { return try visibleVariables?.variable(named: [name]) != nil } catch { return true }
  }

  /// Returns whether `name.*` means a variable.
  func isRowVariable(_ name: [String], in scope: Scope) throws -> Bool {
    guard let resolver = visibleVariables, !name.isEmpty, try scope.range(named: name, at: -1) == nil else {
      return false
    }
    return try resolver.variable(named: name)?.variable.type.isRow == true
  }

  /// Returns the folded expression of `SELECT expression`, and what evaluating it requires. Returns nil if the query needs a plan.
  package func bindSimple(_ query: Syntax.Query) throws -> (value: Expression, requirements: [Requirement])? {
    guard query.isPlain, case .select(let select) = query.body, select.from.isEmpty else { return nil }
    let bound = try bind(query, in: Scope(), isTopLevel: true)
    guard case .values = bound.plan.operation, bound.outputs.count == 1, !bound.outputs[0].value.hasSubquery,
      !hasTransientValues
    else { return nil }
    let folder = ConstantFolder(context, charging: MemoryReservation(context.memory))
    return (try folder.fold(resolvingUnknown(bound.outputs[0].value)), requirements)
  }

  /// Returns the condition of WHERE CURRENT OF. A variable of type `refcursor` stands for the cursor that it names.
  func isCurrentRow(of cursor: String, in scan: Scan) throws -> Expression {
    var name = Expression(.text(cursor), type: .refcursor)
    if let variable = try visibleVariables?.variable(named: [cursor])?.variable, variable.type == .refcursor {
      name = parameter(for: variable)
    }
    let table = Expression(.integer(scan.table.oid), type: .oid)
    return try call(
      "=", [reference(scan.keyColumn), Expression(.call(context.currentRowKey), [name, table], type: .bytea)])
  }

  /// Notes that the statement calls a user's function.
  package func noteRoutine(_ volatility: Volatility) {
    routineCalls.areAny = true
    if volatility == .stable { routineCalls.includeStable = true }
    if volatility == .volatile { routineCalls.includeVolatile = true }
  }

  /// Notes that the statement fires triggers. They count as volatile if they run before it has read all its rows.
  package func noteRoutine(isVolatile: Bool) { noteRoutine(isVolatile ? .volatile : .immutable) }
}
