import Foundation
import GRPCCore
import GRPCNIOTransportHTTP2Posix
import GRPCProtobuf
import SwiftProtobuf

/// Calls every implemented method except those for jobs, and checks error reporting. It runs against each node in turn,
/// so most calls are forwarded.
@main struct Check {
  typealias Transport = HTTP2ClientTransport.Posix

  struct Failure: Error {
    let what: String
  }

  static let table = "by_grpc_swift"
  /// Enough rows for a multi-page scan and a staged batch.
  static let rowCount: Int64 = 2_500

  let client: GRPCClient<Transport>
  let identity: Metadata
  var rows: Filestore_V1_Rows.Client<Transport> { .init(wrapping: client) }
  var tables: Filestore_V1_Tables.Client<Transport> { .init(wrapping: client) }

  static func main() async throws {
    let environment = ProcessInfo.processInfo.environment
    guard let endpoints = environment["FS_ENDPOINTS"], let authority = environment["FS_CA"],
      let token = environment["FS_TOKEN"]
    else { throw Failure(what: "set FS_ENDPOINTS, FS_CA and FS_TOKEN to select a cluster") }
    for endpoint in endpoints.split(separator: ",") {
      guard let url = URL(string: String(endpoint)), let host = url.host(), let port = url.port else {
        throw Failure(what: "\(endpoint) must have the form https://HOST:PORT")
      }
      let transport = try Transport(
        target: .ipv4(address: host, port: port),
        transportSecurity: .tls { $0.trustRoots = .certificates([.file(path: authority, format: .pem)]) })
      try await withGRPCClient(transport: transport) { client in
        try await Check(client: client, identity: ["authorization": "Bearer \(token)"]).everything()
      }
      print("\(endpoint): all responses are as expected")
    }
  }

  func everything() async throws {
    try await createTable()
    try await oneRow()
    try await manyRows()
    try await transaction()
    try await cluster()
    try await errors()
    _ = try await tables.drop(.with { $0.name = Self.table }, metadata: identity)
  }

  private func createTable() async throws {
    let made = try await tables.create(
      .with {
        $0.name = Self.table
        $0.columns = [.with { ($0.name, $0.type) = ("id", .int64) }, .with { ($0.name, $0.type) = ("note", .text) }]
        $0.primaryKey = ["id"]
      }, metadata: identity)
    try expect(try await tables.get(.with { $0.name = Self.table }, metadata: identity) == made)
    try expect(try await tables.list(.init(), metadata: identity).tables.contains(made))
  }

  private func oneRow() async throws {
    var once = identity
    once.addString(UUID().uuidString, forKey: "idempotency-key")
    let first = try await rows.put(write(-1, "é😀"), metadata: once)
    let (again, metadata) = try await rows.put(write(-1, "é😀"), metadata: once) { (try $0.message, $0.metadata) }
    try expect(first.created && again == first && Array(metadata[stringValues: "fs-replayed"]) == ["true"])

    var update = write(-1, "changed")
    update.ifMatch = first.etag
    let second = try await rows.update(update, metadata: identity)
    let error = try await expectError(.failedPrecondition) { try await rows.update(update, metadata: identity) }
    try expect(error.code == "condition-failed" && error.retry == "never" && error.currentEtag == second.etag)

    let get = Filestore_V1_GetRequest.with { ($0.table, $0.key) = (Self.table, key(-1)) }
    let found = try await rows.get(get, metadata: identity)
    try expect(found.etag == second.etag && found.row.columns["note"]?.textValue == "changed")
    _ = try await rows.delete(.with { ($0.table, $0.key) = (Self.table, key(-1)) }, metadata: identity)
    try expect(try await expectError(.notFound) { try await rows.get(get, metadata: identity) }.code == "row-not-found")
  }

  private func manyRows() async throws {
    let ids = Array(0..<Self.rowCount)
    let operations = ids.map { id in
      Filestore_V1_Operation.with { ($0.kind, $0.key, $0.row) = (.put, key(id), write(id, "\(id)").row) }
    }
    let batch = try await rows.batch(.with { ($0.table, $0.operations) = (Self.table, operations) }, metadata: identity)
    try expect(batch.results.filter(\.created).count == ids.count)

    let lookup = try await rows.lookup(
      .with { ($0.table, $0.keys) = (Self.table, [key(7), key(-7)]) }, metadata: identity)
    try expect(lookup.results.map { $0.row.columns["note"]?.textValue } == ["7", nil])

    let pages = try await rows.scan(.with { $0.table = Self.table }, metadata: identity) { response in
      try await response.messages.reduce(into: []) { $0.append($1.rows) }
    }
    try expect(pages.count > 1 && pages.joined().map { $0.columns["id"]?.int64Value } == ids)
  }

