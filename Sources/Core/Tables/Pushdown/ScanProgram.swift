import FSEncoding
import FSPrimitives
import FSVectors

/// What a shard computes from the rows of a table or an index: a filter, a choice of columns, and optionally partial
/// aggregates (Docs/Decisions/0057).
///
/// A program has no loops and raises no errors. If it cannot compute the exact answer for a row, for example because a number
/// overflows, the shard returns that row and the session evaluates it.
///
/// Each column, each constant and each instruction defines a *register*. Registers are numbered from 0 in that order.
package struct ScanProgram: Equatable, Sendable {
  /// The format of the rows.
  package enum Source: UInt8, Sendable {
    case rows
    /// Entries of a secondary index, which begin with their row's key.
    case indexEntries
    /// The rows of a table that was created through the row API.
    case typedRows
    /// The only column is the whole stored row.
    case wholeRows
    /// Like `indexEntries`, but a column can have a `keyPlace`, and an entry need not store any. It needs cluster version 4.
    case compactEntries
  }

  /// How a stored value, or *cell*, is interpreted (Docs/Internals/Formats-sql.md).
  package enum Encoding: UInt8, Sendable {
    /// Only whether the value is null is known, unless an instruction reads it as an embedding or a document.
    case opaque
    /// Also booleans, dates and times.
    case integer
    case decimal
    case float
    case bytes
    /// Bytes whose trailing spaces are ignored.
    case padded
    /// A constant that is the right operand of a distance, and nothing else.
    case query

    package var cellBytesMax: Int { self == .query ? ScanProgram.queryBytesMax : ScanProgram.cellBytesMax }
  }

  package struct Value: Equatable, Sendable {
    package var encoding: Encoding
    /// Nil for null.
    package var cell: [UInt8]?

    package init(_ encoding: Encoding, cell: [UInt8]?) { (self.encoding, self.cell) = (encoding, cell) }
  }

  package struct Column: Equatable, Sendable {
    package var id: UInt16
    /// The value in rows that are older than the column.
    package var missing: Value
    /// Only for `compactEntries`: where the value is, unless the entry stores it.
    package var keyPlace: ComponentPlace?

    package init(id: UInt16, missing: Value, keyPlace: ComponentPlace? = nil) {
      self.id = id
      self.missing = missing
      self.keyPlace = keyPlace
    }
  }

  /// Unless noted, the result is null if an operand is null. Operations with one operand ignore the right one.
  package enum Opcode: UInt8, Sendable {
    case equal, notEqual, less, lessOrEqual
    /// These follow SQL's three-valued logic.
    case isNull, not, and, or
    case add, subtract, multiply
    /// For integers only.
    case divide, remainder
    /// Return an integer that fits in this many bits.
    case checkInt16, checkInt32
    /// Skips the row unless the operand is true.
    case require
    /// The right operand is a constant: a pattern of SQL's LIKE.
    case like
    /// The right operand is a constant count. Skips the row if that many rows of its block have a smaller, or a greater, value of the left
    /// operand. A null is never skipped.
    case keepLeast, keepGreatest
    /// The distance of a column from a constant `query`, as a float. They follow the order of `Metric`.
    case euclidean, negativeInnerProduct, cosine, taxicab, hamming, jaccard, innerProduct, squaredEuclidean
    /// Whether an entry of an approximate index passes the constant `CodeFilter`.
    case hasBoundWithin

    // The others need cluster version 4. A *part* is an opaque column of `jsonb`, or the result of one of the next three.

    /// The part of a part that a key, an integer, or one text of a path selects: SQL's `->` and `#>`.
    case member, element, step
    /// The text of a part that is a scalar, as `->>` returns it. `literal` has a result only for a number or a boolean.
    case text, literal
    /// SQL's `?`, and `@>`. The right operand of `contains` is an opaque constant in the binary form.
    case hasKey, contains
    /// The value that a text stands for.
    case parseInteger, parseDecimal, parseBoolean

    package init(_ metric: Metric) {
      guard let opcode = Opcode(rawValue: Opcode.euclidean.rawValue + metric.rawValue) else {
        preconditionFailure("every metric has an opcode")
      }
      self = opcode
    }

    var metric: Metric? { Metric(rawValue: rawValue &- Opcode.euclidean.rawValue) }

    /// Whether the instruction skips rows.
    package var selectsRows: Bool { self == .require || self == .keepLeast || self == .keepGreatest }
  }

  package struct Instruction: Equatable, Sendable {
    package var opcode: Opcode
    /// Earlier registers.
    package var left: Int
    package var right: Int

    package init(_ opcode: Opcode, _ left: Int, _ right: Int) {
      (self.opcode, self.left, self.right) = (opcode, left, right)
    }
  }

  package struct Aggregate: Equatable, Sendable {
    package enum Kind: UInt8, Sendable { case count, sum, min, max }

    package var kind: Kind
    package var register: Int

    package init(_ kind: Kind, of register: Int) { (self.kind, self.register) = (kind, register) }
  }

  package struct Grouping: Equatable, Sendable {
    /// Positions in `columns`.
    package var keys: [Int]
    package var aggregates: [Aggregate]

    package init(keys: [Int], aggregates: [Aggregate]) { (self.keys, self.aggregates) = (keys, aggregates) }
  }

  package var source: Source
  /// Sorted by id.
  package var columns: [Column]
  package var constants: [Value] = []
  package var instructions: [Instruction] = []
  package var grouping: Grouping?

  /// The limit on each of the lists, and on the size of a constant or a missing value in bytes.
  package static let listMax = 128
  package static let cellBytesMax = 256
  /// The limit on all `query` constants together, in bytes. The largest embedding has 128,005.
  package static let queryBytesMax = 128 << 10

  package init(_ source: Source, columns: [Column]) {
    self.source = source
    self.columns = columns
  }

  package var registerCount: Int { columns.count + constants.count + instructions.count }

  /// Returns the program with a last instruction that is `keepLeast` or `keepGreatest` on a column. Nil if it is too long for that.
  package func keeping(_ count: Int, _ opcode: Opcode, of column: Int) -> ScanProgram? {
    precondition(column < columns.count, "the rows of a result are selected by one of their columns")
    return appending(opcode, column, Self.constant(count))
  }

  /// Like the other `keeping`, but ranks the rows by the distance of a column from the cell of a query.
  package func keeping(_ count: Int, _ opcode: Opcode, of column: Int, by metric: Metric, from query: [UInt8])
    -> ScanProgram?
  {
    precondition(column < columns.count, "a distance is that of a column")
    guard let measured = appending(Opcode(metric), column, Value(.query, cell: query)), measured.hasSmallQueries else {
      return nil
    }
    return measured.appending(opcode, measured.registerCount - 1, Self.constant(count))
  }

  /// Returns the program with only the columns at some ascending positions. Returns nil if an instruction reads another column.
  package func restricted(toColumns kept: [Int]) -> ScanProgram? {
    precondition(grouping == nil, "no aggregate refers to a register")
    func renumbered(_ register: Int) -> Int? {
      register < columns.count ? kept.firstIndex(of: register) : register - columns.count + kept.count
    }
    var program = self
    program.columns = kept.map { columns[$0] }
    for (position, instruction) in instructions.enumerated() {
      guard let left = renumbered(instruction.left), let right = renumbered(instruction.right) else { return nil }
      program.instructions[position] = Instruction(instruction.opcode, left, right)
    }
    return program
  }

  private static func constant(_ integer: Int) -> Value {
    Value(.integer, cell: withUnsafeBytes(of: Int64(integer).littleEndian) { Array($0) })
  }

  /// Adds an instruction whose right operand is a new constant. Returns nil if a list is full.
  private func appending(_ opcode: Opcode, _ left: Int, _ right: Value) -> ScanProgram? {
    precondition(grouping == nil, "no aggregate refers to a register")
    guard max(constants.count, instructions.count) < Self.listMax else { return nil }
    let constant = columns.count + constants.count
    func shifted(_ register: Int) -> Int { register < constant ? register : register + 1 }
    var program = self
    program.constants.append(right)
    program.instructions = instructions.map { Instruction($0.opcode, shifted($0.left), shifted($0.right)) }
    program.instructions.append(Instruction(opcode, shifted(left), constant))
    return program
  }

  /// Returns the pattern of a `like` or a `contains`. Returns nil for any other instruction, and if the pattern is not a constant.
  func pattern(of instruction: Instruction) -> Value? {
    let position = instruction.right - columns.count
    guard instruction.opcode == .like || instruction.opcode == .contains, constants.indices.contains(position),
      constants[position].encoding != .query
    else { return nil }
    return constants[position]
  }

  /// Returns the constant of a distance. Returns nil for any other instruction, and unless the operands are a column and a `query`.
  func query(of instruction: Instruction) -> Value? {
    let position = instruction.right - columns.count
    guard instruction.opcode.metric != nil, instruction.left < columns.count, constants.indices.contains(position),
      constants[position].encoding == .query
    else { return nil }
    return constants[position]
  }

  /// Whether the `query` constants are within `queryBytesMax`.
  package var hasSmallQueries: Bool {
    constants.reduce(0) { $0 + ($1.encoding == .query ? $1.cell?.count ?? 0 : 0) } <= Self.queryBytesMax
  }

  /// The bytes of queries that the program reads for each row. A sparse one can be much longer than the row.
  package var queryBytesPerRow: Int { instructions.reduce(0) { $0 + (query(of: $1)?.cell?.count ?? 0) } }

  /// How often the program looks at a stored byte, at worst. A pattern can be tried at every offset.
  package var passesPerByte: Int { instructions.reduce(8) { $0 + 1 + (pattern(of: $1)?.cell?.count ?? 0) } }

  /// The rows and the stored bytes that one request may examine. Longer programs get fewer.
  var rowsPerRequest: Int {
    max(1, 100_000 / (8 + registerCount + 2 * (grouping?.aggregates.count ?? 0) + queryBytesPerRow / 32))
  }
  package var bytesPerRequest: Int { (16 << 20) / passesPerByte }
}

