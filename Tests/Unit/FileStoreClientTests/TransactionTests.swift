import FileStoreClient
import Foundation
import TestNodes
import Testing

private struct Unwanted: Error {}

private func cancelCurrentTask() { withUnsafeCurrentTask { if let task = $0 { task.cancel() } } }

@Suite(.serialized) struct TransactionTests {
  private func counts(_ client: Observed) async throws -> [Int] {
    try await client.counters.scan().page().rows.map(\.count)
  }

  @Test func writesToTwoTablesBecomeVisibleAtTheCommit() async throws {
    try await withCluster { _, client in
      try await client.create(
        .init("totals", columns: [.init("id", .int64), .init("count", .int64)], primaryKey: ["id"]))
      let version = try await client.counters.put(1, CounterRow(count: 1))
      let seen: [Int] = try await client.store.transaction { tx in
        let counters = tx.table("counters", of: CounterRow.self)
        let before = try await counters.get(1, lock: .share)
        #expect(before?.version == version)
        try await counters.patch(1, ["count": 10], if: .version(version))
        try await counters.batch([.put(2, CounterRow(count: 20)), .put(3, CounterRow(count: 30))])
        try await counters.delete(3)
        try await tx.table("totals", of: CounterRow.self).put(0, CounterRow(count: 30))
        let own = try await counters.get(1)
        let found = try await counters.lookup([3, 2], lock: .update)
        let outside = try await counts(client)
        #expect(own?.row.count == 10 && own?.version == nil)
        #expect(found == [nil, CounterRow(count: 20)] && outside == [1])
        return try await counters.scan().page().rows.map(\.count)
      }
      #expect(seen == [10, 20])
      #expect(try await counts(client) == [10, 20])
      #expect(try await client.store.table("totals", of: CounterRow.self).get(0)?.row.count == 30)
    }
  }

  @Test func anErrorUndoesItsSavepointOrTheWholeTransaction() async throws {
    try await withCluster { _, client in
      try await client.store.transaction { (tx) async throws -> Void in
        let counters = tx.table("counters", of: CounterRow.self)
        try await tx.savepoint { () async throws -> Void in
          try await counters.put(1, CounterRow(count: 1))
          let error = await failure {
            try await tx.savepoint { () async throws -> Void in
              try await counters.put(2, CounterRow(count: 2))
              try await counters.put(1, CounterRow(count: 9), if: .absent)
            }
          }
          #expect(error?.problem?.code == "condition-failed")
        }
        try await counters.put(3, CounterRow(count: 3))
      }
      do {
        try await client.store.transaction { (tx) async throws -> Void in
          try await tx.table("counters", of: CounterRow.self).delete(1)
          throw Unwanted()
        }
        Issue.record("the closure's error must be rethrown")
      } catch is Unwanted {}
      #expect(client.calls.last?.operation == "rollback" && client.calls.last?.status == 200)
      #expect(try await counts(client) == [1, 3])

      let readOnly = await failure {
        try await client.store.transaction(readOnly: true) { tx in
          try await tx.table("counters", of: CounterRow.self).delete(1)
        }
      }
      #expect(readOnly?.problem?.code == "read-only-transaction")
    }
  }

  @Test(arguments: [false, true]) func aConflictRunsTheClosureAgainIfThereIsTime(hasTime: Bool) async throws {
    try await withCluster { _, client in
      try await client.counters.put(1, CounterRow(count: 1))
      var seen: [Int] = []
      let retryFor: Duration? = hasTime ? nil : Duration.zero
      let error = await failure {
        try await client.store.transaction(retryFor: retryFor) { (tx) async throws -> Void in
          let counters = tx.table("counters", of: CounterRow.self)
          let count = try await counters.get(1)?.row.count ?? 0
          if seen.isEmpty { try await client.counters.put(1, CounterRow(count: 10)) }
          seen.append(count)
          // Catching the conflict must not commit a transaction without this write.
          try? await counters.put(1, CounterRow(count: count + 1))
        }
      }
      let stored = try await counts(client)
      if hasTime {
        #expect(error == nil && seen == [1, 10] && stored == [11])
      } else {
        #expect(error?.problem?.code == "serialization-failure" && seen == [1] && stored == [10])
      }
      #expect(client.calls.first { $0.error?.problem?.code == "serialization-failure" }?.sends == 1)
    }
  }

  @Test func concurrentIncrementsUnderLocksAreAllCounted() async throws {
    try await withCluster(nodes: 3) { _, client in
      try await client.counters.put(1, CounterRow(count: 0))
      let writers = (0..<8).map { _ in
        Task<Void, any Error> {
          try await client.store.transaction(isolation: .readCommitted) { (tx) async throws -> Void in
            let counters = tx.table("counters", of: CounterRow.self)
            let count = try await counters.get(1, lock: .update)?.row.count ?? 0
            try await counters.put(1, CounterRow(count: count + 1))
          }
        }
      }
      for writer in writers { try await writer.value }
      #expect(try await counts(client) == [8])
    }
  }

  @Test func cancellationRollsBack() async throws {
    try await withCluster { _, client in
      let task = Task<Void, any Error> {
        try await client.store.transaction { (tx) async throws -> Void in
          try await tx.table("counters", of: CounterRow.self).put(1, CounterRow(count: 1))
          cancelCurrentTask()
        }
      }
      #expect(await failure { try await task.value } == .cancelled)
      #expect(client.calls.last?.operation == "rollback" && client.calls.last?.status == 200)
      let left = try await counts(client)
      #expect(left.isEmpty)
    }
  }

