import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes
import FSSchema

// Array constructors, subscripts, and assignments to the parts of values.

extension Binder {
  /// Returns the type of an array of such items. Arrays of any number of dimensions have the same type.
  func arrayType(of item: SQLType) throws -> SQLType {
    guard item.isPlainArray, item.element?.array == item else { return try item.arrayType() }
    return item
  }

  func array(_ items: [Expression]) throws -> Expression {
    guard !items.isEmpty else {
      throw SQLError(
        .indeterminateDatatype, "cannot determine type of empty array",
        hint: "Explicitly cast to the desired type, for example ARRAY[]::integer[].")
    }
    let (values, type, modifier) = try unify(items, in: "ARRAY")
    return Expression(.array, values, type: try arrayType(of: type), modifier: modifier)
  }

  /// Binds a constructor that is cast, and so needs no common type of its items.
  func array(_ items: [Syntax.Expression], of element: SQLType, modifier: Int32, in scope: Scope) throws -> Expression {
    try StackGuard.check()
    func construct(_ values: [Expression]) throws -> Expression {
      let item = values.contains { $0.type.isPlainArray } ? try element.arrayType() : element
      let converted = try values.map { try cast($0, to: item, modifier: modifier) }
      return Expression(.array, converted, type: try arrayType(of: item), modifier: modifier)
    }
    if let literals = try LiteralListBinder(self, count: items.count, in: scope)?.array(of: items, by: construct) {
      return literals
    }
    return try construct(
      items.map { (item: Syntax.Expression) -> Expression in
        guard case .array(let inner) = item.kind else { return try bind(item, in: scope) }
        return try array(inner, of: element, modifier: modifier, in: scope)
      })
  }

  // MARK: - Subscripts

  /// Binds `value[…]…`.
  func part(of value: Expression, _ subscripts: [Syntax.Subscript], in scope: Scope) throws -> Expression {
    if value.type == .name, subscripts.count == 1, case .index(let index) = subscripts[0] {
      let text = try require(value, toBe: .text, in: "a subscript")
      let one = Expression(.int(1), type: .int4)
      let letter = try call("substr", [text, call("+", [arraySubscript(index, in: scope), one]), one])
      return try require(letter, toBe: .byte, in: "a subscript")
    }
    // In a definition of release 1.0, a further subscript applies to an element that is a document.
    if isLenient || isBindingStored, value.type.element == .jsonb, subscripts.count > 1,
      case .index(let key) = subscripts[1], case .string = key.kind
    {
      return try part(of: part(of: value, [subscripts[0]], in: scope), Array(subscripts.dropFirst()), in: scope)
    }
    let (step, operands, type) = try step(into: value.type, subscripts, in: scope)
    if value.type == .hstore { return try call("->", [value] + operands) }
    guard value.type != .jsonb else {
      return try operands.reduce(value) { try call("jsonb_extract_path", [$0, cast($1, to: .text, modifier: -1)]) }
    }
    let operation: Expression.Operation = if case .slice = step { .slice } else { .element }
    return Expression(operation, [value] + operands, type: type, modifier: max(value.modifier, value.type.baseModifier))
  }

  /// Binds the subscripts of a container, and also returns the type of the part that they select. Throws 42804.
  private func step(into container: SQLType, _ subscripts: [Syntax.Subscript], in scope: Scope) throws -> (
    step: Expression.Step, operands: [Expression], type: SQLType
  ) {
    if container == .hstore {
      guard subscripts.count == 1, case .index(let key) = subscripts[0] else {
        throw SQLError(.featureNotSupported, "hstore allows only one subscript")
      }
      return (.element(operands: 1), [try require(bind(key, in: scope), toBe: .text, in: "a subscript")], .text)
    }
    if container == .jsonb {
      return (.element(operands: subscripts.count), try subscripts.map { try jsonSubscript($0, in: scope) }, .jsonb)
    }
    if container == .point {
      let operands = try subscripts.map { (item: Syntax.Subscript) -> Expression in
        guard case .index(let index) = item else { throw SQLError.unsupported("a slice of a point") }
        return try arraySubscript(index, in: scope)
      }
      return (.element(operands: operands.count), operands, .float8)
    }
    guard let element = container.element else {
      throw SQLError(
        .datatypeMismatch, "cannot subscript type \(container.displayName) because it does not support subscripting")
    }
    try SQLArray.check(dimensionCount: subscripts.count)
    func bound(_ syntax: Syntax.Expression?, otherwise limit: Int32) throws -> Expression {
      try syntax.map { try arraySubscript($0, in: scope) } ?? Expression(.integer(limit), type: .int4)
    }
    // If any subscript is a slice, `n` stands for `1:n`.
    let isSlice = subscripts.contains { if case .slice = $0 { true } else { false } }
    var operands: [Expression] = []
    for item in subscripts {
      switch item {
      case .index(let index):
        if isSlice { operands.append(Expression(.int(1), type: .int4)) }
        operands.append(try arraySubscript(index, in: scope))
      case .slice(let lower, let upper):
        operands += [try bound(lower, otherwise: .min), try bound(upper, otherwise: .max)]
      }
    }
    guard isSlice else { return (.element(operands: operands.count), operands, element) }
    return (.slice(operands: operands.count), operands, try element.arrayType())
  }

