import FileStoreClient
import Foundation
import Synchronization

/// Tasks of one `FileStore` read and write a row in turn while its leadership moves once a second. A call has hit the leader at
/// the first try when it was sent once, to a node that was not allowed to forward it.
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

  /// One call that fails ends the run.
  func measure() throws(BenchError) -> Figure {
    let ended = DispatchSemaphore(value: 0)
    Task {
      do { try await run() } catch { failure.withLock { $0 = "\(error)" } }
      ended.signal()
    }
    ended.wait()
    if let reason = failure.withLock({ $0 }) { throw .failed("while leadership moved: \(reason)") }
    return Figure(
      name: "direct/first-try", value: Double(hits.load(ordering: .relaxed)), unit: .number,
      reference: .init(name: "all calls", value: Double(calls.load(ordering: .relaxed))))
  }

  private func run() async throws {
    var configuration = FileStore.Configuration(
      endpoints: [target.leader], authority: target.authority, identity: .token(target.token))
    // A client of its own: the one that is measured learns nothing from the orders.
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

  /// The requests of `Table.get` and `put`, for a row whose type is not known here.
  private func work(_ store: FileStore) async throws(FileStoreError) {
    var (read, write) = (ClientRequest(.get, target.path), ClientRequest(.put, target.path, body: target.row))
    (read.table, write.table, write.takesEffectOnce) = (target.table, target.table, true)
    while !isOver.load(ordering: .relaxed) {
      _ = try await store.send("get", read)
      _ = try await store.send("put", write)
    }
  }

  /// In the middle of each second.
  private func move(_ store: FileStore) async throws {
    let nodes = target.place.followers.map(\.node) + [target.place.node]
    let start = ContinuousClock.now
    for second in 0..<moves {
      try await Task.sleep(until: start + .milliseconds(1000 * second + 500))
      let body = Array(#"{"to":"\#(nodes[second % nodes.count])"}"#.utf8)
      let path = "/v1/shards/\(target.place.shard)/leader"
      _ = try await store.send("leader", ClientRequest(.post, path, body: body, mayRepeat: true))
    }
    try await Task.sleep(until: start + .seconds(moves))
    isOver.store(true, ordering: .relaxed)
  }
}
