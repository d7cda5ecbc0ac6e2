import FSAPI
import FSPrimitives
import FSSQLTypes
import FSTables

/// Runs a `ScanProgram` on a range, on several shards at a time. Results are returned in scan order.
final class ShardScan {
  /// A part of the range, usually within one shard.
  private struct Part {
    var results: ArraySlice<ScanResult> = []
    /// Nil if the part has been read completely.
    var rest: KeyRange?
  }

  /// The type of each column that the program returns.
  let types: [SQLType]
  private let program: ScanProgram
  private let layout: TableLayout
  private let environment: any ExecutionEnvironment
  private var parts: ArraySlice<Part>
  /// The number of parts that the next request reads. It starts small, in case the consumer stops early.
  private var width = 1
  private let memory: MemoryReservation

  private static let widthMax = 8
  private static let waitingBytesMax = 12 << 20

  init(
    _ program: ScanProgram, on range: KeyRange, types: [SQLType], _ layout: TableLayout,
    _ environment: any ExecutionEnvironment
  ) {
    self.program = program
    self.types = types
    self.layout = layout
    self.environment = environment
    parts = [Part(rest: range)]
    memory = MemoryReservation(environment.memory)
  }

  /// Returns a result with up to about `limit` rows, or nil at the end.
  func next(limit: Int) throws -> ScanResult? {
    while let first = parts.first {
      if let result = parts[parts.startIndex].results.popFirst() {
        guard !result.hasInvalidRow else { throw layout.corruption }
        return result
      }
      if first.rest == nil { parts.removeFirst() } else { try fetch(limit: limit) }
    }
    memory.releaseAll()
    return nil
  }

  /// Continues the first part, and later ones as long as their waiting results need little memory.
  private func fetch(limit: Int) throws {
    try environment.checkInterrupt()
    let waiting = parts.reduce(0) { $1.results.reduce($0) { $0 + 64 + $1.byteCount } }
    memory.releaseAll()
    try memory.add(waiting)
    let free = environment.freeMemoryBytes
    let partsMax = (min(free / 8, Self.waitingBytesMax) - waiting) / TransactionLimits.responseBytes
    let active = parts.indices.compactMap { index in parts[index].rest.map { (index: index, range: $0) } }
      .prefix(max(1, min(width, partsMax)))
    width = min(2 * width, Self.widthMax)
    let ranges = try environment.storage.evaluate(active.map { $0.range }, program, limit: limit)
    for (part, range) in zip(active, ranges).reversed() {
      if !range.result.isEmpty { parts[part.index].results.append(range.result) }
      parts[part.index].rest = range.rest.first
      parts.insert(contentsOf: range.rest.dropFirst().map { Part(rest: $0) }, at: part.index + 1)
    }
  }

  /// Appends the rows of a result to one vector for each of `types`.
  func decodeRows(in result: ScanResult, appendingTo vectors: [Vector]) throws {
    environment.charge(work: result.byteCount / 16)
    for vector in vectors { vector.reserve(result.rowCount) }
    var cellBytesMax = 0
    try decoding {
      try result.rows.withUnsafeBytes { bytes in
        var reader = ByteReader(bytes)
        for _ in 0..<result.rowCount {
          for column in types.indices {
            guard let cell = try reader.readCell() else {
              vectors[column].append(.null)
              continue
            }
            cellBytesMax = max(cellBytesMax, cell.count)
            vectors[column].append(try RowCodec.value(cell, types[column]))
          }
        }
      }
    }
    if cellBytesMax > SQLLimits.smallValueBytes { environment.noteValue(bytes: cellBytesMax) }
  }

  /// Reports any error as corruption of the table.
  func decoding<Value>(_ body: () throws -> Value) throws -> Value {
    do { return try body() } catch { throw layout.corruption }
  }
}
