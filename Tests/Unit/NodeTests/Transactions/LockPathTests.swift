import Testing

@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

@Suite struct LockPathTests {
  @Test func theStateOfATransactionRefusesPaths() {
    let table: [(locker: LockerState, refusal: LockRefusal?, remaining: [LockPath])] = [
      (LockerState(), nil, [.deferred, .direct, .shortRequest, .groupedRequest, .request]),
      (LockerState(isEnding: true), .transactionIsEnding, [.request]),
      (LockerState(isOverMemory: true), .overMemory, [.request]),
      (LockerState(mustSpillLocks: true), .tooManyLocks, [.request]),
      (LockerState(hasAnchor: true), .hasIntents, [.direct, .request]),
      (LockerState(hasRuns: true), .hasRuns, [.direct, .groupedRequest, .request]),
      (LockerState(hasAnchor: true, hasRuns: true), .hasIntents, [.direct, .request]),
    ]
    for (number, row) in table.enumerated() {
      for path in LockPath.allCases {
        let expected = row.remaining.contains(path) ? nil : row.refusal
        #expect(path.refusal(for: row.locker) == expected, "row \(number), \(path)")
      }
    }
  }
}
