/// Chooses how many left rows a join reads at once.
///
/// A LIMIT wants few rows, and fewer with each that it gets. If most left rows have no match, reading only as many would take a
/// lookup for each row. So the batches grow with the rows that have been read, and at most a third of those are read in vain.
struct LeftBatches {
  /// False if reading a row has an effect, such as a lock.
  let mayReadAhead: Bool
  private var rowsRead = 0

  init(mayReadAhead: Bool) { self.mayReadAhead = mayReadAhead }

  /// Reads the next batch for a consumer that wants this many joined rows.
  mutating func next(of left: Operator, wanted: Int) throws -> Int? {
    let count = try left.next(mayReadAhead ? max(wanted, min(rowsRead / 2, Batch.sizeMax)) : wanted)
    rowsRead += count ?? 0
    return count
  }

  mutating func reset() { rowsRead = 0 }
}
