import FileStoreClient
import Foundation
import TestNodes
import Testing

@Suite(.serialized) struct ChangeFeedTests {
  @Test func aFeedReturnsTheSnapshotAndEveryChangeUntilTheDrop() async throws {
    try await withCluster { _, client in
      let version = try await client.counters.put(1, CounterRow(count: 1))
      var seen: [String] = []
      for try await event in client.store.changes(of: "counters", from: .snapshot) {
        if case .dropped(let schema) = event { seen.append("drop \(schema.name)") }
        guard case .row(let change) = event else { continue }
        let counts = try [change.before(as: CounterRow.self), change.after(as: CounterRow.self)].map { $0?.count ?? 0 }
        seen.append("\(change.operation) \(counts)")
        guard change.operation == .read else { continue }
        #expect(change.version == version && abs(change.time.timeIntervalSinceNow) < 600)
        try await client.counters.put(1, CounterRow(count: 2))
        try await client.counters.delete(1)
        try await client.store.dropTable("counters")
      }
      #expect(seen == ["read [0, 1]", "update [1, 2]", "delete [2, 0]", "drop counters"])
    }
  }

  @Test func aBookmarkContinuesThroughARestartWithoutRepeats() async throws {
    try await withCluster { cluster, client in
      let created = try await client.store.createBookmark("copy")
      try await client.counters.put(1, CounterRow(count: 1))
      var (counts, checkpoint) = ([Int](), UInt64(0))
      for try await event in client.store.changes(bookmark: "copy") {
        if case .checkpoint(let timestamp, _) = event, counts.count == 2 {
          checkpoint = timestamp
          break
        }
        guard case .row(let change) = event, let row = try change.after(as: CounterRow.self) else { continue }
        counts.append(row.count)
        guard counts == [1] else { continue }
        cluster.node(1).stop()
        try cluster.restart(1)
        try await client.counters.put(2, CounterRow(count: 2))
      }
      #expect(counts == [1, 2] && checkpoint > created.cursor)
      try await client.store.acknowledge(checkpoint, bookmark: "copy")
      #expect(try await client.store.bookmarks().map(\.cursor) == [checkpoint])
      let error = await failure { for try await _ in client.store.changes(bookmark: "copy", from: .after(1)) {} }
      #expect(error?.problem?.code == "cursor-too-old")
      try await client.store.dropBookmark("copy")
    }
  }

  @Test func aWatchReturnsOnlyTheChangesOfItsKeys() async throws {
    try await withCluster { _, client in
      for key in 1...3 { try await client.counters.put(key, CounterRow(count: key)) }
      var counts: [Int] = []
      for try await event in client.counters.watch(start: 2, end: 3, from: .snapshot) {
        guard case .row(let change) = event, let row = try change.after(as: CounterRow.self) else { continue }
        counts.append(row.count)
        guard change.operation == .read else { continue }
        for key in 1...3 { try await client.counters.put(key, CounterRow(count: 10 * key)) }
        try await client.store.dropTable("counters")
      }
      #expect(counts == [2, 20])
    }
  }

  @Test func cancellingItsTaskEndsAFeed() async throws {
    try await withCluster { _, client in
      let feed = client.store.changes()
      let task = Task { await failure { for try await _ in feed {} } }
      task.cancel()
      #expect(await task.value == .cancelled)
    }
  }
}
