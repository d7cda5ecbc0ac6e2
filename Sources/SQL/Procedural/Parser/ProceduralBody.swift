import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// How a body is called. None of its types is polymorphic.
struct BodySignature {
  enum Kind { case function, procedure, trigger, block }

  /// The label of the parameters.
  var name = "inline_code_block"
  /// The name in the context of an error.
  var title = "inline_code_block"
  var kind = Kind.block
  /// 0 for DO.
  var oid: OID = 0
  var parameters: [RoutineDescriptor.Parameter] = []
  var result = DeclaredType(.void)
  /// Set if the result is a row with known fields.
  var resultShape: RowShape?
  var returnsSet = false
  /// Whether the result was declared as polymorphic, which gives the body the variable `$0`.
  var hasPolymorphicResult = false

  var hasOutputs: Bool { parameters.contains { $0.mode.isOutput } }
  var needsReturnValue: Bool { result.type != .void && !returnsSet && !hasOutputs }
}

/// The variables that describe the event of a trigger.
enum TriggerVariable: String, CaseIterable {
  case new, old
  case name = "tg_name", timing = "tg_when", level = "tg_level", operation = "tg_op"
  case relation = "tg_relid", relationName = "tg_relname", table = "tg_table_name", schema = "tg_table_schema"
  case argumentCount = "tg_nargs", arguments = "tg_argv"

  var type: SQLType {
    switch self {
    case .new, .old: .record
    case .name, .relationName, .table, .schema: .name
    case .timing, .level, .operation: .text
    case .relation: .oid
    case .argumentCount: .int4
    case .arguments: .textArray
    }
  }
}

/// The parsed body of a routine or of DO.
final class ProceduralBody {
  /// What the parser finds besides the statements.
  struct Header {
    /// By slot.
    var variables: [LocalVariable] = []
    /// Those of composite types.
    var composites: [LocalVariable] = []
    var inputs: [LocalVariable] = []
    var outputs: [LocalVariable] = []
    /// Only those that the text mentions.
    var triggerVariables: [(meaning: TriggerVariable, variable: LocalVariable)] = []
    var nameConflict: NameConflict
    var printsStrictParameters: Bool
  }

  let signature: BodySignature
  let header: Header
  let found: LocalVariable
  /// The outermost block.
  let statements: ProceduralStatement.List
  private let memory: MemoryReservation
  private var latestOptions: ProceduralOptions

  /// Estimates of the scanner's memory for each byte of text, and of the trees for each token.
  private static let scannerBytesPerByte = 128
  private static let bytesPerToken = 256

  /// Parses a body. `isValidating` enables the checks that only CREATE makes.
  init(_ source: String, _ signature: BodySignature, isValidating: Bool = false, _ nested: NestedStatements) throws {
    let length = source.utf8.count
    guard length <= SQLLimits.queryBytesMax else {
      throw SQLError(.programLimitExceeded, "the body is longer than \(SQLLimits.queryBytesMax) bytes")
    }
    nested.session.charge(work: Parser.work(bytes: length))
    memory = try MemoryReservation(nested.session.memory, bytes: Self.scannerBytesPerByte * length)
    let tokens = try TokenStream(Array(source.utf8))
    try memory.resize(to: Self.bytesPerToken * tokens.count + 2 * length)
    self.signature = signature
    latestOptions = try ProceduralOptions(nested.session.settings.current)
    var parser = BodyParser(tokens, signature, latestOptions, isValidating: isValidating, nested)
    do {
      try parser.declareParameters()
      found = parser.declare("found", DeclaredType(.bool))
      statements = [try parser.body()]
    } catch var error as SQLError {
      error.location = nil
      throw error.adding(
        context: "compilation of PL/pgSQL function \"\(signature.name)\" near line \(parser.tokens.next.line)")
    }
    header = parser.header
  }

  func options(in settings: Settings) throws -> ProceduralOptions {
    if latestOptions.settings !== settings { latestOptions = try ProceduralOptions(settings) }
    return latestOptions
  }
}
