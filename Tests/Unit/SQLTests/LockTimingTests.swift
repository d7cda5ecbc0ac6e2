import FSSQLStorage
import Testing

@Suite struct LockTimingTests {
  private typealias Change = (inout LockTiming.Facts) -> Void

  @Test func theStateOfASessionDecidesWhetherLocksCanBeTakenLater() {
    let table: [(change: Change, pending: LockTiming.Refusal?, deferred: LockTiming.Refusal?)] = [
      ({ _ in }, nil, nil),
      ({ $0.wasLastLockRequested = false }, .locksAreCheap, nil),
      ({ $0.wasAnyLockRequested = false }, nil, .locksAreCheap),
      ({ $0.isReadCommitted = false }, .hasSnapshot, .hasSnapshot),
      ({ $0.hasBegun = false }, .hasNotBegun, .hasNotBegun),
      ({ $0.isPartOfRowAPITransaction = true }, .isPartOfRowAPITransaction, .isPartOfRowAPITransaction),
      ({ $0.hasTemporaryRows = true }, .hasTemporaryRows, .hasTemporaryRows),
      ({ $0.hasUnsentSavepoint = true }, .hasUnsentSavepoint, .hasUnsentSavepoint),
      ({ $0.hasUnsentCalls = true }, nil, .hasUnsentCalls),
      ({ $0.preconditions = .tableLock }, .hasPreconditions, nil),
      ({ $0.preconditions = .other }, .hasPreconditions, .hasPreconditions),
    ]
    for (number, row) in table.enumerated() {
      var facts = LockTiming.Facts()
      facts.wasLastLockRequested = true
      facts.wasAnyLockRequested = true
      facts.isReadCommitted = true
      facts.hasBegun = true
      row.change(&facts)
      #expect(LockTiming.pending.refusal(for: facts) == row.pending, "row \(number)")
      #expect(LockTiming.deferred.refusal(for: facts) == row.deferred, "row \(number)")
    }
  }
}