  @Test func aCommitWhoseResponseIsLostIsRepeatedWithoutRunningTheClosureAgain() async throws {
    try await withCluster { cluster, other in
      let relay = try Relay(to: cluster.ports[0])
      defer { relay.stop() }
      let writer = try await Observed(cluster, through: relay)
      let task = Task<Void, any Error> {
        try await writer.store.transaction { (tx) async throws -> Void in
          try await tx.table("counters", of: CounterRow.self).put(1, CounterRow(count: 1))
          relay.dropResponses()
        }
      }
      try await eventually { try await other.counters.get(1) != nil }
      relay.cut()
      try await task.value
      #expect(writer.calls.map(\.operation) == ["begin", "put", "commit"] && writer.calls.last?.sends == 2)
      await writer.store.close()
    }
  }

  @Test func aReadModifyWriteTakesTwoRequests() async throws {
    try await withCluster { _, client in
      let before = client.calls.count
      for _ in 0..<2 {
        try await client.store.transaction { (tx) async throws -> Void in
          let counters = tx.table("counters", of: CounterRow.self)
          let count = try await counters.get(1)?.row.count ?? 0
          try await counters.put(1, CounterRow(count: count + 1), commit: true)
        }
      }
      #expect(client.calls.dropFirst(before).map(\.operation) == ["get", "put", "get", "put"])
      #expect(try await counts(client) == [2])
    }
  }

  @Test func aCommittingWriteWhoseResponseIsLostDoesNotRunAgain() async throws {
    try await withCluster { cluster, other in
      let relay = try Relay(to: cluster.ports[0])
      defer { relay.stop() }
      let writer = try await Observed(cluster, through: relay)
      let task = Task<Void, any Error> {
        try await writer.store.transaction { (tx) async throws -> Void in
          let counters = tx.table("counters", of: CounterRow.self)
          _ = try await counters.get(1)
          relay.dropResponses()
          try await counters.put(1, CounterRow(count: 1), commit: true)
        }
      }
      try await eventually { try await other.counters.get(1) != nil }
      relay.cut()
      try await task.value
      #expect(writer.calls.map(\.operation) == ["get", "put", "rollback"])
      await writer.store.close()
    }
  }

  @Test func theServerComputesIncrementsKeysAndRanges() async throws {
    try await withCluster { _, client in
      let created = try await client.counters.increment(1, by: ["count": 5], create: true)
      #expect(try created.isCreated && created.value("count") == 5)
      let key: Int = try await client.counters.insert(CounterRow(count: 7)).value("id")
      let results = try await client.counters.batchWithResults([
        .increment(key, by: ["count": -1]), .insert(CounterRow(count: 8)), .deleteRange(.keys(before: 2)),
      ])
      #expect(try results[0].value("count") == 6 && results[1].isCreated && results[2].deleted == 1)
      #expect(try await counts(client) == [6, 8])
      let first = try await client.counters.deleteRange(.all, limit: 1)
      #expect(first.deleted == 1 && first.hasMore)
      #expect(try await client.store.sql("delete from counters", once: true).affected == 1)
    }
  }

  /// Runs a transaction that deletes a row against a server with scripted failures, and returns the paths that it
  /// requested. The transactions have the IDs 1, 2 and so on. A nil response closes the connection.
  private func requests(
    failing script: [String: LoopbackServer.Response?], state: String = "aborted"
  ) async throws -> [String] {
    let (paths, pending) = (Locked<[String]>([]), Locked(script))
    let server = try LoopbackServer { request in
      let path = request.path.hasPrefix("/v1/tables") ? "row" : String(request.path.dropFirst("/v1/".count))
      let id: Int = paths.withLock { all in
        all.append(path)
        return all.count(where: { $0 == "transactions" })
      }
      if let scripted = pending.withLock({ $0.removeValue(forKey: path) }) { return scripted }
      return LoopbackServer.Response(status: 200, body: #"{"id":"\#(id)","state":"\#(state)"}"#)
    }
    defer { server.stop() }
    let client = try await Observed(plain: server.port)
    try await client.store.transaction { tx in try await tx.table("counters", of: CounterRow.self).delete(1) }
    await client.store.close()
    return paths.withLock { $0 }
  }

  @Test func aWriteWithAnUnknownOutcomeIsNeitherRepeatedNorCommitted() async throws {
    let paths = try await requests(failing: ["row": nil])
    #expect(
      paths == ["transactions", "row", "transactions/1/rollback", "transactions", "row", "transactions/2/commit"])
  }

  @Test func theStatusDecidesWhatFollowsAFailedCommit() async throws {
    let busy = LoopbackServer.Response(status: 429, body: #"{"code":"overloaded","retry":"later"}"#)
    let script: [String: LoopbackServer.Response?] = ["transactions/1/commit": busy]
    let first = ["transactions", "row", "transactions/1/commit", "transactions/1"]
    let again = ["transactions/1/rollback", "transactions", "row", "transactions/2/commit"]
    let cases: [(String, [String])] = [("committed", []), ("active", ["transactions/1/commit"]), ("aborted", again)]
    for (state, rest) in cases {
      let paths = try await requests(failing: script, state: state)
      #expect(paths == first + rest, "\(state)")
    }
  }

  @Test func aCommitThatNoNodeRemembersHasAnUnknownOutcome() async throws {
    let body = #"{"code":"transaction-not-found","retry":"unknown"}"#
    let script: [String: LoopbackServer.Response?] = [
      "transactions/1/commit": LoopbackServer.Response(status: 404, body: body),
      "transactions/1": LoopbackServer.Response(status: 404, body: body),
    ]
    let error = await failure { try await requests(failing: script) }
    #expect(error?.mayHaveExecuted == true)
  }
}