/// What a `ScanProgram` has computed from a part of a range.
///
///     cell    0 for null, or its length + 1 (varint) | bytes, or `pointerCode` (varint) | a `ValuePointer`
///     row     a cell for each column
///     group   a cell for each key | a scale (1) for each aggregate | rows (varint) | a coefficient (16) for each aggregate
///
/// A key can have several groups. In each, an aggregate's arguments all have the same scale or are all null.
package struct ScanResult: Hashable, Sendable {
  /// The rows that may pass the filter and are in no group, in scan order.
  package var rows: [UInt8] = []
  package var rowCount = 0
  package var groups: [UInt8] = []
  package var groupCount = 0
  /// Whether a stored row was not in SQL's format.
  package var hasInvalidRow = false

  /// The scale that stands for null arguments.
  package static let nullScale = UInt8.max
  /// Replaces the length of a cell whose value is stored outside its row. No cell is that long.
  static let pointerCode: UInt64 = 1 << 22
  /// The maximum number of rows, and of groups, in one result.
  package static let countMax = 1_000

  package init() {}

  package var byteCount: Int { rows.count + groups.count }
  package var isEmpty: Bool { rowCount == 0 && groupCount == 0 && !hasInvalidRow }
}

extension ByteReader {
  /// Reads a key of a group in a `ScanResult`. Returns nil for null.
  @inlinable package mutating func readCell() throws(DecodeError) -> UnsafeRawBufferPointer? {
    let length = try readVarint()
    return length == 0 ? nil : try readBytes(Int(clamping: length - 1))
  }
}
