import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Binds all SQL in a body without running any of it, for `fs_check_routine`.
///
/// It visits the statements in the order of the text, and takes every branch. All variables are null. A record gets the fields of
/// the last query that precedes its use in the text and assigns to it, which is nearly always the one that does so at run time.
final class BodyChecker {
  private typealias Statement = ProceduralStatement

  private let body: ProceduralBody
  private let frame: VariableFrame
  private var findings: [RoutineFinding] = []
  private var line = 0
  /// The rows of each cursor, by the slot of its variable. Never iterated.
  private var cursorShapes: [Int: RowShape] = [:]

  /// `triggerRow` is the shape of NEW and OLD.
  init(_ body: ProceduralBody, triggerRow: RowShape?, _ nested: NestedStatements) throws {
    self.body = body
    frame = try VariableFrame(body.header, nested)
    for (_, variable) in body.header.triggerVariables where variable.isRecord {
      try frame.store(.null, shape: triggerRow, in: variable)
    }
  }

  func run() throws -> [RoutineFinding] {
    try check(body.statements)
    return findings
  }

  private func check(_ statements: Statement.List) throws {
    try StackGuard.check()
    for statement in statements {
      line = statement.line
      try check(statement.kind)
    }
  }

  private func check(_ kind: Statement.Kind) throws {
    switch kind {
    case .assignment(let target, let value):
      let type: SQLType? = try bind(value)?.fields.first?.type
      try assign(type.flatMap { RowShape(of: $0) }, to: [target])
    case .choice(let choice): try check(choice)
    case .loop(let loop):
      try check(loop.control)
      try check(loop.body)
    case .jump(_, _, let value), .return(let value), .returnNext(let value): try bind(all: [value])
    case .block(let block):
      for declaration in block.declarations {
        line = declaration.line
        try bind(all: [declaration.initial])
      }
      try check(block.body)
      for clause in block.handlers?.clauses ?? [] { try check(clause.body) }
    case .returnQuery(let query): try bind(query)
    case .command(let command, let into): try assign(bind(command), to: into?.targets ?? [])
    case .perform(let sql), .call(let sql): try bind(sql)
    case .cursor(let cursor, .open(let opening)): cursorShapes[cursor.slot] = try bind(opening)
    case .cursor(let cursor, .fetch(_, let count, let targets)):
      try bind(all: [count])
      try assign(cursorShapes[cursor.slot], to: targets)
    case .raise(let raise?): try bind(all: raise.arguments + raise.options.map { $0.value })
    case .assert(let condition, let message): try bind(all: [condition, message])
    case .cursor(_, .close), .raise(nil), .diagnostics, .endTransaction: break
    }
  }

  private func check(_ choice: Statement.Choice) throws {
    if let (value, record) = choice.operand {
      let type: SQLType? = try bind(value)?.fields.first?.type
      try frame.store(.null, shape: type.map { RowShape([Field(Statement.Choice.operandField, $0)]) }, in: record)
    }
    let firstLine = line
    for branch in choice.branches {
      line = firstLine
      try bind(branch.condition)
      try check(branch.body)
    }
    try check(choice.otherwise ?? [])
  }

  private func check(_ control: Statement.Loop.Control) throws {
    switch control {
    case .condition(let condition): try bind(all: [condition])
    case .integers(_, let first, let last, let step, _): try bind(all: [first, last, step])
    case .rows(let targets, let query): try assign(bind(query), to: targets)
    case .cursor(let target, _, let opening): try assign(bind(opening), to: [target])
    case .elements(let targets, let array, _):
      let element: SQLType? = try bind(array)?.fields.first?.type.element
      try assign(element.flatMap { RowShape(of: $0) }, to: targets)
    }
  }

  /// Gives a record the shape of a row, or none if that is unknown.
  private func assign(_ shape: RowShape?, to targets: [Statement.Target]) throws {
    for target in targets {
      for case .subscripts(let subscripts) in target.path {
        try bind(all: subscripts.flatMap { [$0.lower, $0.upper] })
      }
    }
    guard let first = targets.first, first.isRow, first.variable.isRecord, !first.variable.isNotNull else { return }
    try frame.store(.null, shape: shape, in: first.variable)
  }

  // MARK: - SQL

  private func bind(all pieces: [EmbeddedSQL?]) throws {
    for case let sql? in pieces { try bind(sql) }
  }

  private func bind(_ opening: Statement.Opening) throws -> RowShape? {
    try bind(all: opening.arguments.map { $0.value })
    return try bind(opening.command)
  }

  @discardableResult private func bind(_ command: Statement.Command) throws -> RowShape? {
    switch command {
    case .fixed(let sql): return try bind(sql)
    case .dynamic(let text, let parameters):
      try bind(all: [text] + parameters)
      findings.append(RoutineFinding(unchecked: "a statement that is built at run time", line: line))
      return nil
    }
  }

  /// Returns the shape of the result, or nil if there is none or the SQL cannot be bound.
  @discardableResult private func bind(_ sql: EmbeddedSQL) throws -> RowShape? {
    try frame.count(work: sql.text.count)
    switch sql.syntax {
    case .query, .modification, .call: break
    default:
      findings.append(RoutineFinding(unchecked: "a utility statement", line: line))
      return nil
    }
    do {
      let columns = try frame.nested.describe(sql.statement(frame.nested), VisibleVariables(sql.names, frame))
      return columns.map { RowShape(columns: $0) }
    } catch {
      findings.append(try RoutineFinding(error, line: line))
      return nil
    }
  }
}
