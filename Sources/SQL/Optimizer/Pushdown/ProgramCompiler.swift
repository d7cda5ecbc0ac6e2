import FSSQLFunctions
import FSSQLPlanner
import FSSQLTypes
import FSTables

/// Translates expressions on the columns of one scan to the instructions of a `ScanProgram`.
struct ProgramCompiler {
  /// A register. Its number is known only once all constants have been collected.
  enum Operand: Equatable {
    case column(Int)
    case constant(Int)
    case instruction(Int)
  }

  private let scan: Scan
  private let columns: [ColumnID]
  /// Whether all nodes can read `jsonb`, and the scan can find it in the binary form. Index entries have the text.
  private let readsDocuments: Bool
  /// The expressions that do not depend on the row. They are evaluated when the scan starts.
  private(set) var constants: [Expression] = []
  private var instructions: [(opcode: ScanProgram.Opcode, left: Operand, right: Operand)] = []

  private static let arithmetic: [String: ScanProgram.Opcode] = [
    "+": .add, "-": .subtract, "*": .multiply, "/": .divide, "%": .remainder,
  ]

  init(_ scan: Scan, at version: ClusterVersion) {
    self.scan = scan
    readsDocuments = version >= .fourth && scan.access.index?.storage == nil && scan.table.typedStorage == nil
    columns = scan.outputColumns
  }

  /// Adds a condition that rows must satisfy. Returns false, and changes nothing, if shards cannot evaluate it.
  mutating func require(_ condition: Expression) -> Bool {
    add { compiler in compiler.compile(condition).map { compiler.emit(.require, $0) } } != nil
  }

  /// Returns the register with an expression's value. Returns nil, and changes nothing, if shards cannot compute it.
  mutating func value(of expression: Expression) -> Operand? { add { $0.compile(expression) } }

  func number(of operand: Operand) -> Int {
    switch operand {
    case .column(let position): position
    case .constant(let position): columns.count + position
    case .instruction(let position): columns.count + constants.count + position
    }
  }

  /// The program, in which all constants are still null.
  var program: ScanProgram {
    let stored = scan.positions.map { scan.table.columns[$0] }.map {
      ScanProgram.Column(id: $0.id, missing: ScanProgram.Value($0.type.scanEncoding, cell: $0.missingValue))
    }
    let source: ScanProgram.Source =
      scan.access.index?.storage != nil ? .indexEntries : scan.table.typedStorage != nil ? .typedRows : .rows
    var program = ScanProgram(source, columns: stored)
    // Apart from `@>`, only a distance takes a constant whose type is opaque.
    program.constants = constants.map {
      ScanProgram.Value($0.type.scanEncoding == .opaque && $0.type != .jsonb ? .query : $0.type.scanEncoding, cell: nil)
    }
    program.instructions = instructions.map {
      ScanProgram.Instruction($0.opcode, number(of: $0.left), number(of: $0.right))
    }
    return program
  }

  private mutating func add(_ body: (inout ProgramCompiler) -> Operand?) -> Operand? {
    var copy = self
    guard let result = body(&copy), max(copy.constants.count, copy.instructions.count) <= ScanProgram.listMax else {
      return nil
    }
    self = copy
    return result
  }

  private mutating func emit(_ opcode: ScanProgram.Opcode, _ left: Operand, _ right: Operand? = nil) -> Operand {
    let instruction = (opcode, left, right ?? left)
    if let existing = instructions.firstIndex(where: { $0 == instruction }) { return .instruction(existing) }
    instructions.append(instruction)
    return .instruction(instructions.count - 1)
  }

  private mutating func compile(_ original: Expression) -> Operand? {
    let expression = original.withoutCasts
    guard expression.size <= 2 * ScanProgram.listMax, !expression.hasSubquery, !expression.isVolatile else {
      return nil
    }
    if let position = expression.column.flatMap(columns.firstIndex) { return .column(position) }
    guard dependsOnRow(expression) else { return expression.type.scanEncoding == .opaque ? nil : constant(expression) }
    if let access = DocumentAccess(expression) { return readsDocuments ? read(access) : nil }
    let arguments = expression.arguments
    switch expression.operation {
    case .and, .or: return combine(arguments, with: expression.operation == .and ? .and : .or)
    case .not: return compile(arguments[0]).map { emit(.not, $0) }
    case .isNull(let isNegated):
      guard !arguments[0].type.isRow, let test = compile(arguments[0]).map({ emit(.isNull, $0) }) else { return nil }
      return isNegated ? emit(.not, test) : test
    case .cast where expression.type == .numeric && expression.modifier < 0 && arguments[0].type.isWholeNumber:
      return compile(arguments[0])
    case .cast where expression.modifier < 0: return parse(arguments[0], as: expression.type)
    case .call(let function) where arguments.count == 2 && (function.name == "~~" || function.name == "!~~"):
      guard let test = like(arguments[0], pattern: arguments[1]) else { return nil }
      return function.name == "~~" ? test : emit(.not, test)
    case .call(let function) where function.metric != nil: return distance(expression)
    case .call(let function) where arguments.count == 2: return call(function, arguments[0], arguments[1])
    case .arrayComparison(let function, let isAll):
      guard let elements = arguments[1].listElements, (1...ScanProgram.listMax).contains(elements.count) else {
        return nil
      }
      let tests = elements.map { Expression(.call(function), [arguments[0], $0], type: .bool) }
      return combine(tests, with: isAll ? .and : .or)
    default: return nil
    }
  }

