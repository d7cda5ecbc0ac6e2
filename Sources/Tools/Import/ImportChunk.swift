import FSAdmin
import FSSchema
import FSTables
import FileStoreClient
import Glibc

/// Consecutive records of a file, from the time they are parsed until each is acknowledged or rejected.
final class ImportChunk {
  struct Row {
    var parsed: RowParser.Row
    var line: Int
    var lineCount: Int
    /// The position of the record in `sources`.
    var source: Range<Int>
    var keyHash: UInt64
  }

  struct Rejection {
    var line: Int
    var lineCount: Int
    /// The position of the record in `sources`.
    var source: Range<Int>
    var reason: String

    var message: String { (lineCount > 1 ? "lines \(line)-\(line + lineCount - 1): " : "line \(line): ") + reason }
  }

  /// Unsent rows that are believed to be in one shard, in key order. A queue has at most one batch in flight.
  struct Queue {
    /// Indexes into `ImportChunk.rows`.
    var rows: ArraySlice<Int>
    /// The version of the shard boundaries that grouped these rows.
    var rangesVersion: Int?
    /// Lowered when the server rejects a batch as a whole.
    var batchRowsMax = Int.max
  }

  /// Chunks are numbered in the file's order.
  let number: Int
  /// The last earlier chunk that has one of this chunk's keys.
  var predecessor: Int?
  /// The position after the last record.
  var end: FilePosition
  var recordCount = 0
  var rows: [Row] = []
  var rejections: [Rejection] = []
  var operations: [UInt8] = []
  var keys: [UInt8] = []
  /// The records as they are in the file; empty without `--rejects`.
  var sources: [UInt8] = []
  /// Queues that have no batch in flight. No two queues of a chunk share a key.
  var idle: [Queue] = []
  /// Rows that are neither acknowledged nor rejected.
  var unfinished = 0

  init(number: Int, start: FilePosition) {
    self.number = number
    end = start
  }

  /// All rows in key order; rows with the same key stay in the file's order. The server applies neighbouring keys much faster than
  /// scattered ones, because they share pages.
  func sortedRows() -> ArraySlice<Int> {
    let ranges = rows.map(\.parsed.key)
    return keys.withBytes { keys in
      guard let base = keys.baseAddress else { return [] }
      let sorted = ranges.indices.sorted { first, second in
        let (a, b) = (ranges[first], ranges[second])
        let order = memcmp(base + a.lowerBound, base + b.lowerBound, min(a.count, b.count))
        return order != 0 ? order < 0 : (a.count, first) < (b.count, second)
      }
      return sorted[...]
    }
  }

  /// Divides a queue into queues of one shard and about one batch each. Rows with the same key stay in one queue.
  func partition(_ queue: Queue, by ranges: KeyRanges, version: Int, rowsMax: Int) -> [Queue] {
    var queues: [Queue] = []
    var (start, bytes, shard) = (queue.rows.startIndex, 0, 0)
    for position in queue.rows.indices {
      let row = rows[queue.rows[position]].parsed
      let rowShard = ranges.cuts.isEmpty ? 0 : ranges.position(ofEncoded: Array(keys[row.key]))
      let isFull = position - start >= rowsMax || bytes + row.operation.count > Cluster.batchBytesMax
      if position > start, isFull || rowShard != shard, keys[row.key] != keys[rows[queue.rows[position - 1]].parsed.key]
      {
        queues.append(Queue(rows: queue.rows[start..<position], rangesVersion: version))
        (start, bytes) = (position, 0)
      }
      (bytes, shard) = (bytes + row.operation.count, rowShard)
    }
    return queues + [Queue(rows: queue.rows[start...], rangesVersion: version)]
  }

  /// The body of `POST /v1/batch` for the first rows of a queue, and how many rows it holds (at least one).
  func batch(from queue: Queue, rowsMax: Int) -> (body: [UInt8], count: Int) {
    var body = Array(#"{"operations":["#.utf8)
    body.reserveCapacity(min(queue.rows.count, rowsMax) * (operations.count / rows.count + 1) + 32)
    var (count, bytes) = (0, 0)
    for index in queue.rows.prefix(min(rowsMax, queue.batchRowsMax)) {
      let range = rows[index].parsed.operation
      bytes += range.count
      if count > 0, bytes > Cluster.batchBytesMax { break }
      if count > 0 { body.append(ASCII.comma) }
      body.append(contentsOf: operations[range])
      count += 1
    }
    body.append(contentsOf: "]}".utf8)
    return (body, count)
  }

  func reject(row index: Int, reason: String) {
    let row = rows[index]
    rejections.append(Rejection(line: row.line, lineCount: row.lineCount, source: row.source, reason: reason))
    unfinished -= 1
  }
}
