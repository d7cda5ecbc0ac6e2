import FSAdmin
import FSSchema
import FileStoreClient

/// The row of a lock and its queue, as the client libraries write them (Docs/API/Writing-a-client.md).
struct LockRow {
  struct Token {
    let epoch: UInt64
    let etag: String
  }

  /// A page of a scan of the table.
  struct Page: Decodable {
    var rows: [FileStore.Lock.Entry]
    var cursor: String?
  }

  private enum Attempt {
    case acquired(Token)
    case taken
    case leaseEnded
  }

  let cluster: Cluster
  private let configuration: ClientConfiguration
  private let table: String
  private let name: String
  private let queue: LockQueue

  init(_ name: String, in table: String, _ configuration: ClientConfiguration) throws(CommandError) {
    cluster = try Cluster(configuration)
    self.configuration = configuration
    self.table = table
    self.name = name
    do throws(FileStoreError) { queue = try LockQueue(of: name) } catch { throw .usage(error.description) }
  }

  /// Enters the queue, and returns once this process holds the lock. Returns nil if the lease has ended meanwhile.
  ///
  /// While it waits, it renews the lease, and calls `check` every 20 ms.
  func acquire(
    under lease: HeldLease, value: String, checking check: () throws(CommandError) -> Void
  ) throws(CommandError) -> Token? {
    let row = Array(Console.json(FileStore.Lock.Row(lease: lease.id, value: value)).utf8)
    let place = queue.key(of: lease.id)
    guard try enqueue(row, at: place, under: lease) else { return nil }
    while true {
      let predecessor = try predecessor(of: place)
      if predecessor == nil {
        switch try take(row, under: lease) {
        case .acquired(let token): return token
        case .leaseEnded: return nil
        case .taken: break
        }
      }
      guard try waitUntilAbsent(predecessor ?? name, renewing: lease, checking: check) else { return nil }
    }
  }

  /// Returns whether the lock's row is gone or names another lease. A row that cannot be read within `timeout` is no sign of that.
  func isLost(by lease: HeldLease, within timeout: Duration) -> Bool {
    do { return try read(within: timeout)?.lease != String(lease.id) } catch { return false }
  }

  // MARK: - Steps

  /// Returns false if the lease has ended.
  private func enqueue(_ row: [UInt8], at place: String, under lease: HeldLease) throws(CommandError) -> Bool {
    var response = try put(row, at: place, under: lease, if: nil)
    if response.problem?.code == "table-not-found", let description = try? FileStore.Lock.description(ofTable: table) {
      try cluster.call(.post, "/v1/tables", body: description, tolerated: ["table-exists"])
      response = try put(row, at: place, under: lease, if: nil)
    }
    guard let problem = response.problem else { return true }
    guard problem.code == "lease-not-found" else { throw Cluster.error(problem) }
    return false
  }

  /// Returns the key of the last row before this one in the queue.
  private func predecessor(of place: String) throws(CommandError) -> String? {
    let start = RowKey(text: queue.start).inQuery
    let end = RowKey(text: place).inQuery
    let path = "/v1/tables/\(URLText.encoded(table))/rows?limit=1&order=desc&start_key=\(start)&end_key=\(end)"
    var page = try cluster.decode(Page.self, path)
    while page.rows.isEmpty, let cursor = page.cursor {
      page = try cluster.decode(Page.self, path + "&cursor=" + URLText.encoded(cursor))
    }
    return page.rows.first?.name
  }

  private func take(_ row: [UInt8], under lease: HeldLease) throws(CommandError) -> Attempt {
    var condition = Header("if-none-match", "*")
    while true {
      let epoch = lease.epoch
      let response = try put(row, at: name, under: lease, if: condition)
      if let problem = response.problem {
        if problem.code == "lease-not-found" { return .leaseEnded }
        guard problem.code == "condition-failed" else { throw Cluster.error(problem) }
        // A rewrite of the table changes etags and forgets idempotency keys, so the obstacle can be this process's own row.
        guard let found = try read(), found.lease == String(lease.id) else { return .taken }
        condition = Header("if-match", "\"\(found.etag)\"")
        continue
      }
      // The etag belongs to this epoch only if the epoch has been the same before and after the write.
      guard try lease.renew(), let etag = response.version else { return .leaseEnded }
      if lease.epoch == epoch { return .acquired(Token(epoch: epoch, etag: etag)) }
      condition = Header("if-match", "\"\(etag)\"")
    }
  }

  /// Returns true once the row has been absent or its watch has been interrupted, and false if the lease has ended.
  private func waitUntilAbsent(
    _ key: String, renewing lease: HeldLease, checking check: () throws(CommandError) -> Void
  ) throws(CommandError) -> Bool {
    struct Change: Decodable { var op: String? }
    var options = ChangeStream.Options()
    options.table = table
    options.selection = ["key=" + RowKey(text: key).inQuery]
    options.startsWithSnapshot = true
    var stream: ChangeStream?
    var exists = false
    while true {
      try check()
      // A node that hangs must leave time for another one. A renewal that has failed is still due in the next round.
      if lease.nextRenewal <= .now, (try? lease.renew(within: lease.timeToLive / 5)) == false { return false }
      let lines: [ChangeStream.Line]?
      do throws(FileStoreError) {
        if stream == nil { stream = try ChangeStream(configuration, options) }
        lines = try stream?.next()
      } catch {
        guard let problem = error.problem, problem.code != "cursor-too-old" else { return true }
        throw Cluster.error(problem)
      }
      guard let lines else { return true }
      for line in lines {
        if !line.isCheckpoint { exists = try Cluster.decode(Change.self, line.json, of: "/v1/watch").op != "d" }
        guard exists else { return true }
      }
    }
  }

  // MARK: - Requests

  private func put(
    _ row: [UInt8], at key: String, under lease: HeldLease, if condition: Header?
  ) throws(CommandError) -> ClientResponse {
    var request = ClientRequest(.put, RowKey(text: key).target(in: table), body: row)
    request.headers = [Header("fs-lease", String(lease.id))]
    if let condition { request.headers.append(condition) }
    request.usesIdempotencyKey = true
    return try cluster.response(to: request)
  }

  /// Returns nil if the lock's row or its table does not exist.
  private func read(within timeout: Duration? = nil) throws(CommandError) -> (lease: String, etag: String)? {
    var request = ClientRequest(.get, RowKey(text: name).target(in: table))
    if let timeout { request.limitTime(to: timeout) }
    let response = try cluster.response(to: request)
    if let problem = response.problem {
      guard problem.code == "row-not-found" || problem.code == "table-not-found" else { throw Cluster.error(problem) }
      return nil
    }
    let entry = try Cluster.decode(FileStore.Lock.Entry.self, response.body, of: request.path)
    guard let etag = response.version else { throw .failed("the row of the lock has no etag") }
    return (entry.lease, etag)
  }
}
