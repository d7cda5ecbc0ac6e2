import FSAdmin
import FSEncoding
import FSSchema
import FileStoreClient

import class FSTables.RowPacker

/// Encodes rows and writes them in parallel batches, each for one shard and sent to that shard's leader.
///
/// Batches complete in any order. The caller must `wait` between two writes of the same row. All writes can be repeated.
final class BatchWriter {
  /// A table that is being restored.
  final class Target {
    fileprivate let table: Table
    /// Any valid row. A batch fails if it deletes a row that does not exist, so such a row is written first.
    fileprivate let placeholder: [UInt8]
    fileprivate var ranges = KeyRanges()
    fileprivate var rangesFetchedAt = -Double.infinity

    init(_ description: TableDescription) {
      table = Table(description)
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
    let packer: RowPacker
    /// The end of each row's operations.
    var ends: [Int] = []
    var operations = 0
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

  /// Sends records of one file, which must all have different keys. Some may still be in flight afterwards.
  func write(_ records: [BackupRecord], to target: Target, file: Int) throws(CommandError) {
    guard !records.isEmpty else { return }
    let now = Monotonic.now()
    if now >= target.rangesFetchedAt + Self.rangesIntervalSeconds {
      // With stale boundaries a batch spans shards, which is only slower.
      target.ranges = (try? cluster.keyRanges(of: target.table.name)) ?? target.ranges
      target.rangesFetchedAt = now
    }
    let ranges = target.ranges
    let shards =
      ranges.cuts.isEmpty
      ? [0: records] : Dictionary(grouping: records) { ranges.position(ofEncoded: Self.encodedKey($0, target)) }
    // The shards take turns, so that their leaders work at the same time.
    var queues = shards.values.map { $0[...] }
    while !queues.isEmpty {
      for index in queues.indices {
        let batch = try Self.batch(from: queues[index], target)
        queues[index].removeFirst(batch.ends.count)
        try send(batch, file: file)
      }
      queues.removeAll { $0.isEmpty }
    }
  }

  /// Waits until at most this many batches are in flight.
  func wait(leaving count: Int = 0) throws(CommandError) {
    while failure == nil, inFlight.count > count {
      do throws(ClientError) { try cluster.client.turn() } catch { throw .failed("\(error)") }
    }
    if let failure { throw failure }
  }

  /// An invalid key is returned empty, and `batch` then reports it.
  private static func encodedKey(_ record: BackupRecord, _ target: Target) -> [UInt8] {
    var key: [UInt8] = []
    return (try? target.table.appendKey(json: record.key, to: &key)) == nil ? [] : key
  }

  /// Encodes as many of the first records as fit. There must be at least one.
  private static func batch(from records: ArraySlice<BackupRecord>, _ target: Target) throws(CommandError) -> Batch {
    let key = encodedKey(records[records.startIndex], target)
    var path: [UInt8] = []
    if !key.isEmpty { key.withBytes { target.table.appendPath(key: $0, to: &path) } }
    let packer = RowPacker(target.table)
    var batch = Batch(table: target.table.name, routingKey: path, packer: packer)
    for record in records {
      do throws(Rejection) {
        if record.row.isEmpty {
          try target.placeholder.withBytes { (row) throws(Rejection) in try packer.append(key: record.key, row: row) }
        }
        try packer.append(key: record.key, row: record.row)
      } catch { throw .failed("a row of the backup does not fit its table", next: error.detail) }
      let end = packer.byteCount
      batch.ends.append(end)
      batch.operations += record.row.isEmpty ? 2 : 1
      if batch.operations >= operationsMax || end >= Cluster.batchBytesMax { break }
    }
    return batch
  }

  private func send(_ batch: Batch, file: Int) throws(CommandError) {
    try wait(leaving: writers - 1)
    submit(batch, rows: batch.ends.indices, file: file)
    // The cluster works on this batch while the next one is encoded.
    do throws(ClientError) { try cluster.client.turn(by: .zero) } catch { throw .failed("\(error)") }
  }

  private func submit(_ batch: Batch, rows: Range<Int>, file: Int) {
    let start = rows.lowerBound == 0 ? 0 : batch.ends[rows.lowerBound - 1]
    var request = ClientRequest(
      .post, "/v1/restore/rows", body: batch.packer.body(start..<batch.ends[rows.upperBound - 1]))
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
      case .success(let problem?) where problem.code == "table-not-found":
        failure = failure ?? .failed("one of its tables was dropped")
      case .success(let problem?): failure = failure ?? Cluster.error(problem)
      case .failure(let error): failure = failure ?? .failed("\(error)")
      }
    }
  }
}
