import FSSQLCatalog
import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

/// Binds `value.name`, which means `name(value)` unless the value has such a field (PostgreSQL's manual, section 8.16.5).
struct FieldNotation {
  private let binder: Binder
  private let name: String
  /// The key by which a definition finds the routine again (`ViewDescriptor.Reference.location`).
  private let location: Int
  private let scope: Scope

  /// For the last part of a qualified name.
  init(_ binder: Binder, _ name: String, at location: Int, in scope: Scope) {
    self.binder = binder
    self.name = name
    self.location = location
    self.scope = scope
  }

  /// For `(record).name`. The parser gives all steps of `(f(x)).g.h` the location of `f`, so the number of the step is added above bit 32.
  init(_ binder: Binder, _ name: String, after record: Syntax.Expression, in scope: Scope) {
    var step = 1
    var inner = record
    while let next = inner.container {
      inner = next
      step += 1
    }
    self.init(binder, name, at: inner.location < 0 ? -1 : inner.location + step << 32, in: scope)
  }

  /// Returns the field, or else the call. `columns` replaces the fields of a table's row. Throws 42703 or 42809 if there is neither.
  func select(from value: Expression, columns: [Output]? = nil) throws -> Expression {
    do {
      guard let columns else { return try binder.field(named: name, of: value) }
      if let column = columns.first(where: { $0.name === name }) { return column.value }
      try SystemColumnNames.reject(asField: name)
      throw SQLError(.undefinedColumn, "could not identify column \"\(name)\" in record data type")
    } catch let error as SQLError where error.state == .undefinedColumn || error.state == .wrongObjectType {
      guard let result = try call(on: value, isTable: false) else { throw error }
      return result
    }
  }

  /// Returns nil if no function or cast fits. `isTable` says that the notation is `table.name`. Throws 0A000 for an aggregate.
  func call(on value: Expression, isTable: Bool) throws -> Expression? {
    let syntax = Syntax.Call(name: Syntax.Name(name: name, location: location), arguments: [])
    let routines = try binder.routines(named: syntax.name)
    let isBuiltIn = !PostgresBuiltins.resolve(name, [value.type]).isEmpty
    guard isBuiltIn || !routines.isEmpty || !value.type.isRow else { return nil }
    let isAggregate = binder.context.functions.named(name).contains { function in
      if case .aggregate = function.body { true } else { false }
    }
    guard !(isBuiltIn && isAggregate), !routines.contains(where: { $0.aggregate != nil }) else {
      throw SQLError.unsupported("calling the aggregate \(name) like a column", hint: "Write \(name)(…).")
    }
    let result: Expression
    do { result = try binder.bind(syntax, arguments: [value], in: scope) } catch var error as SQLError {
      if error.state == .undefinedFunction { return nil }
      if error.location == location { error.location = nil }
      throw error
    }
    let callsRoutine = result.function?.definition != nil
    if callsRoutine, !binder.isInDefinition, let own = binder.references.lastIndex(where: { $0.location == location }) {
      binder.references[own].use = .attribute
    }
    if binder.activeRecorder != nil, !isTable || !callsRoutine || result.returnsSet {
      try binder.context.require(.fourth, for: "this call of \(name) like a column in a definition")
    }
    return result
  }
}

extension Syntax.Expression {
  /// The value of which this expression selects a field or an element. The parser gives `int '1'` and `x AT LOCAL` no location, so
  /// those count as steps after their operands.
  fileprivate var container: Syntax.Expression? {
    switch kind {
    case .field(let inner, _), .subscripts(let inner, _): inner
    case .cast(let inner, _) where location < 0: inner
    case .call(let call) where location < 0: call.arguments.first
    default: nil
    }
  }
}
