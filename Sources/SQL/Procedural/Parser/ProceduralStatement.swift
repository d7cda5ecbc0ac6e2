import FSSQLSyntax
import FSSQLTypes

/// A statement of PL/pgSQL, with its variables and labels resolved.
final class ProceduralStatement {
  typealias List = [ProceduralStatement]
  /// Identifies an enclosing block or loop by the number of those around it.
  typealias Level = Int

  enum Kind {
    case assignment(Target, EmbeddedSQL)
    case choice(Choice)
    case loop(Loop)
    /// EXIT or CONTINUE.
    case jump(to: Level, continues: Bool, condition: EmbeddedSQL?)
    case `return`(EmbeddedSQL?)
    case returnNext(EmbeddedSQL?)
    indirect case block(Block)
    indirect case returnQuery(Command)
    /// A SQL statement or EXECUTE.
    indirect case command(Command, Into?)
    case perform(EmbeddedSQL)
    /// CALL or DO.
    case call(EmbeddedSQL)
    indirect case cursor(LocalVariable, CursorAction)
    /// Nil raises the error that is being handled again.
    indirect case raise(Raise?)
    case assert(EmbeddedSQL, message: EmbeddedSQL?)
    case diagnostics([(target: Target, item: DiagnosticItem)], isStacked: Bool)
    case endTransaction(commits: Bool, chains: Bool)
  }

  /// A variable, or a part of one, to which a value is assigned.
  final class Target {
    enum Step {
      case field(String)
      /// One for each dimension.
      case subscripts([Subscript])
    }

    /// A subscript that is not a slice has only the upper bound.
    struct Subscript {
      var lower: EmbeddedSQL?
      var upper: EmbeddedSQL?
      var isSlice = false
    }

    let variable: LocalVariable
    let path: [Step]
    let isScalarVariable: Bool
    /// Set if the target is one element of an array that has no constraints as a whole.
    let element: (index: EmbeddedSQL, declared: DeclaredType)?

    init(_ variable: LocalVariable, path: [Step] = []) {
      self.variable = variable
      self.path = path
      isScalarVariable = path.isEmpty && !variable.hasFields
      let declared = variable.declared
      if path.count == 1, case .subscripts(let subscripts) = path[0], subscripts.count == 1, !subscripts[0].isSlice,
        let index = subscripts[0].upper, let type = declared.type.element, type.array?.oid == declared.type.oid
      {
        element = (index, DeclaredType(type, modifier: declared.modifier))
      } else {
        element = nil
      }
    }

    /// Whether the target takes all columns of a row.
    var isRow: Bool { path.isEmpty && variable.hasFields }
  }

  struct Into {
    let targets: [Target]
    let isStrict: Bool
  }

  enum Command {
    case fixed(EmbeddedSQL)
    case dynamic(text: EmbeddedSQL, parameters: [EmbeddedSQL])
  }

  struct Declaration {
    let variable: LocalVariable
    let initial: EmbeddedSQL?
    let line: Int
  }

  struct Block {
    let level: Level
    var declarations: [Declaration] = []
    var body: List = []
    var handlers: Handlers?
  }

  struct Handlers {
    /// SQLSTATE and SQLERRM.
    let state: LocalVariable
    let message: LocalVariable
    var clauses: [(conditions: [ErrorCondition], body: List)] = []
  }

  final class Branch {
    let condition: EmbeddedSQL
    let body: List

    init(_ condition: EmbeddedSQL, _ body: List) {
      self.condition = condition
      self.body = body
    }
  }

  /// IF or CASE.
  final class Choice {
    /// The value that a CASE compares. The conditions read it from the only field of a hidden record.
    let operand: (value: EmbeddedSQL, record: LocalVariable)?
    let branches: [Branch]
    /// Nil for a CASE without ELSE.
    let otherwise: List?

    static let operandField = "value"

    init(operand: (EmbeddedSQL, LocalVariable)?, branches: [Branch], otherwise: List?) {
      self.operand = operand
      self.branches = branches
      self.otherwise = otherwise
    }
  }

  final class Loop {
    enum Control {
      /// WHILE, or LOOP for nil.
      case condition(EmbeddedSQL?)
      case integers(LocalVariable, from: EmbeddedSQL, to: EmbeddedSQL, step: EmbeddedSQL?, isReversed: Bool)
      case rows([Target], Command)
      case cursor(Target, LocalVariable, Opening)
      /// `slice` is the number of dimensions that each iteration gets.
      case elements([Target], array: EmbeddedSQL, slice: Int)
    }

    let level: Level
    let control: Control
    let body: List

    init(level: Level, _ control: Control, body: List) {
      self.level = level
      self.control = control
      self.body = body
    }
  }

  /// The query for which a cursor is opened.
  struct Opening {
    let command: Command
    let scrolling: Syntax.CursorCommand.Scrolling
    var arguments: [(parameter: LocalVariable, value: EmbeddedSQL)] = []
  }

  enum CursorAction {
    case open(Opening)
    /// FETCH, or MOVE if there are no targets. `count` replaces the number in the movement.
    case fetch(Syntax.CursorCommand.Movement, count: EmbeddedSQL?, into: [Target])
    case close
  }

  struct Raise {
    enum Level: String { case debug, log, info, notice, warning, exception }
    enum Option: String { case errcode, message, detail, hint, column, constraint, datatype, table, schema }

    var level = Level.exception
    /// The name or the code as it was written.
    var condition: String?
    /// The parts of the format around its placeholders: one more than there are arguments. Empty without a format.
    var pieces: [[UInt8]] = []
    var arguments: [EmbeddedSQL] = []
    var options: [(option: Option, value: EmbeddedSQL)] = []
  }

  enum DiagnosticItem: String {
    case rowCount = "row_count", context = "pg_context", routine = "pg_routine_oid"
    case state = "returned_sqlstate", message = "message_text"
    case detail = "pg_exception_detail", hint = "pg_exception_hint", errorContext = "pg_exception_context"
    case column = "column_name", constraint = "constraint_name", datatype = "pg_datatype_name"
    case table = "table_name", schema = "schema_name"
  }

  /// The operands of the most frequent kinds, which `kind` keeps alive. Matching `kind` itself retains them, and reference
  /// counting would then take longer than the arithmetic of a loop.
  enum Shortcut {
    case assignment(Unmanaged<Target>, Unmanaged<EmbeddedSQL>)
    case choice(Unmanaged<Choice>)
    case other
  }

  let kind: Kind
  let shortcut: Shortcut
  let line: Int
  /// The kind of statement, as the context of an error names it.
  let title: String

  init(_ kind: Kind, line: Int, title: String) {
    self.kind = kind
    self.line = line
    self.title = title
    switch kind {
    case .assignment(let target, let value): shortcut = .assignment(.passUnretained(target), .passUnretained(value))
    case .choice(let choice): shortcut = .choice(.passUnretained(choice))
    default: shortcut = .other
    }
  }
}
