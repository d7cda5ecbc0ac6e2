import FSEncoding
import FSVectors

/// Computes the registers of a `ScanProgram` for some located rows, with the kernels that SQL's expressions use.
///
/// A register has one value for each row that is still selected. A column is converted from its cells when an instruction first
/// needs it, so a row that an earlier condition has rejected costs nothing more. A `require` that rejects rows also removes them
/// from the registers that are needed later.
final class ProgramRegisters {
  private enum Content {
    /// The register has not been loaded or computed in this run.
    case unknown
    /// `values` has the register's values, or for a constant its only one.
    case values
    /// `values` has the words of strings that lie in the cells' arena.
    case strings(VectorType)
    /// Likewise, and the strings are parts of documents. Only `DocumentKernels` and tests for null can use them.
    case parts
  }

  private struct Register {
    var content = Content.unknown
    /// Created when it is first needed.
    var values: ColumnVector?
    /// The register whose values this one has. A check passes its operand on.
    var source: Int
    /// The last instruction that reads the values.
    var lastUse = -1
  }

  /// The rows that have passed all conditions so far.
  private(set) var rows = Rows(count: 0)

  /// Set if the program ends by keeping the nearest rows, and a reader may skip the others.
  private(set) var screen: DistanceScreen?

  private let program: ScanProgram
  private let instructions: ArraySlice<ScanProgram.Instruction>
  private let cells: CellLocator
  private let firstConstant: Int
  private let firstInstruction: Int
  private var registers: [Register]
  /// For each instruction, its pattern if it is `like` and has one that the kernel supports.
  private let patterns: [LikeKernel?]
  /// For each instruction, its kernel if it is a distance from a valid query. Empty if there is no distance.
  private var distances: [DistanceKernel?] = []
  private lazy var codeFilter: CodeFilter? = program.codeFilter
  private let constantCells = RowBlock(keepsKeys: false)
  private let selection = Selection()
  private lazy var survivors = Selection()
  private lazy var presence = ColumnVector()

  /// Matching a longer string can take too long for the lane.
  private static var likeBytesMax: Int { 16 << 10 }

  init(_ program: ScanProgram, cells: CellLocator) {
    self.program = program
    self.cells = cells
    firstConstant = program.columns.count
    firstInstruction = program.columns.count + program.constants.count
    // Only aggregates use the instructions after the last condition.
    let lastCondition = program.instructions.lastIndex { $0.opcode.selectsRows } ?? -1
    instructions = program.grouping == nil ? program.instructions[..<(lastCondition + 1)] : program.instructions[...]
    patterns = instructions.map {
      $0.opcode == .like ? program.pattern(of: $0)?.cell?.withBytes { LikeKernel(pattern: $0) } : nil
    }
    registers = (0..<program.registerCount).map { Register(source: $0) }
    findUses()
    for constant in program.constants {
      let cell: [UInt8]? = constant.encoding == .query ? nil : constant.cell
      (cell ?? []).withBytes { constantCells.append(key: $0, row: $0) }
    }
    guard instructions.contains(where: { $0.opcode.metric != nil }) else { return }
    distances = instructions.map { (instruction: ScanProgram.Instruction) -> DistanceKernel? in
      guard let metric = instruction.opcode.metric, let query = program.query(of: instruction)?.cell else { return nil }
      return DistanceKernel(metric, from: query)
    }
    screen = makeScreen()
  }

  /// A skipped row is not tested, so none of the conditions may be one that can raise an error in the session.
  private func makeScreen() -> DistanceScreen? {
    let measuring = instructions.count - 2
    guard program.grouping == nil, measuring >= 0, let kernel = distances[measuring], let last = instructions.last,
      last.opcode == .keepLeast || last.opcode == .keepGreatest, last.left == firstInstruction + measuring
    else { return nil }
    let safe: [ScanProgram.Opcode] = [.equal, .notEqual, .less, .lessOrEqual, .isNull, .not, .and, .or, .require]
    guard program.source == .rows,
      (0..<measuring).allSatisfy({ safe.contains(instructions[$0].opcode) || patterns[$0] != nil })
    else { return nil }
    return DistanceScreen(
      column: program.columns[instructions[measuring].left].id, kernel, queryBytes: program.queryBytesPerRow,
      isDescending: last.opcode == .keepGreatest)
  }

