import FSAdmin
import FSEncoding
import FSTables
import FileStoreClient

/// The client interface that an import needs. Tests substitute a fake server.
package protocol ImportClient {
  func submit(_ request: ClientRequest, _ completion: @escaping (Result<ClientResponse, ClientError>) -> Void)
  func turn() throws(ClientError)
}

/// The `ImportClient` that sends to a cluster.
package struct ClusterImportClient: ImportClient {
  private let client: Client

  package init(_ cluster: Cluster) { client = cluster.client }

  package func submit(_ request: ClientRequest, _ completion: @escaping (Result<ClientResponse, ClientError>) -> Void) {
    client.submit(request, completion)
  }

  package func turn() throws(ClientError) { try client.turn() }
}

/// Sends the rows of a file in batches, and accounts for every one of them.
///
/// **How it works.** One thread reads the file in chunks, sorts each chunk by key, divides it into queues that each belong to one
/// shard, and keeps up to `writers` batches in flight. A batch that the server rejects changes nothing, so it is sent again: without
/// its bad row, or smaller. The client retries transient errors; any other error ends the import. Finished chunks are committed in
/// the file's order, which reports their rejected rows and advances the position for `--resume`.
///
/// **Invariants.** A row counts as acknowledged only after the server's successful response. Rows with the same key take effect in
/// the file's order: within a chunk they share a queue, a chunk waits for earlier chunks that have one of its keys, and each batch
/// has an idempotency key, so that a delayed duplicate cannot overwrite a later row.
package final class Importer {
  /// The shard boundaries are fetched this often, because a batch that spans shards succeeds but is slower.
  private static let rangesIntervalSeconds = 2.0
  /// A chunk fills this many batches, or one for each shard if that is more, unless it reaches `chunkBytesMax` first.
  private static let chunkBatchesMin = 32
  private static let chunkBytesMax = 8 << 20
  /// These bound the chunks that are in memory.
  private static let windowChunksMax = 16
  private static let windowBytesMax = 64 << 20
  private static let hiddenRowWarningsMax = 10

  package private(set) var summary: ImportSummary

  private let client: any ImportClient
  private let settings: ImportSettings
  private let source: ImportSource
  private var parser: RowParser
  private var outputs: ImportOutputs
  private var progress: ProgressMeter

  /// Uncommitted chunks, in the file's order.
  private var chunks: [ImportChunk] = []
  private var nextChunk = 0
  /// For the hash of each key in `chunks`, the last chunk that has it. A collision only makes a chunk wait.
  private var lastChunkByKey: [UInt64: Int] = [:]
  private var record = SourceRecord()
  private var hiddenRowWarnings = 0
  private var inFlight = 0
  private var isAtEnd = false
  /// Ends the import once the rows before it are imported.
  private var readFailure: CommandError?
  /// Ends the import as soon as no request is in flight.
  private var failure: CommandError?
  private var waitingSince = 0.0

  private let fetchRanges: () -> KeyRanges?
  private var ranges = KeyRanges()
  private var rangesVersion = 0
  private var rangesFetchedAt = -Double.infinity

  /// `fetchRanges` returns the table's current shard boundaries, or nil if they are unavailable.
  package init(
    client: any ImportClient, settings: ImportSettings, source: ImportSource, parser: RowParser, outputs: ImportOutputs,
    summary: ImportSummary, fetchRanges: @escaping () -> KeyRanges?
  ) {
    self.client = client
    self.settings = settings
    self.source = source
    self.parser = parser
    self.outputs = outputs
    self.summary = summary
    self.fetchRanges = fetchRanges
    progress = ProgressMeter(title: "importing \(parser.table.name)", unit: "rows")
  }

  /// Imports to the end of the file, or until an error occurs that is not about a single row.
  package func run() throws(CommandError) {
    while true {
      refreshRanges()
      repeat {
        commitFinishedChunks()
        sendBatches()
      } while readChunk()
      if inFlight == 0 { break }
      do throws(ClientError) { try client.turn() } catch { fail(.failed("\(error)")) }
    }
    if let readFailure { fail(readFailure) }
    progress.clear()
    summary.seconds = progress.elapsed
    outputs.finish(isComplete: failure == nil)
    if let failure { throw failure }
    precondition(
      summary.read == summary.acknowledgedBefore + summary.acknowledged + summary.rejected,
      "every row is acknowledged or rejected")
  }

  // MARK: Reading

  /// Returns false if the window is full or there is nothing to read.
  private func readChunk() -> Bool {
    guard !isAtEnd, failure == nil, inFlight < settings.writers, chunks.count < Self.windowChunksMax,
      chunks.reduce(0, { $0 + $1.operations.count + $1.sources.count }) < Self.windowBytesMax
    else { return false }
    let chunk = ImportChunk(number: nextChunk, start: source.reader.position)
    let rowsMax = settings.batch * max(ranges.cuts.count + 1, Self.chunkBatchesMin)
    while chunk.recordCount < rowsMax, max(chunk.operations.count, chunk.sources.count) < Self.chunkBytesMax,
      readRecord(mayBlock: inFlight == 0 && chunk.recordCount == 0)
    {
      add(to: chunk)
    }
    for notice in parser.notices { warn(notice) }
    parser.notices = []
    guard chunk.recordCount > 0 else { return false }
    chunk.end = source.reader.position
    chunk.unfinished = chunk.rows.count
    if !chunk.rows.isEmpty { chunk.idle = [.init(rows: chunk.sortedRows())] }
    chunks.append(chunk)
    nextChunk += 1
    summary.read += chunk.recordCount
    return true
  }

  private func readRecord(mayBlock: Bool) -> Bool {
    do throws(CommandError) {
      let result = try source.reader.read(into: &record, mayBlock: mayBlock)
      isAtEnd = result == .end
      return result == .record
    } catch {
      (readFailure, isAtEnd) = (error, true)
      return false
    }
  }

  private func add(to chunk: ImportChunk) {
    chunk.recordCount += 1
    let start = chunk.sources.count
    if outputs.recordsRejects { appendSource(to: &chunk.sources) }
    let source = start..<chunk.sources.count
    if record.mayHideRows { warnOfHiddenRows() }
    do throws(RowError) {
      let parsed = try parser.parse(record, operations: &chunk.operations, keys: &chunk.keys)
      let hash = chunk.keys.withBytes { stableHash($0.slice(parsed.key)) }
      if let earlier = lastChunkByKey.updateValue(chunk.number, forKey: hash), earlier != chunk.number {
        chunk.predecessor = max(earlier, chunk.predecessor ?? earlier)
      }
      chunk.rows.append(
        .init(parsed: parsed, line: record.line, lineCount: record.lineCount, source: source, keyHash: hash))
      summary.lossyValues += parsed.lossyValues
    } catch {
      chunk.rejections.append(
        .init(line: record.line, lineCount: record.lineCount, source: source, reason: error.message))
    }
  }

  /// A rejected element of a JSON array becomes one line of NDJSON.
  private func appendSource(to sources: inout [UInt8]) {
    guard record.lineCount > 1, !source.reader.dialect.format.isDelimited else { return sources += record.bytes }
    sources += record.bytes.map { $0 == ASCII.lineFeed ? ASCII.space : $0 }
  }

  private func warnOfHiddenRows() {
    hiddenRowWarnings += 1
    guard hiddenRowWarnings <= Self.hiddenRowWarningsMax else { return }
    warn(
      "lines \(record.line)-\(record.line + record.lineCount - 1) are one row because a quoted field spans them, but each looks "
        + "like a row; check for stray quotes"
        + (hiddenRowWarnings == Self.hiddenRowWarningsMax ? " (further cases are not reported)" : ""))
  }

  // MARK: Sending

  private func refreshRanges() {
    guard failure == nil, Monotonic.now() >= rangesFetchedAt + Self.rangesIntervalSeconds else { return }
    if let current = fetchRanges(), current.cuts != ranges.cuts {
      (ranges, rangesVersion) = (current, rangesVersion + 1)
    }
    rangesFetchedAt = Monotonic.now()
  }

  private func sendBatches() {
    guard failure == nil, let oldest = chunks.first?.number else { return }
    for chunk in chunks where chunk.predecessor ?? -1 < oldest {
      while inFlight < settings.writers, let queue = chunk.idle.popLast() {
        if queue.rangesVersion == rangesVersion {
          send(queue, of: chunk)
        } else {
          chunk.idle += chunk.partition(queue, by: ranges, version: rangesVersion, rowsMax: settings.batch).reversed()
        }
      }
    }
  }

  private func send(_ queue: ImportChunk.Queue, of chunk: ImportChunk) {
    let (body, count) = chunk.batch(from: queue, rowsMax: settings.batch)
    var request = ClientRequest(.post, "/v1/batch", body: body)
    request.headers = [Header("content-type", "application/json")]
    request.timeoutMilliseconds = ImportSettings.timeoutMilliseconds
    request.usesIdempotencyKey = true
    request.table = parser.table.name
    var path: [UInt8] = []
    let firstKey = chunk.rows[queue.rows[queue.rows.startIndex]].parsed.key
    chunk.keys.withBytes { parser.table.appendPath(key: $0.slice(firstKey), to: &path) }
    request.routingKey = path
    if inFlight == 0 { waitingSince = Monotonic.now() }
    inFlight += 1
    client.submit(request) { [self] result in
      inFlight -= 1
      var rest = queue
      do throws(CommandError) { try handle(result, count: count, queue: &rest, chunk: chunk) } catch { fail(error) }
      if !rest.rows.isEmpty { chunk.idle.append(rest) }
    }
  }

  // MARK: Responses

  /// Handles the response to a batch of the first `count` rows of `queue`, and removes the rows that are finished.
  private func handle(
    _ result: Result<ClientResponse, ClientError>, count: Int, queue: inout ImportChunk.Queue, chunk: ImportChunk
  ) throws(CommandError) {
    let response = try result.mapError { CommandError.failed("\($0)") }.get()
    guard let problem = response.problem else {
      let rows = queue.rows.prefix(count)
      queue.rows.removeFirst(count)
      return try acknowledge(rows, of: chunk, response: response.body)
    }
    let culprit = count == 1 ? 0 : problem.operation.flatMap { (0..<count).contains($0) ? $0 : nil }
    switch problem.code {
    case "too-large" where count > 1: queue.batchRowsMax = count / 2
    case "too-large", "invalid-json", "invalid-key", "invalid-row", "unknown-column", "type-mismatch":
      guard let culprit else { return queue.batchRowsMax = count / 2 }
      chunk.reject(row: queue.rows.remove(at: queue.rows.startIndex + culprit), reason: problem.detail)
    // The row violates a constraint of SQL.
    case "conflict" where problem.operation != nil && culprit != nil:
      chunk.reject(row: queue.rows.remove(at: queue.rows.startIndex + (culprit ?? 0)), reason: problem.detail)
    default: throw .failed("the server rejected a batch: \(problem.detail) (\(problem.code))")
    }
  }

  private func acknowledge(_ rows: ArraySlice<Int>, of chunk: ImportChunk, response: [UInt8]) throws(CommandError) {
    let now = Monotonic.now()
    summary.longestPauseSeconds = max(summary.longestPauseSeconds, now - waitingSince)
    waitingSince = now
    chunk.unfinished -= rows.count
    summary.acknowledged += rows.count
    response.withBytes { body in
      for result in JSONPart(body)["results"]?.elements ?? [] {
        _ = result.forEachMember { name, value in
          if name.spells("status"), value.text.spells("200") { summary.replaced += 1 }
        }
      }
    }
    try outputs.acknowledge(rows, of: chunk, response: response)
  }

  // MARK: Accounting

  private func commitFinishedChunks() {
    while let chunk = chunks.first, chunk.unfinished == 0 {
      chunk.rejections.sort { $0.line < $1.line }
      do throws(CommandError) { try outputs.commit(chunk) } catch { return fail(error) }
      chunks.removeFirst()
      for row in chunk.rows {
        if let later = lastChunkByKey.removeValue(forKey: row.keyHash), later != chunk.number {
          lastChunkByKey[row.keyHash] = later
        }
      }
      if !chunk.rejections.isEmpty {
        progress.clear()
        Console.note(chunk.rejections.map(\.message).joined(separator: "\n"))
      }
      summary.rejected += chunk.rejections.count
      progress.update(
        count: summary.acknowledged, share: settings.fileBytes.map { Double(chunk.end.offset) / Double(max($0, 1)) })
    }
  }

  private func warn(_ message: String) {
    progress.clear()
    Console.note("warning: " + message)
  }

  private func fail(_ error: CommandError) {
    if failure == nil { failure = error }
  }
}
