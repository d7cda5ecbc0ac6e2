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

  @Test func waitersAreServedInOrderWithTenRequestsEach() async throws {
    try await withCluster { _, client in
      let lock = client.store.lock("queue")
      let served = Locked<[Int]>([])
      let count = 48
      let waiters = try await lock.whileHeld(timeToLive: .seconds(3_600)) { _ in
        var waiters: [Task<Void, any Error>] = []
        for number in 0..<count {
          let waiter = Task {
            try await lock.whileHeld(timeToLive: .seconds(3_600)) { _ in served.withLock { $0.append(number) } }
          }
          waiters.append(waiter)
          // The holder and each waiter look for their predecessors.
          try await eventually {
            client.calls.count(where: { $0.operation == "scan" && $0.table == "locks" }) > number + 1
          }
        }
        return waiters
      }
      for waiter in waiters { try await waiter.value }
      #expect(served.withLock { $0 } == Array(0..<count))
      // Watches are not reported, but at most one follows each scan.
      let calls = client.calls.filter { $0.table != "counters" }
      #expect(calls.count + calls.count(where: { $0.operation == "scan" }) <= 10 * (count + 1))
    }
  }

  @Test func aWaiterOutlastsAMoveOfTheTable() async throws {
    try await withCluster { _, client in
      let lock = client.store.lock("moved")
      let seen = Locked<[String?]>([])
      let (first, waiter, observer) = try await lock.whileHeld(value: "ann", timeToLive: .seconds(600)) { token in
        let waiter = Task { try await lock.whileHeld(value: "bob", timeToLive: .seconds(600)) { $0 } }
        let observer = Task {
          try await lock.observe { holder in
            seen.withLock { $0.append(holder) }
            return holder == "ann"
          }
        }
        try await eventually {
          seen.withLock { !$0.isEmpty }
            && client.calls.count(where: { $0.operation == "scan" && $0.table == "locks" }) > 1
        }
        _ = try await client.store.sql("alter table locks set (colocation = 'elsewhere')")
        return (token, waiter, observer)
      }
      #expect(try await waiter.value > first)
      try await observer.value
      #expect(seen.withLock { $0.count } == 2)
    }
  }

  @Test func theDeletionOfItsRowCancelsTheHolder() async throws {
    try await withCluster { _, client in
      _ = await #expect(throws: FileStore.LeaseLost.self) {
        try await client.store.lock("broken").whileHeld(timeToLive: .seconds(6)) { _ in
          try await client.store.table("locks", of: CounterRow.self).delete("broken")
          try await Task.sleep(for: .seconds(300))
        }
      }
    }
  }
}