  private func findUses() {
    for (number, instruction) in instructions.enumerated() {
      let left = registers[instruction.left].source
      registers[left].lastUse = number
      registers[registers[instruction.right].source].lastUse = number
      switch instruction.opcode {
      case .checkInt16, .checkInt32, .require, .keepLeast, .keepGreatest:
        registers[firstInstruction + number].source = left
      default: break
      }
    }
    guard let grouping = program.grouping else { return }
    for register in grouping.keys + grouping.aggregates.map({ $0.register }) {
      registers[registers[register].source].lastUse = .max
    }
  }

  /// Runs the instructions on some of the located rows. Returns false if any row has no exact result. It stops early if no row
  /// is left.
  func run(_ range: Range<Int>) -> Bool {
    rows = Rows(range)
    for column in 0..<firstConstant { registers[column].content = .unknown }
    for number in instructions.indices {
      guard rows.count > 0 else { return true }
      guard execute(number) else { return false }
    }
    return true
  }

  // MARK: Reading registers

  /// Returns a register's values for `rows`, or nil if a cell is not a value that the kernels support.
  func values(of register: Int) -> ColumnView? {
    let source = registers[register].source
    if case .parts = registers[source].content { return nil }
    guard source < firstInstruction else { return vector(source).view }
    guard source >= firstConstant else {
      return values(source, from: cells[source], rows, as: program.columns[source].missing.encoding)
    }
    let position = source - firstConstant
    let constant = program.constants[position]
    return values(
      source, from: constantCells.rows, Rows(only: position), as: constant.encoding, isNull: constant.cell == nil)?
      .repeating(0, count: rows.count)
  }

  /// Returns a view that has the nulls of a register, whatever its other values are. `buffer` may hold it.
  func nulls(of register: Int, buffer: ColumnVector) -> ColumnView? {
    let source = registers[register].source
    if case .parts = registers[source].content { return vector(source).view }
    guard source < firstConstant, case .unknown = registers[source].content else { return values(of: register) }
    buffer.begin(.integer)
    cells[source].appendPresence(rows, to: buffer)
    return buffer.view
  }

  /// Returns a view of a column in which values are equal if their cells are. `buffer` may hold it.
  func cellValues(of column: Int, buffer: ColumnVector) -> ColumnView? {
    guard program.columns[column].missing.encoding != .integer else { return values(of: column) }
    buffer.begin(.integer)
    return cells[column].appendWords(rows, to: buffer) ? cells[column].strings(in: buffer, as: .bytes) : nil
  }

  /// Returns a register's parts of documents for `rows`, or nil if it has other values or a cell is not in the binary form.
  private func parts(of register: Int) -> ColumnView? {
    if register < firstConstant, case .unknown = registers[register].content {
      guard program.columns[register].missing.encoding == .opaque,
        DocumentKernels.load(cells[register], rows, into: vector(register))
      else { return nil }
      registers[register].content = .parts
    }
    guard case .parts = registers[register].content else { return nil }
    // All columns have the same arena.
    return cells[0].strings(in: vector(register), as: .bytes)
  }

  private func vector(_ register: Int) -> ColumnVector {
    if let values = registers[register].values { return values }
    let values = ColumnVector()
    registers[register].values = values
    return values
  }

  private func values(
    _ register: Int, from cells: CellColumn, _ rows: Rows, as encoding: ScanProgram.Encoding, isNull: Bool = false
  ) -> ColumnView? {
    let values = vector(register)
    if case .unknown = registers[register].content {
      guard let type = encoding.vectorType else { return nil }
      values.begin(type.hasBytes ? .integer : type)
      if isNull {
        values.appendNull()
      } else if !Self.convert(cells, rows, to: type, values) {
        return nil
      }
      registers[register].content = type.hasBytes ? .strings(type) : .values
    }
    guard case .strings(let type) = registers[register].content else { return values.view }
    return cells.strings(in: values, as: type)
  }

