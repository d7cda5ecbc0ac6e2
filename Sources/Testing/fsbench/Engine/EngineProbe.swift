/// The results of one engine run over all rows.
struct EngineResult {
  enum Task: String {
    case insert, read, scan
    case insertLogged = "insert-logged"
  }

  /// Rows per second.
  var rates: [Task: Double] = [:]
  /// The number of disk flushes during the inserts.
  var flushes: UInt64 = 0
}

/// Runs every task on an engine and verifies that it reads back what was inserted.
struct EngineProbe {
  let rows: Rows

  func run(_ engine: some RowEngine) throws(BenchError) -> EngineResult {
    var result = EngineResult()
    let flushedBefore = Counting.flushes()
    let insert = try seconds(by: engine.isLogged ? .wall : .cpu) { () throws(BenchError) in
      try engine.insert(rows)
    }
    let flushedAfter = Counting.flushes()
    result.flushes = flushedAfter - min(flushedBefore, flushedAfter)  // drops if a disk is removed
    result.rates[engine.isLogged ? .insertLogged : .insert] = Double(rows.count) / insert
    try engine.settle(rows)
    result.rates[.read] = try Double(rows.count) / read(engine)
    result.rates[.scan] = try Double(rows.count) / scan(engine)
    return result
  }

  private func read(_ engine: some RowEngine) throws(BenchError) -> Double {
    try seconds(by: .cpu) { () throws(BenchError) in
      guard try engine.read(rows) == expectedSum else { throw .failed("\(type(of: engine)) returned wrong data") }
    }
  }

  private func scan(_ engine: some RowEngine) throws(BenchError) -> Double {
    try seconds(by: .cpu) { () throws(BenchError) in
      let found = try engine.scan()
      guard found == (rows.count, expectedSum) else { throw .failed("\(type(of: engine)) scanned \(found.rows) rows") }
    }
  }

  private var expectedSum: UInt64 {
    guard let base = rows.value.baseAddress else { return 0 }
    return touch(base, Rows.valueBytes) &* UInt64(rows.count)
  }

  private func seconds(by clock: Clock, _ body: () throws(BenchError) -> Void) throws(BenchError) -> Double {
    let start = clock.seconds
    try body()
    return clock.seconds - start
  }
}