  private func dependsOnRow(_ expression: Expression) -> Bool {
    expression.contains { $0.column.map(columns.contains) ?? false }
  }

  private mutating func constant(_ expression: Expression) -> Operand {
    if let known = constants.firstIndex(where: expression.hasSameLiterals) { return .constant(known) }
    constants.append(expression)
    return .constant(constants.count - 1)
  }

  private mutating func combine(_ conditions: [Expression], with opcode: ScanProgram.Opcode) -> Operand? {
    var result: Operand?
    for condition in conditions {
      guard instructions.count <= ScanProgram.listMax, let next = compile(condition) else { return nil }
      result = result.map { emit(opcode, $0, next) } ?? next
    }
    return result
  }

  private mutating func like(_ text: Expression, pattern: Expression) -> Operand? {
    guard [.text, .varchar, .bpchar].contains(text.type), pattern.type == .text || pattern.type == .varchar,
      dependsOnRow(text), let left = compile(text), let right = compile(pattern), case .constant = right
    else { return nil }
    return emit(.like, left, right)
  }

  private mutating func distance(_ expression: Expression) -> Operand? {
    guard let distance = ColumnDistance(expression, ofOneOf: columns),
      let position = columns.firstIndex(of: distance.column)
    else { return nil }
    return emit(ScanProgram.Opcode(distance.metric), .column(position), constant(distance.query))
  }

  private mutating func read(_ access: DocumentAccess) -> Operand? {
    // The catalog has a column's missing value as text, so the older rows would all be declined one by one.
    guard let position = access.document.column.flatMap(columns.firstIndex),
      scan.table.columns[scan.positions[position]].missingValue == nil
    else { return nil }
    var part = Operand.column(position)
    for (step, operand) in access.steps {
      guard let keys = step == .path ? operand.listElements : [operand] else { return nil }
      for key in keys {
        guard instructions.count <= ScanProgram.listMax, let right = compile(key) else { return nil }
        part = emit(step == .member ? .member : step == .element ? .element : .step, part, right)
      }
    }
    switch access.result {
    case .part: return part
    case .text: return emit(.text, part)
    case .hasKey(let key): return compile(key).map { emit(.hasKey, part, $0) }
    case .contains(let pattern): return dependsOnRow(pattern) ? nil : emit(.contains, part, constant(pattern))
    }
  }

  /// Compiles the cast of a part of a document, or of its text.
  private mutating func parse(_ extracted: Expression, as type: SQLType) -> Operand? {
    guard type.isWholeNumber || type == .numeric || type == .bool, extracted.type == .text || extracted.type == .jsonb,
      DocumentAccess(extracted.withoutCasts) != nil, let operand = compile(extracted)
    else { return nil }
    let text = extracted.type == .text ? operand : emit(.literal, operand)
    return checked(
      emit(type == .bool ? .parseBoolean : type == .numeric ? .parseDecimal : .parseInteger, text), as: type)
  }

  /// Checks the range of the integer types that are narrower than a word.
  private mutating func checked(_ value: Operand, as type: SQLType) -> Operand {
    type == .int2 ? emit(.checkInt16, value) : type == .int4 ? emit(.checkInt32, value) : value
  }

  private mutating func call(_ function: Function, _ first: Expression, _ second: Expression) -> Operand? {
    let type = function.result
    let encoding = first.type.scanEncoding
    guard encoding != .opaque, encoding == second.type.scanEncoding, let left = compile(first),
      let right = compile(second)
    else { return nil }
    switch function.comparison {
    case .equal: return emit(.equal, left, right)
    case .notEqual: return emit(.notEqual, left, right)
    case .less: return emit(.less, left, right)
    case .lessOrEqual: return emit(.lessOrEqual, left, right)
    case .greater: return emit(.less, right, left)
    case .greaterOrEqual: return emit(.lessOrEqual, right, left)
    case nil:
      guard let opcode = Self.arithmetic[function.name], function.parameters == [type, type],
        type.isWholeNumber || type == .numeric && opcode != .divide && opcode != .remainder
      else { return nil }
      return checked(emit(opcode, left, right), as: type)
    }
  }
}

extension Expression {
  /// The elements of an array, if their number is known before the statement runs.
  fileprivate var listElements: [Expression]? {
    if operation == .array { return stacksArrays ? nil : arguments }
    if let literals { return literals.elements(of: self, countMax: ScanProgram.listMax) }
    guard case .array(let array)? = constant else { return nil }
    return array.elements.map { Expression($0, type: array.elementType) }
  }
}

extension SQLType {
  var isWholeNumber: Bool { self == .int2 || self == .int4 || self == .int8 }

  /// How shards interpret the stored values of this type.
  var scanEncoding: ScanProgram.Encoding {
    switch self {
    case .bool, .int2, .int4, .int8, .date, .time, .timestamp, .timestamptz: .integer
    case .numeric: .decimal
    case .float4, .float8: .float
    case .text, .varchar, .bytea, .uuid: .bytes
    case .bpchar: .padded
    default: .opaque
    }
  }
}