  private func transaction() async throws {
    let transactions = Filestore_V1_Transactions.Client(wrapping: client)
    let began = try await transactions.begin(.with { $0.isolation = .repeatableRead }, metadata: identity)
    let id = Filestore_V1_TransactionID.with { $0.id = began.id }
    let savepoint = Filestore_V1_SavepointRequest.with { ($0.id, $0.name) = (began.id, "s") }
    var inside = identity
    inside.addString(began.id, forKey: "fs-transaction")
    _ = try await rows.put(write(-2, "kept"), metadata: inside)
    _ = try await transactions.savepoint(savepoint, metadata: identity)
    _ = try await rows.put(write(-2, "undone"), metadata: inside)
    _ = try await transactions.rollbackToSavepoint(savepoint, metadata: identity)
    _ = try await transactions.releaseSavepoint(savepoint, metadata: identity)
    try expect(try await transactions.status(id, metadata: identity).state == "active")

    let committed = try await transactions.commit(id, metadata: identity)
    let found = try await rows.get(.with { ($0.table, $0.key) = (Self.table, key(-2)) }, metadata: identity)
    try expect(found.etag == committed.timestamp && found.row.columns["note"]?.textValue == "kept")
    let error = try await expectError(.failedPrecondition) { try await transactions.rollback(id, metadata: identity) }
    try expect(error.code == "transaction-finished")
  }

  private func cluster() async throws {
    let health = try await Grpc_Health_V1_Health.Client(wrapping: client).check(.init())
    try expect(health.status == .serving)
    let cluster = Filestore_V1_Cluster.Client(wrapping: client)
    var timed = CallOptions.defaults
    timed.timeout = .seconds(10)
    try expect(try await cluster.status(.init(), metadata: identity, options: timed).health != "")
    let nodes = try await cluster.nodes(.init(), metadata: identity).nodes.map(\.id)
    let shards = try await cluster.shards(.with { $0.name = Self.table }, metadata: identity).shards
    guard let shard = shards.first, let other = nodes.first(where: { $0 != shard.leader }) else {
      throw Failure(what: "expected a table with a shard and a cluster with several nodes")
    }
    _ = try await cluster.transferLeadership(.with { ($0.shard, $0.to) = (shard.id, other) }, metadata: identity)
  }

  private func errors() async throws {
    try expect(try await expectError(.unauthenticated) { try await tables.list(.init()) }.code == "unauthenticated")
    // Error details are base64, and three consecutive lengths cover every kind of padding.
    for name in ["a", "ab", "abc"] {
      let error = try await expectError(.notFound) {
        try await rows.scan(.with { $0.table = name }, metadata: identity) {
          try await $0.messages.contains { _ in true }
        }
      }
      try expect(error.code == "table-not-found")
    }
  }

  private func key(_ id: Int64) -> Filestore_V1_Key { .with { $0.values = [.with { $0.int64Value = id }] } }

  private func write(_ id: Int64, _ note: String) -> Filestore_V1_WriteRequest {
    .with { ($0.table, $0.key, $0.row.columns) = (Self.table, key(id), ["note": .with { $0.textValue = note }]) }
  }

  /// Returns the error details of a call that must fail with `status`.
  private func expectError(
    _ status: RPCError.Code, line: Int = #line, _ call: () async throws -> some Sendable
  ) async throws -> Filestore_V1_Error {
    do {
      _ = try await call()
    } catch let error as RPCError where error.code == status {
      guard let detail = try error.unpackGoogleRPCStatus()?.details.first?.any else {
        throw Failure(what: "line \(line): could not read the details of \(error), \(error.metadata)")
      }
      return try Filestore_V1_Error(unpackingAny: detail)
    }
    throw Failure(what: "line \(line): expected the call to fail")
  }

  private func expect(_ holds: Bool, line: Int = #line) throws {
    guard holds else { throw Failure(what: "line \(line): expectation failed") }
  }
}
