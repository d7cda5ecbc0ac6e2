import FileStoreClient
import TestNodes
import Testing

@Suite struct LeaseTests {
  @Test func rowsAreDeletedWhenTheWorkOfTheirLeaseEnds() async throws {
    try await withCluster { _, client in
      let counters = client.counters
      let id = try await client.store.withLease(for: .seconds(600)) { lease in
        for key in 1...2 { _ = try await counters.attaching(to: lease.id).put(key, CounterRow(count: key)) }
        _ = try await counters.put(2, CounterRow(count: 0))
        return lease.id
      }
      #expect(try await counters.get(1) == nil)
      #expect(try await counters.get(2)?.row == CounterRow(count: 0))
      let error = await #expect(throws: FileStoreError.self) {
        try await counters.attaching(to: id).put(3, CounterRow(count: 3))
      }
      #expect(error?.problem?.code == "lease-not-found")
    }
  }

  @Test func theLossOfALeaseCancelsItsWork() async throws {
    try await withCluster { _, client in
      _ = await #expect(throws: FileStore.LeaseLost.self) {
        try await client.store.withLease(for: .seconds(3)) { lease in
          try await lease.revoke()
          try await Task.sleep(for: .seconds(3_600))
        }
      }
    }
  }

  @Test func aLockHasOneHolderAtATimeAndItsTokensIncrease() async throws {
    try await withCluster { _, client in
      let lock = client.store.lock("shared")
      let tokens = Locked<[FileStore.FencingToken]>([])
      try await withThrowingTaskGroup(of: Void.self) { group in
        for name in ["a", "b", "c"] {
          group.addTask {
            try await lock.whileHeld(value: name, timeToLive: .seconds(600)) { token in
              tokens.withLock { $0.append(token) }
              let holder = try await lock.holder()
              #expect(holder == name)
            }
          }
        }
        try await group.waitForAll()
      }
      let found = tokens.withLock { $0 }
      #expect(found.count == 3 && found == Set(found).sorted())
      #expect(try await lock.holder() == nil)
    }
  }
}
