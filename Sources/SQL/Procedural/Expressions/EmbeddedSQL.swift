import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// An expression or a statement of SQL in a body. It is parsed with the body, and bound when it is first reached.
final class EmbeddedSQL {
  enum Form {
    /// What can follow the keyword SELECT.
    case expression
    case statement
  }

  let text: [UInt8]
  let syntax: Syntax.Statement
  let names: VariableNames
  private var prepared: NestedStatement?
  /// Nil if the expression needs a plan.
  private var scalar: ScalarProgram?
  /// The `NestedStatements.generation` for which `scalar` is valid.
  private var generation: Int?

  /// Throws 42601.
  init(_ source: [UInt8], _ form: Form, _ names: VariableNames) throws {
    text = form == .expression ? Array("SELECT ".utf8) + source : source
    self.names = names
    let parsed = try Parser.parse(text)
    guard parsed.count == 1 else { throw SQLError(.syntaxError, "expected one SQL statement") }
    syntax = parsed[0]
    if form == .expression, case .definition = syntax {
      throw SQLError(.syntaxError, "syntax error at or near \"INTO\"")
    }
  }

  func statement(_ nested: NestedStatements) throws -> NestedStatement {
    let statement = try prepared ?? nested.prepare(syntax, text: text)
    prepared = statement
    return statement
  }

  /// Returns nil unless this is an expression that needs no plan.
  @inline(__always) func program(_ frame: VariableFrame) throws -> ScalarProgram? {
    guard generation == frame.nested.generation else { return try bind(frame) }
    guard let scalar else { return nil }
    return !scalar.readsRows || scalar.matchesRows(in: frame) ? scalar : try bind(frame)
  }

  @inline(never) private func bind(_ frame: VariableFrame) throws -> ScalarProgram? {
    let nested = frame.nested
    let bound = try nested.bindExpression(statement(nested), VisibleVariables(names, frame))
    scalar = try bound.map { try ScalarProgram($0, frame) }
    generation = nested.generation
    return scalar
  }

  // MARK: - Evaluation

  func evaluate(_ frame: VariableFrame) throws -> TypedDatum {
    guard let program = try program(frame) else { return try query(frame) }
    return TypedDatum(try program.value(frame), program.type)
  }

  func value(as type: DeclaredType, _ frame: VariableFrame) throws -> Datum {
    try type.convert(evaluate(frame), frame.context)
  }

  /// Null counts as false.
  func isTrue(_ frame: VariableFrame) throws -> Bool {
    if let program = try program(frame), program.isCondition { return try program.value(frame).isTrue }
    return try value(as: DeclaredType(.bool), frame).isTrue
  }

  /// Throws 22004 for null, with `role` as the subject of the message.
  func integer(_ role: String, _ frame: VariableFrame) throws -> Int {
    guard case .int(let integer) = try value(as: DeclaredType(.int4), frame) else {
      throw SQLError(.nullValueNotAllowed, "\(role) cannot be null")
    }
    return Int(integer)
  }

  /// Returns the text of a value of any type, or nil for null.
  func string(_ frame: VariableFrame) throws -> [UInt8]? { try evaluate(frame).text(frame.context) }

  private func query(_ frame: VariableFrame) throws -> TypedDatum {
    var value = Datum.null
    let result = try frame.nested.run(statement(frame.nested), VisibleVariables(names, frame), rowsMax: 2) { row, _ in
      value = row.first ?? .null
      return true
    }
    guard let columns = result.columns, columns.count == 1 else {
      throw SQLError(.syntaxError, "query returned \(result.columns?.count ?? 0) columns")
    }
    guard result.count <= 1 else { throw SQLError(.cardinalityViolation, "query returned more than one row") }
    return TypedDatum(try frame.counting(value), columns[0].type)
  }
}
