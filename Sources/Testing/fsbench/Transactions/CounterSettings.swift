import FSPrimitives

/// The parameters that are the same for FileStore and its references.
struct CounterSettings {
  static let randomRowClients = 16
  static let hotRowClients = 64

  /// The number of counters.
  var rows: UInt64
  /// The length of one run.
  var seconds: Int

  func randomRows(seed: UInt64) -> Items { .random(SeededRandom(seed: seed), count: rows) }

  /// Returns the plan of one run, in which each client has its own connection.
  func plan(clients: Int) -> LoadPlan {
    LoadPlan(shape: Shape(connections: clients, streams: 1), amount: .seconds(Double(seconds)))
  }
}

/// The sum of a table's counters.
struct CounterSum {
  var rows: UInt64 = 0
  var value: UInt64 = 0

  mutating func add(_ counter: UInt64) {
    rows += 1
    value += counter
  }

  /// Checks that no increment was lost or applied twice.
  ///
  /// - Throws: `.failed` unless there were commits and the sum has risen by their number.
  func verify(since before: CounterSum, commits: Int, in name: String) throws(BenchError) {
    guard commits > 0, value == before.value + UInt64(commits) else {
      throw .failed("\(name): \(commits) commits, but the sum of the counters went from \(before.value) to \(value)")
    }
  }
}

extension UnsafeRawBufferPointer {
  /// Parses the first run of ASCII digits as a counter.
  func counter() throws(UnexpectedResponse) -> UInt64 {
    let digits = UInt8(ascii: "0")...UInt8(ascii: "9")
    let number = drop { !digits.contains($0) }.prefix { digits.contains($0) }
    guard let value = UInt64(String(decoding: number, as: UTF8.self)) else {
      throw UnexpectedResponse("the response contains no counter: \(String(decoding: prefix(300), as: UTF8.self))")
    }
    return value
  }
}
