import FSAdmin
import FileStoreClient

/// The row of a lock, as the client libraries write it (Docs/API/Writing-a-client.md).
struct LockRow {
  struct Token {
    let epoch: UInt64
    let etag: String
  }

  let cluster: Cluster
  private let configuration: ClientConfiguration
  private let table: String
  private let key: RowKey

  init(_ name: String, in table: String, _ configuration: ClientConfiguration) throws(CommandError) {
    cluster = try Cluster(configuration)
    self.configuration = configuration
    self.table = table
    key = try RowKey(arguments: [name], isJSON: false)
  }

  /// Returns nil if another client holds the lock, or the lease has ended meanwhile.
  func acquire(under lease: HeldLease, value: String) throws(CommandError) -> Token? {
    let row = Array(Console.json(FileStore.Lock.Row(lease: lease.id, value: value)).utf8)
    var condition = Header("if-none-match", "*")
    var mayCreateTable = true
    while true {
      let epoch = lease.epoch
      var request = ClientRequest(.put, key.target(in: table), body: row)
      request.headers = [condition, Header("fs-lease", String(lease.id))]
      request.usesIdempotencyKey = true
      let response = try cluster.response(to: request)
      if let problem = response.problem {
        if problem.code == "condition-failed" || problem.code == "lease-not-found" { return nil }
        guard problem.code == "table-not-found", mayCreateTable else { throw Cluster.error(problem) }
        mayCreateTable = false
        guard let description = try? FileStore.Lock.description(ofTable: table) else { throw Cluster.error(problem) }
        try cluster.call(.post, "/v1/tables", body: description, tolerated: ["table-exists"])
        continue
      }
      // The etag belongs to this epoch only if the epoch has been the same before and after the write.
      guard try lease.renew(), let etag = response.version else { return nil }
      if lease.epoch == epoch { return Token(epoch: epoch, etag: etag) }
      condition = Header("if-match", "\"\(etag)\"")
    }
  }

  /// Returns once the row has been absent, or its watch has been interrupted. Calls `check` first, and then every 20 ms.
  func waitUntilFree(checking check: () throws(CommandError) -> Void) throws(CommandError) {
    struct Change: Decodable { var op: String? }
    var options = ChangeStream.Options()
    options.table = table
    options.selection = ["key=" + key.inQuery]
    options.startsWithSnapshot = true
    var stream: ChangeStream?
    var isHeld = false
    while true {
      try check()
      let lines: [ChangeStream.Line]?
      do throws(FileStoreError) {
        if stream == nil { stream = try ChangeStream(configuration, options) }
        lines = try stream?.next()
      } catch {
        guard let problem = error.problem, problem.code != "cursor-too-old" else { return }
        throw Cluster.error(problem)
      }
      guard let lines else { return }
      for line in lines {
        if !line.isCheckpoint { isHeld = try Cluster.decode(Change.self, line.json, of: "/v1/watch").op != "d" }
        guard isHeld else { return }
      }
    }
  }
}