  private static func convert(_ cells: CellColumn, _ rows: Rows, to type: VectorType, _ result: ColumnVector) -> Bool {
    switch type {
    case .boolean, .integer: cells.appendIntegers(rows, to: result)
    case .decimal: cells.appendDecimals(rows, to: result)
    case .float: cells.appendFloats(rows, lengths: 4...8, to: result)
    case .bytes, .padded: cells.appendWords(rows, to: result)
    }
  }

  // MARK: Instructions

  private func execute(_ number: Int) -> Bool {
    let instruction = instructions[number]
    let target = firstInstruction + number
    guard instruction.opcode != .isNull else {
      guard let operand = nulls(of: instruction.left, buffer: presence) else { return false }
      LogicKernels.isNull(operand, isNegated: false, into: result(target))
      return true
    }
    guard instruction.opcode.metric == nil else { return measure(number) }
    guard !instruction.opcode.readsPart else { return readPart(number) }
    guard instruction.opcode != .hasBoundWithin else {
      result(target).begin(.boolean)
      return codeFilter?.apply(to: cells[0], rows, into: vector(target)) ?? false
    }
    guard let left = values(of: instruction.left) else { return false }
    switch instruction.opcode {
    case .require:
      guard left.type.isExact else { return false }
      keepRows(where: left, after: number)
      return true
    case .keepLeast, .keepGreatest:
      guard let count = values(of: instruction.right), count.type.isExact, !left.type.hasBytes else { return false }
      keepFirst(Int(count.word(at: 0)), by: left, isDescending: instruction.opcode == .keepGreatest, after: number)
      return true
    case .checkInt16: return left.type.isExact && NumberKernels.fit(left, in: Int64(Int16.min)...Int64(Int16.max))
    case .checkInt32: return left.type.isExact && NumberKernels.fit(left, in: Int64(Int32.min)...Int64(Int32.max))
    case .not:
      guard left.type.isExact else { return false }
      LogicKernels.not(left, into: result(target))
      return true
    case .like:
      guard let pattern = patterns[number], left.type.hasBytes, Self.areShort(left) else { return false }
      pattern.apply(left, isNegated: false, into: result(target))
      return true
    case .parseInteger, .parseDecimal, .parseBoolean:
      return DocumentKernels.parse(instruction.opcode, left, into: result(target))
    default:
      guard let right = values(of: instruction.right) else { return false }
      return Self.apply(instruction.opcode, left, right, into: result(target))
    }
  }

  private func readPart(_ number: Int) -> Bool {
    let instruction = instructions[number]
    let target = firstInstruction + number
    guard let parts = parts(of: instruction.left) else { return false }
    switch instruction.opcode {
    case .text, .literal:
      return DocumentKernels.text(of: parts, isLiteral: instruction.opcode == .literal, into: result(target))
    case .contains:
      guard let pattern = program.pattern(of: instruction) else { return false }
      return DocumentKernels.contain(parts, pattern.cell, into: result(target))
    case .hasKey:
      guard let keys = values(of: instruction.right) else { return false }
      return DocumentKernels.hasKey(parts, keys, into: result(target))
    default:
      guard let steps = values(of: instruction.right) else { return false }
      registers[target].content = .parts
      return DocumentKernels.navigate(instruction.opcode, parts, steps, into: vector(target))
    }
  }

  /// Computes a distance from the cells where they lie. A value that is outside its row, or does not match the query, has no result.
  private func measure(_ number: Int) -> Bool {
    let instruction = instructions[number]
    guard let query = program.query(of: instruction) else { return false }
    let results = result(firstInstruction + number)
    results.begin(.float)
    guard let kernel = distances[number] else {
      results.appendNulls(count: rows.count)
      return query.cell == nil
    }
    let column = cells[instruction.left]
    results.reserve(rows.count)
    for index in 0..<rows.count {
      switch column[rows[index]] {
      case .null: results.appendNull()
      case .pointer: return false
      case .value(let cell):
        guard let distance = kernel.distance(to: cell) else { return false }
        results.append(word: distance.word)
      }
    }
    return true
  }

  private func result(_ register: Int) -> ColumnVector {
    registers[register].content = .values
    return vector(register)
  }

