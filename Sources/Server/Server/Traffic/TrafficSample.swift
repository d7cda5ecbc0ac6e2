import FSEncoding
import FSPrimitives

/// The requests of all clients of the cluster in one interval.
struct TrafficSample: Equatable {
  /// A number of requests, and the 99th percentile of their durations.
  struct Requests: Equatable {
    var count: UInt64
    var p99Microseconds: UInt64
  }

  /// The start of the interval, in seconds since 1970.
  var start: UInt64
  /// The time for which requests were counted. It is shorter than the interval if the recording node has started within it.
  var milliseconds: UInt64
  /// The nodes whose requests are included, and the other nodes.
  var nodes: UInt64
  var missingNodes: UInt64
  var statements: Requests
  var writeStatements: UInt64
  var rowReads: Requests
  var rowWrites: Requests

  var json: [UInt8] {
    var json = JSONObjectWriter()
    json.add("start", start)
    json.add("duration_ms", milliseconds)
    json.add("nodes", nodes)
    json.add("missing_nodes", missingNodes)
    json.add("sql_statements", statements.count)
    json.add("sql_writes", writeStatements)
    json.add("sql_p99_us", statements.p99Microseconds)
    json.add("row_reads", rowReads.count)
    json.add("row_read_p99_us", rowReads.p99Microseconds)
    json.add("row_writes", rowWrites.count)
    json.add("row_write_p99_us", rowWrites.p99Microseconds)
    return json.finish()
  }

  /// The most bytes that `encode` writes: eleven varints.
  static let bytesMax = 110

  func encode(into writer: inout ByteWriter) {
    for number in [start, milliseconds, nodes, missingNodes, writeStatements] { writer.writeVarint(number) }
    for requests in [statements, rowReads, rowWrites] {
      writer.writeVarint(requests.count)
      writer.writeVarint(requests.p99Microseconds)
    }
  }
}

extension TrafficSample {
  init(start: UInt64, duration: Nanoseconds, nodes: Int, missingNodes: Int, _ totals: TrafficTotals) {
    self.init(
      start: start, milliseconds: duration.rawValue / 1_000_000, nodes: UInt64(nodes),
      missingNodes: UInt64(missingNodes), statements: Requests(totals.statements),
      writeStatements: totals.writeStatements, rowReads: Requests(totals.rowReads),
      rowWrites: Requests(totals.rowWrites))
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    start = try reader.readVarint()
    milliseconds = try reader.readVarint()
    nodes = try reader.readVarint()
    missingNodes = try reader.readVarint()
    writeStatements = try reader.readVarint()
    statements = try Requests(from: &reader)
    rowReads = try Requests(from: &reader)
    rowWrites = try Requests(from: &reader)
  }
}

extension TrafficSample.Requests {
  fileprivate init(_ durations: Histogram) {
    self.init(count: durations.count, p99Microseconds: durations.microseconds(percentile: 99))
  }

  fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
    count = try reader.readVarint()
    p99Microseconds = try reader.readVarint()
  }
}
