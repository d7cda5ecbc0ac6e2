import FileStoreClient
import Foundation
import Synchronization

/// Measures client routing while leadership moves once per second. Several tasks share one `FileStore` and alternately
/// read and write a row. A call counts as a first-attempt hit if it was sent once, to a node that was not allowed to
/// forward it.
final class MovingLeader: Sendable {
  static let tasks = 16

  private let target: Target
  private let moves: Int
  private let calls = Atomic(0)
  private let hits = Atomic(0)
  private let isOver = Atomic(false)
  private let failure = Mutex<String?>(nil)

  init(_ target: Target, moves: Int) {
    self.target = target
    self.moves = moves
  }

  /// Runs the measurement. Any failed call ends the run.
  func measure() throws(BenchError) -> BenchMeasurement {
    let ended = DispatchSemaphore(value: 0)
    Task {
      do { try await run() } catch { failure.withLock { $0 = "\(error)" } }
      ended.signal()
    }
    ended.wait()
    if let reason = failure.withLock({ $0 }) { throw .failed("while leadership moved: \(reason)") }
    return BenchMeasurement(
      name: "direct/first-try", value: Double(hits.load(ordering: .relaxed)), unit: .number,
      reference: .init(name: "all calls", value: Double(calls.load(ordering: .relaxed))))
  }

  private func run() async throws {
    var configuration = FileStore.Configuration(
      endpoints: [target.leader], authority: target.authority, identity: .token(target.token))
    // Transfers use a separate client, so that the measured client cannot learn the new leader from them.
    let mover = try await FileStore(configuration)
    configuration.onCall = { [self] call in
      calls.add(1, ordering: .relaxed)
      if call.isDirect, call.sends == 1 { hits.add(1, ordering: .relaxed) }
    }
    let store = try await FileStore(configuration)
    try await withThrowingDiscardingTaskGroup { group in
      for _ in 0..<Self.tasks { group.addTask { try await self.work(store) } }
      group.addTask { try await self.move(mover) }
    }
  }

  /// Sends the same requests as `Table.get` and `put`, without needing to know the row type.
  private func work(_ store: FileStore) async throws(FileStoreError) {
    var (read, write) = (ClientRequest(.get, target.path), ClientRequest(.put, target.path, body: target.row))
    (read.table, write.table, write.usesIdempotencyKey) = (target.table, target.table, true)
    while !isOver.load(ordering: .relaxed) {
      _ = try await store.send("get", read)
      _ = try await store.send("put", write)
    }
  }

  /// Transfers leadership in the middle of each second.
  private func move(_ store: FileStore) async throws {
    let nodes = target.place.followers.map(\.node) + [target.place.node]
    let start = ContinuousClock.now
    for second in 0..<moves {
      try await Task.sleep(until: start + .milliseconds(1000 * second + 500))
      let body = Array(#"{"to":"\#(nodes[second % nodes.count])"}"#.utf8)
      let path = "/v1/shards/\(target.place.shard)/leader"
      _ = try await store.send("leader", ClientRequest(.post, path, body: body, isSafeToRetry: true))
    }
    try await Task.sleep(until: start + .seconds(moves))
    isOver.store(true, ordering: .relaxed)
  }
}
