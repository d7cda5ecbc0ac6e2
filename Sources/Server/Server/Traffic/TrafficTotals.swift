import FSEncoding

/// What the clients of one node have requested since its process started, or what those of several nodes have requested in an interval.
struct TrafficTotals: Sendable {
  var statements = Histogram()
  /// The INSERT, UPDATE, DELETE and MERGE statements among them.
  var writeStatements: UInt64 = 0
  /// The calls of the row API. Reads include scans, and writes include batches.
  var rowReads = Histogram()
  var rowWrites = Histogram()

  mutating func add(_ other: TrafficTotals) {
    statements.add(other.statements)
    writeStatements += other.writeStatements
    rowReads.add(other.rowReads)
    rowWrites.add(other.rowWrites)
  }

  /// `earlier` must be from the same process.
  func since(_ earlier: TrafficTotals) -> TrafficTotals {
    TrafficTotals(
      statements: statements.since(earlier.statements), writeStatements: writeStatements &- earlier.writeStatements,
      rowReads: rowReads.since(earlier.rowReads), rowWrites: rowWrites.since(earlier.rowWrites))
  }
}

extension TrafficTotals {
  /// One lane's calls of the row API.
  init(_ counters: EdgeCounters) {
    self.init()
    for kind in RequestKind.allCases where kind != .other {
      let latencies = counters.latencies[Int(kind.rawValue)]
      if kind.isRead { rowReads.add(latencies) } else { rowWrites.add(latencies) }
    }
  }

  init(_ sql: StatementTraffic) {
    self.init(statements: sql.succeeded, writeStatements: sql.writes)
    statements.add(sql.failed)
  }
}

/// A node's reply to the diagnostic request `trafficTotals` (Docs/Internals/Formats.md).
struct TrafficReading {
  /// A random number that differs after a restart, which resets the totals.
  let process: UInt64
  let totals: TrafficTotals

  var encoded: [UInt8] {
    var writer = ByteWriter()
    writer.write(process)
    writer.writeVarint(totals.writeStatements)
    totals.statements.encode(into: &writer)
    totals.rowReads.encode(into: &writer)
    totals.rowWrites.encode(into: &writer)
    return writer.bytes
  }
}

extension TrafficReading {
  init(decoding bytes: [UInt8]) throws(DecodeError) {
    self = try decode(bytes) { (reader) throws(DecodeError) in
      let process = try reader.read(UInt64.self)
      var totals = TrafficTotals()
      totals.writeStatements = try reader.readVarint()
      totals.statements = try Histogram(from: &reader)
      totals.rowReads = try Histogram(from: &reader)
      totals.rowWrites = try Histogram(from: &reader)
      return TrafficReading(process: process, totals: totals)
    }
  }
}