  private func arraySubscript(_ syntax: Syntax.Expression, in scope: Scope) throws -> Expression {
    guard let index = try coerce(bind(syntax, in: scope), to: .int4, in: .assignment) else {
      throw SQLError(.datatypeMismatch, "array subscript must have type integer", at: syntax.location)
    }
    return index
  }

  /// Returns an integer or a text.
  private func jsonSubscript(_ item: Syntax.Subscript, in scope: Scope) throws -> Expression {
    guard case .index(let index) = item else {
      throw SQLError(.datatypeMismatch, "jsonb subscript does not support slices")
    }
    let key = try resolvingUnknown(bind(index, in: scope))
    if key.type == .int4 || key.type == .int2 { return key }
    guard key.type.category == .string else {
      throw SQLError(.datatypeMismatch, "subscript type \(key.type.displayName) is not supported")
    }
    return try cast(key, to: .text, modifier: -1)
  }

  // MARK: - Assignments

  /// Returns the value of a column or a variable after a part of it has been assigned. A nil value stands for DEFAULT, which is an
  /// error. Throws 42703 or 42804.
  package func assign(
    _ value: Expression?, to path: [Syntax.Indirection], of container: Expression, named name: String, in scope: Scope
  ) throws -> Expression {
    guard let value else { throw SQLError(.featureNotSupported, "cannot set an element or a field to DEFAULT") }
    var target = Field(name, container.type, modifier: container.modifier)
    var steps: [Expression.Step] = []
    var operands: [Expression] = []
    for item in path {
      switch item {
      case .field(nil): throw SQLError.unsupported("row expansion via \"*\" in this place")
      case .field(let field?):
        let fields = steps.isEmpty ? container.recordFields : target.type.fields ?? []
        guard let position = position(ofField: field, in: fields, of: target.type) else {
          throw SQLError(
            target.type.isRow ? .undefinedColumn : .datatypeMismatch,
            "cannot assign to field \"\(field)\" of \"\(target.name)\" because type \(target.type.displayName) has no such field"
          )
        }
        steps.append(.field(position: position))
        target = fields[position]
      case .subscripts(let subscripts):
        let bound = try step(into: target.type, subscripts, in: scope)
        steps.append(bound.step)
        operands += bound.operands
        target = Field(target.name, bound.type, modifier: max(target.modifier, target.type.baseModifier))
      }
    }
    guard let part = try coerce(value, to: target.type, modifier: target.modifier, in: .assignment) else {
      throw SQLError(
        .datatypeMismatch,
        "assignment to \"\(target.name)\" requires type \(target.type.displayName) but expression is of type \(value.type.displayName)",
        hint: "You will need to rewrite or cast the expression.", at: value.location)
    }
    // A domain is checked once, after the last of several assignments.
    let old = container.operation == .domainCheck ? container.arguments[0] : container
    var result = Expression(
      .replacePart(steps), [old, part] + operands, type: container.type.base, modifier: container.modifier)
    result.fields = container.fields
    try count(result)
    return container.type.isDomain ? try checkingDomains(of: result, as: container.type) : result
  }
}

/// The columns of an INSERT, some of which may be parts of the same column, as in `INSERT INTO t (a.x, a.y)`.
struct InsertTargets {
  private let written: [Syntax.Name]
  private let paths: [[Syntax.Indirection]]
  /// The names without the repetitions that are allowed.
  private(set) var columns: [Syntax.Name]

  init(_ names: [Syntax.Name], paths: [[Syntax.Indirection]]) {
    written = names
    self.paths = paths
    columns = paths.isEmpty ? names : []
    var partial: Set<Name> = []
    for (name, path) in zip(names, paths) where path.isEmpty || partial.insert(Name(name.name)).inserted {
      columns.append(name)
    }
  }

  var hasParts: Bool { !paths.isEmpty }

  /// Turns a value for each written target into one for each of `columns`. Nil stands for DEFAULT. The other parts are null.
  func merge(_ values: [Expression?], into table: TableDescriptor, _ binder: Binder, in scope: Scope) throws
    -> [Expression?]
  {
    guard values.count == written.count else {
      throw SQLError(.syntaxError, "INSERT has \(values.count) expressions for \(written.count) target columns")
    }
    scope.level.clause = .values
    return try columns.map { (name: Syntax.Name) -> Expression? in
      let column = table.columns[try table.position(of: name)]
      var whole = Expression(.null, type: column.type, modifier: column.modifier)
      for index in written.indices where written[index].name === name.name {
        guard !paths[index].isEmpty else { return values[index] }
        whole = try binder.assign(values[index], to: paths[index], of: whole, named: name.name, in: scope)
      }
      return whole
    }
  }
}
