import FSSQLTypes

/// Returns the rows of a finished result a part at a time.
package final class StoredResultReader {
  /// Nil once all rows have been returned.
  private var stored: (rows: Batch, memory: MemoryReservation)?
  private var nextRow = 0
  private let environment: any ExecutionEnvironment

  /// `memory` pays for the rows, and is released with them.
  package init(_ rows: Batch, _ memory: MemoryReservation, _ environment: any ExecutionEnvironment) {
    stored = (rows, memory)
    self.environment = environment
  }

  /// Returns between 1 and `wanted` rows, or nil at the end.
  package func next(_ wanted: Int) throws -> Batch? {
    try environment.checkInterrupt()
    guard let rows = stored?.rows, nextRow < rows.count else {
      stored = nil
      return nil
    }
    let part = (nextRow..<rows.count).prefix(wanted)
    nextRow = part.upperBound
    return part.count == rows.count ? rows : rows.selecting(part)
  }
}
