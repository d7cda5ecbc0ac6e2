import FSAdmin
import FSEncoding
import FSSchema
import FileStoreClient

/// Writes rows in parallel batches, each for one shard and sent to that shard's leader.
///
/// Batches complete in any order. The caller must `wait` between two writes of the same row. All writes can be repeated.
final class BatchWriter {
  /// A table that is being restored.
  final class Target {
    fileprivate let table: Table
    /// The JSON of an operation up to its key.
    fileprivate let put: [UInt8]
    fileprivate let delete: [UInt8]
    /// Any valid row. A batch fails if it deletes a row that does not exist, so such a row is written first.
    fileprivate let placeholder: [UInt8]
    fileprivate var ranges = KeyRanges()
    fileprivate var rangesFetchedAt = -Double.infinity

    init(_ description: TableDescription) {
      table = Table(description)
      let start = Array(#","table":"#.utf8) + BackupArchive.json(description.name) + #","key":"#.utf8
      (put, delete) = (#"{"op":"put""#.utf8 + start, #"{"op":"delete""#.utf8 + start)
      let required = description.columns.filter { !$0.nullable && !description.primaryKey.contains($0.id) }
      let members = required.map { BackupArchive.json($0.name) + (":" + Self.anyValue($0.type)).utf8 }
      placeholder = Array("{".utf8) + members.joined(separator: ",".utf8) + "}".utf8
    }

    private static func anyValue(_ type: ColumnType) -> String {
      switch type {
      case .bool: "false"
      case .int64, .float64, .json: "0"
      case .decimal: #""0""#
      case .text, .bytes: #""""#
      case .timestamp: #""1970-01-01T00:00:00Z""#
      case .uuid: #""00000000-0000-0000-0000-000000000000""#
      }
    }
  }

  private struct Batch {
    let table: String
    let routingKey: [UInt8]
    /// The operations, each followed by a comma, and the end of each row's operations.
    var json: [UInt8] = []
    var ends: [Int] = []
    var operations = 0
  }

  private struct Shard: Hashable {
    let target: ObjectIdentifier
    let position: Int
  }

  /// The server stages a batch of more than 1,000 operations, and a row may need two.
  private static let operationsMax = 999
  private static let rangesIntervalSeconds = 2.0

  private let cluster: Cluster
  private let writers: Int
  /// The file of each batch in flight.
  private var inFlight: [Int] = []
  private var failure: CommandError?

  init(_ cluster: Cluster, writers: Int) { (self.cluster, self.writers) = (cluster, writers) }

  /// The first file that has not been written completely, among those that were passed to `write`.
  func oldestUnfinishedFile() throws(CommandError) -> Int? {
    if let failure { throw failure }
    return inFlight.min()
  }

  /// Sends the records of one file, which must all have different keys. Some may still be in flight afterwards.
  func write(_ records: some Sequence<(target: Target, record: BackupRecord)>, file: Int) throws(CommandError) {
    var open: [Shard: Batch] = [:]
    let now = Monotonic.now()
    for (target, record) in records {
      if now >= target.rangesFetchedAt + Self.rangesIntervalSeconds {
        // With stale boundaries a batch spans shards, which is only slower.
        target.ranges = (try? cluster.keyRanges(of: target.table.name)) ?? target.ranges
        target.rangesFetchedAt = now
      }
      let position = target.ranges.cuts.isEmpty ? 0 : target.ranges.position(ofEncoded: Self.encodedKey(record, target))
      let shard = Shard(target: ObjectIdentifier(target), position: position)
      let isFull = Self.add(record, target, to: &open[shard, default: Self.batch(startingWith: record, target)])
      if isFull, let batch = open.removeValue(forKey: shard) { try send(batch, file: file) }
    }
    for batch in open.values { try send(batch, file: file) }
  }

  /// Waits until at most this many batches are in flight.
  func wait(leaving count: Int = 0) throws(CommandError) {
    while failure == nil, inFlight.count > count {
      do throws(ClientError) { try cluster.client.turn() } catch { throw .failed("\(error)") }
    }
    if let failure { throw failure }
  }

  /// An invalid key is returned empty, and the server then reports it.
  private static func encodedKey(_ record: BackupRecord, _ target: Target) -> [UInt8] {
    var key: [UInt8] = []
    return (try? target.table.appendKey(json: record.key, to: &key)) == nil ? [] : key
  }

  private static func batch(startingWith record: BackupRecord, _ target: Target) -> Batch {
    let key = encodedKey(record, target)
    var path: [UInt8] = []
    if !key.isEmpty { key.withBytes { target.table.appendPath(key: $0, to: &path) } }
    return Batch(table: target.table.name, routingKey: path)
  }

  /// Returns whether the batch is full.
  private static func add(_ record: BackupRecord, _ target: Target, to batch: inout Batch) -> Bool {
    batch.json += target.put
    batch.json.append(contentsOf: record.key)
    append(#","row":"#, to: &batch.json)
    if record.row.isEmpty {
      batch.json += target.placeholder
      append("},", to: &batch.json)
      batch.json += target.delete
      batch.json.append(contentsOf: record.key)
    } else {
      batch.json.append(contentsOf: record.row)
    }
    append("},", to: &batch.json)
    batch.ends.append(batch.json.count)
    batch.operations += record.row.isEmpty ? 2 : 1
    return batch.operations >= operationsMax || batch.json.count >= Cluster.batchBytesMax
  }

  private func send(_ batch: Batch, file: Int) throws(CommandError) {
    try wait(leaving: writers - 1)
    submit(batch, rows: batch.ends.indices, file: file)
  }

  private func submit(_ batch: Batch, rows: Range<Int>, file: Int) {
    var body = Array(#"{"operations":["#.utf8)
    body +=
      batch.json[(rows.lowerBound == 0 ? 0 : batch.ends[rows.lowerBound - 1])..<batch.ends[rows.upperBound - 1] - 1]
    append("]}", to: &body)
    var request = ClientRequest(.post, "/v1/batch", body: body)
    (request.table, request.routingKey, request.usesIdempotencyKey) = (batch.table, batch.routingKey, true)
    (request.headers, request.timeoutMilliseconds) = ([.storageSchema], Cluster.backupTimeoutMilliseconds)
    inFlight.append(file)
    cluster.client.submit(request) { [self] result in
      if let index = inFlight.firstIndex(of: file) { inFlight.remove(at: index) }
      switch result.map(\.problem) {
      case .success(nil): break
      case .success(let problem?) where problem.code == "too-large" && rows.count > 1:
        // The rows that a batch replaces also count towards its limits.
        let middle = rows.lowerBound + rows.count / 2
        for half in [rows.lowerBound..<middle, middle..<rows.upperBound] { submit(batch, rows: half, file: file) }
      case .success(let problem?): failure = failure ?? Cluster.error(problem)
      case .failure(let error): failure = failure ?? .failed("\(error)")
      }
    }
  }
}
