import FSVectors

/// The constant of the instruction `hasBoundWithin`, by which a shard selects the entries of an approximate index:
///
///     least bound 4 | greatest bound 4 | the bytes of a `CodeQuery`
struct CodeFilter {
  private let least: Float
  private let greatest: Float
  private let query: CodeQuery
  private var bounds: [Float] = []

  init?(_ cell: [UInt8]) {
    guard cell.count > 8 else { return nil }
    least = cell.withUnsafeBytes { $0.loadUnaligned(as: Float.self) }
    greatest = cell.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: 4, as: Float.self) }
    query = CodeQuery(bytes: Array(cell[8...]))
  }

  /// Appends a truth for each of the rows to an empty column. Returns false unless all cells are values.
  mutating func apply(to entries: CellColumn, _ rows: Rows, into truths: ColumnVector) -> Bool {
    guard entries.hasOnlyValues else { return false }
    query.computeBounds(of: entries.codes(for: query), into: &bounds)
    let words = truths.extend(by: rows.count)
    for index in 0..<rows.count {
      let bound = bounds[rows[index]]
      words[index] = bound >= least && bound <= greatest ? 1 : 0
    }
    return true
  }
}

extension ScanProgram {
  /// Creates the program that returns the entries of an approximate index whose bounds lie in a range.
  package init(selectingCodesOf query: CodeQuery, within range: ClosedRange<Float>) {
    self.init(.wholeRows, columns: [Column(id: 1, missing: Value(.bytes, cell: nil))])
    let limits: [UInt8] = withUnsafeBytes(of: (range.lowerBound, range.upperBound)) { Array($0) }
    constants = [Value(.query, cell: limits + query.bytes)]
    instructions = [Instruction(.hasBoundWithin, 0, 1), Instruction(.require, 2, 2)]
  }

  /// Returns the filter of a program that `init(selectingCodesOf:within:)` has created, and nil for any other.
  var codeFilter: CodeFilter? {
    guard source == .wholeRows, columns.count == 1, constants.count == 1, let cell = constants[0].cell,
      instructions == [Instruction(.hasBoundWithin, 0, 1), Instruction(.require, 2, 2)]
    else { return nil }
    return CodeFilter(cell)
  }
}

extension CellColumn {
  /// Whether no cell is null or a pointer.
  package var hasOnlyValues: Bool { UnsafeBufferPointer(start: words, count: count).reduce(0, |) >= 0 }

  /// Returns the codes with which the cells end. All cells must be values.
  package func codes(for query: CodeQuery) -> CodeBlock {
    assert(hasOnlyValues, "each cell is an entry")
    return CodeBlock(words, in: arena, count: count, for: query)
  }
}
