import FSAPI
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Reads some columns of all rows of a table in key order, for work that has no plan, such as building an index.
///
/// It sees the transaction's earlier writes, and reads large values like any scan.
final class TableReader {
  /// One vector for each column. `next` replaces their contents.
  let vectors: [Vector]
  /// The state key of each row, if that was asked for.
  let keys: Vector?

  private let layout: TableLayout
  private let environment: any ExecutionEnvironment
  private let scan: RangeScan
  private let output: ScanOutput
  private var readCount = 0

  /// Looking for missing pages takes a visit to the lane, and covers several reads.
  private static var readsPerReadAhead: Int { 3 }

  /// The positions of the columns in the table are in ascending order.
  init(
    _ layout: TableLayout, range: KeyRange? = nil, positions: [Int], wantsKeys: Bool, validation: ReadValidation,
    _ environment: any ExecutionEnvironment
  ) throws {
    self.layout = layout
    self.environment = environment
    vectors = positions.map { _ in Vector() }
    keys = wantsKeys ? Vector() : nil
    output = ScanOutput(vectors + (keys.map { [$0] } ?? []))
    let columns = ScanColumns(layout: layout, positions: positions, returnsKey: wantsKeys)
    scan = RangeScan(try BlockDecoder(columns), isReadToEnd: false)
    var ranges = [range ?? layout.wholeRange]
    scan.begin(&ranges, program: nil, validation, environment)
  }

  /// Declares that all rows are going to be read. See `RangeScan.beginReadingAhead`.
  func beginReadingAhead() { scan.beginReadingAhead() }

  /// Returns the number of rows in the next batch, or nil at the end. There can be more than are `wanted`.
  func next(wanted: Int = Batch.sizeMax) throws -> Int? {
    while output.isHolding || !scan.isFinished {
      try environment.checkInterrupt()
      output.vectors.removeValues()
      let count =
        try output.isHolding ? output.nextHeld(wanted: Batch.sizeMax, environment) : read(min(wanted, Batch.sizeMax))
      environment.charge(work: count * output.vectors.count)
      if count > 0 { return count }
    }
    return nil
  }

  private func read(_ wanted: Int) throws -> Int {
    readCount += 1
    if readCount % Self.readsPerReadAhead == 0 { try scan.readAhead(environment.storage) }
    guard case .rows(let rows) = try scan.next(rowsMax: wanted, into: output.vectors, environment) else {
      preconditionFailure("a scan without a program returns rows")
    }
    return output.accept(rows, of: layout, environment)
  }
}
