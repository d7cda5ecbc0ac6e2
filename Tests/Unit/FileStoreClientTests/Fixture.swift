import FileStoreClient
import Foundation
import TestNodes
import Testing

struct CounterRow: Codable, Equatable { var count: Int }

/// A client that records the metrics of its calls. Its timeouts are long enough for a heavily loaded machine.
struct Observed: Sendable {
  let store: FileStore
  private let recorded = Locked<[FileStore.CallMetrics]>([])

  init(_ configuration: FileStore.Configuration) async throws {
    var configuration = configuration
    configuration.timeout = .seconds(900)
    configuration.attemptTimeout = .seconds(60)
    configuration.connectTimeout = .seconds(60)
    configuration.onCall = { [recorded] call in recorded.withLock { $0.append(call) } }
    store = try await FileStore(configuration)
  }

  /// Creates a client that knows only the first node, or the relay.
  init(_ cluster: TestCluster, through relay: Relay? = nil) async throws {
    var configuration = FileStore.Configuration(
      endpoints: [Endpoint(host: "127.0.0.1", port: relay?.port ?? cluster.ports[0])],
      authority: cluster.directory + "/ca/nodes.pem", identity: .token(try cluster.token()))
    configuration.routesToLeaders = relay == nil
    try await self.init(configuration)
  }

  init(plain port: UInt16) async throws {
    try await self.init(.init(endpoints: [Endpoint(isSecure: false, host: "127.0.0.1", port: port)], identity: .none))
  }

  var calls: [FileStore.CallMetrics] { recorded.withLock { $0 } }
  var counters: FileStore.Table<CounterRow> { store.table("counters") }

  /// Creates a table, retrying if an election interrupts the request.
  func create(_ schema: FileStore.Schema) async throws {
    try await eventually {
      do throws(FileStoreError) { try await store.createTable(schema, ifAbsent: true) } catch {
        if !error.mayHaveExecuted { throw error }
      }
      let error = await failure { try await store.table(schema.name, of: CounterRow.self).scan().page() }
      return error?.problem?.code != "table-not-found"
    }
  }
}

/// Runs `body` against real nodes that have the table `counters`.
func withCluster(nodes: Int = 1, _ body: (TestCluster, Observed) async throws -> Void) async throws {
  let cluster = try TestCluster(nodes: nodes)
  defer { cluster.destroy() }
  try cluster.start()
  let client = try await Observed(cluster)
  try await client.create(
    .init("counters", columns: [.init("id", .int64), .init("count", .int64)], primaryKey: ["id"]))
  try await body(cluster, client)
  await client.store.close()
}

/// Waits for a condition. It limits attempts rather than time, because other tests may starve this task.
func eventually(at place: SourceLocation = #_sourceLocation, _ condition: () async throws -> Bool) async throws {
  var tries = 0
  while try await !condition() {
    tries += 1
    try #require(tries < 3000, "the condition was not met in time", sourceLocation: place)
    try await Task.sleep(for: .milliseconds(20))
  }
}

/// Returns the error that `call` throws, or nil if it succeeds.
func failure<Value>(of call: () async throws -> Value) async -> FileStoreError? {
  do { _ = try await call() } catch { return error as? FileStoreError }
  return nil
}