  private static func apply(_ opcode: ScanProgram.Opcode, _ a: ColumnView, _ b: ColumnView, into result: ColumnVector)
    -> Bool
  {
    switch opcode {
    case .equal: return ComparisonKernel.equal.apply(a, b, into: result)
    case .notEqual: return ComparisonKernel.notEqual.apply(a, b, into: result)
    case .less: return ComparisonKernel.less.apply(a, b, into: result)
    case .lessOrEqual: return ComparisonKernel.lessOrEqual.apply(a, b, into: result)
    case _ where !a.type.isExact || !b.type.isExact: return false
    case .add: return ArithmeticKernel.add.apply(a, b, into: result)
    case .subtract: return ArithmeticKernel.subtract.apply(a, b, into: result)
    case .multiply: return ArithmeticKernel.multiply.apply(a, b, into: result)
    case .divide: return ArithmeticKernel.divide.apply(a, b, into: result)
    case .remainder: return ArithmeticKernel.remainder.apply(a, b, into: result)
    case .and: LogicKernels.and(a, b, into: result)
    case .or: LogicKernels.or(a, b, into: result)
    case .isNull, .not, .checkInt16, .checkInt32, .require, .like, .keepLeast, .keepGreatest, .euclidean,
      .negativeInnerProduct, .cosine, .taxicab, .hamming, .jaccard, .innerProduct, .squaredEuclidean, .hasBoundWithin,
      .member, .element, .step, .text, .literal, .hasKey, .contains, .parseInteger, .parseDecimal, .parseBoolean:
      preconditionFailure("the operation has two operands")
    }
    return true
  }

  private static func areShort(_ strings: ColumnView) -> Bool {
    for row in 0..<strings.count where ByteSpan.length(strings.word(at: row)) > likeBytesMax { return false }
    return true
  }

  /// Keeps the nulls, the first `count` other values in an order, and their ties. The words of a column have one scale.
  /// With a screen, the rows of earlier runs count too.
  private func keepFirst(_ count: Int, by values: ColumnView, isDescending: Bool, after number: Int) {
    func rank(_ row: Int) -> Int64 {
      let key = values.type == .float ? FloatOrder.key(values.word(at: row)) : values.word(at: row)
      return isDescending ? ~key : key
    }
    guard count > 0, count < values.count || screen != nil else { return }
    // The best ranks so far, in ascending order.
    var best: [Int64] = screen?.best ?? []
    for row in 0..<values.count where !values.isNull(at: row) {
      let own = rank(row)
      if best.count == count {
        guard own < best[count - 1] else { continue }
        best.removeLast()
      }
      best.insert(own, at: best.firstIndex { $0 >= own } ?? best.count)
    }
    screen?.update(best: best, count: count)
    guard best.count == count else { return }
    let truths = result(firstInstruction + number)
    truths.begin(.boolean)
    let words = truths.extend(by: values.count)
    for row in 0..<values.count { words[row] = values.isNull(at: row) || rank(row) <= best[count - 1] ? 1 : 0 }
    keepRows(where: truths.view, after: number)
  }

  /// Narrows `rows`, and the registers that instructions after this one read.
  private func keepRows(where truths: ColumnView, after number: Int) {
    let previousCount = rows.count
    LogicKernels.select(rows, where: truths, into: selection)
    guard selection.count < previousCount else { return }
    rows = selection.rows
    var hasSurvivors = false
    for register in 0..<firstInstruction + number where registers[register].lastUse > number {
      if case .unknown = registers[register].content { continue }
      guard register < firstConstant || register >= firstInstruction else { continue }
      // This comes first, because the truths may be one of the registers.
      if !hasSurvivors { LogicKernels.select(Rows(count: previousCount), where: truths, into: survivors) }
      hasSurvivors = true
      vector(register).keep(survivors.rows)
    }
  }
}

extension ScanProgram.Opcode {
  /// Whether the left operand is a part of a document.
  fileprivate var readsPart: Bool {
    switch self {
    case .member, .element, .step, .text, .literal, .hasKey, .contains: true
    default: false
    }
  }
}

extension ScanProgram.Encoding {
  fileprivate var vectorType: VectorType? {
    switch self {
    case .opaque, .query: nil
    case .integer: .integer
    case .decimal: .decimal
    case .float: .float
    case .bytes: .bytes
    case .padded: .padded
    }
  }
}
