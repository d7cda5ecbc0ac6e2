import FSEncoding
import FSVectors

/// Runs a `ScanProgram` on blocks of rows. A shard does that for a request, and a session for the blocks that it reads directly.
///
/// A kernel only reports that *some* row has no exact result. The runner then halves the rows until it has found each such row,
/// and leaves just those to the session. Which rows these are does not depend on how the rows were divided into blocks.
package final class ScanRunner {
  private let cells: CellLocator
  private let registers: ProgramRegisters
  private let groups: PartialGroups?
  private let limit: Int
  private lazy var selected = Selection()

  private var rows = ByteWriter()
  private var hasInvalidRow = false
  /// The rows in the result, apart from those in groups.
  package private(set) var rowCount = 0

  /// `cells` must locate the program's columns. `limit` is the number of rows that a result may have. The seed is for the hash
  /// table of the groups.
  package init(_ program: ScanProgram, cells: CellLocator, limit: Int, seed: UInt64) {
    precondition(cells.columnCount == program.columns.count && limit > 0, "a program runs on its columns")
    self.cells = cells
    self.limit = min(limit, ScanResult.countMax)
    registers = ProgramRegisters(program, cells: cells)
    groups = program.grouping.map { PartialGroups($0, cells: cells, seed: seed) }
  }

  /// Whether `screen` has any effect.
  var hasScreen: Bool { registers.screen != nil }

  /// Lets the readers that fill a block skip rows, if the program is a nearest-neighbour search. This runner must get all its rows.
  package func screen(_ block: RowBlock) { block.screen = registers.screen }

  /// Visits, in order, the located rows of a range that pass the filter or have no exact result. Stops if `visit` returns false.
  private func evaluate(_ range: Range<Int>, _ visit: (_ rows: Rows, _ isExact: Bool) -> Bool) -> Bool {
    if registers.run(range) {
      guard registers.rows.count > 0 else { return true }
      if groups?.prepare(registers) != false { return visit(registers.rows, true) }
    }
    guard range.count > 1 else { return visit(Rows(range), false) }
    let middle = range.lowerBound + range.count / 2
    return evaluate(range.lowerBound..<middle, visit) && evaluate(middle..<range.upperBound, visit)
  }

  /// Returns those of the located rows that may pass the filter. The result is valid until the next call.
  package func selectRows() -> Rows {
    precondition(groups == nil, "a program with groups returns results")
    guard !registers.run(0..<cells.count) else { return registers.rows }
    selected.removeAll()
    _ = evaluate(0..<cells.count) { rows, _ in
      for index in 0..<rows.count { selected.append(rows[index]) }
      return true
    }
    return selected.rows
  }

  // MARK: Results

  /// Whether the result has no space for another row.
  package var isFull: Bool {
    hasInvalidRow || rowCount >= limit || groups?.count == ScanResult.countMax
      || rows.count + (groups?.byteCount ?? 0) >= TransactionLimits.responseBytes
  }

  /// Adds the rows of a block from a position on, until the result is full. Returns the position after the last row that it has
  /// dealt with, which is beyond `start` unless the block has no row there. The result must not be full.
  package func add(_ block: RowBlock, from start: Int) -> Int {
    precondition(!isFull, "the result has space")
    var next = start
    while next < block.count, !isFull {
      let window = next..<min(block.count, next + CellLocator.windowRows)
      guard cells.locate(window, in: block) else {
        hasInvalidRow = true
        return window.upperBound
      }
      next = window.upperBound
      _ = evaluate(0..<window.count) { rows, isExact in
        let added = isExact && groups != nil ? addToGroups(rows) : addRows(rows)
        guard isFull else { return true }
        next = window.lowerBound + rows[added - 1] + 1
        registers.screen?.forget()
        return false
      }
    }
    return next
  }

  private func addToGroups(_ added: Rows) -> Int {
    groups?.add(added, bytesMax: TransactionLimits.responseBytes - rows.count) ?? 0
  }

  /// Returns how many it has added.
  private func addRows(_ added: Rows) -> Int {
    let bytesMax = TransactionLimits.responseBytes - (groups?.byteCount ?? 0)
    let count = cells.write(added.prefix(min(added.count, limit - rowCount)), to: &rows, bytesMax: bytesMax)
    rowCount += count
    return count
  }

  /// Returns the result, and starts an empty one.
  package func takeResult() -> ScanResult {
    var result = ScanResult()
    result.rows = exchange(&rows.bytes, with: [])
    result.rowCount = exchange(&rowCount, with: 0)
    result.hasInvalidRow = exchange(&hasInvalidRow, with: false)
    result.groupCount = groups?.count ?? 0
    result.groups = groups?.takeEncoded() ?? []
    return result
  }
}
