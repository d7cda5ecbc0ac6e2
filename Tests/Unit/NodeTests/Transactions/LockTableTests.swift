import FSPrimitives
import FSTables
import Testing

@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Transactions are numbered, and each has one request, whose handle has the same number.
@Suite struct LockTableTests {
  private let locks = LockTable(epoch: 1, seed: 1, counter: LockCounter())
  private let key: [UInt8] = [1]

  private func id(_ number: UInt64) -> TransactionID {
    TransactionID(begin: Timestamp(number), coordinator: NodeID(1), user: "ada")
  }

  /// Acquires a lock, or queues the request and returns false.
  private func request(_ number: UInt64, _ mode: LockMode) -> Bool {
    let row = LockRequest.Row(key: key, isHeld: locks.isHeld(key, by: id(number)))
    if locks.acquire(row, mode, for: id(number), generation: 0) { return true }
    let waiter = LockTable.Waiter(transaction: id(number), key: key, cause: .lock(mode, generation: 0), since: .zero)
    locks.add(RequestHandle(number), waiter)
    return false
  }

  /// Returns the requests that get their locks now.
  private func granted(without gone: UInt64 = 0) -> [UInt64] {
    var numbers: [UInt64] = []
    while let handle = locks.nextGranted(isWaiting: { $0.rawValue != gone }) { numbers.append(handle.rawValue) }
    locks.checkInvariants()
    return numbers
  }

  private func end(_ number: UInt64) -> [UInt64] {
    locks.releaseAll(of: id(number))
    return granted()
  }

  @Test func waitersAreServedInOrderOfArrival() {
    let acquired = [request(1, .update), request(3, .update), request(2, .update)]
    #expect(acquired == [true, false, false])
    locks.releaseAll(of: id(1))
    let overtakes = request(4, .update)
    #expect(!overtakes, "a free lock belongs to its first waiter")
    let order: [[UInt64]] = [granted(), end(3), end(2), end(4)]
    #expect(order == [[3], [2], [4], []])
    #expect(locks.isEmpty)
  }

  @Test func sharedLocksAreGrantedTogetherAndDoNotStarveAWriter() {
    let acquired = [
      request(1, .share), request(2, .share), request(3, .update), request(4, .share), request(5, .share),
    ]
    #expect(acquired == [true, true, false, false, false])
    let order: [[UInt64]] = [end(1), end(2), end(3)]
    #expect(order == [[], [3], [4, 5]])
  }

  @Test func anUpgradeGoesBeforeOtherWaiters() {
    let acquired = [request(1, .share), request(2, .share), request(3, .update), request(1, .update)]
    #expect(acquired == [true, true, false, false])
    let order: [[UInt64]] = [end(2), end(1)]
    #expect(order == [[1], [3]])
  }

  @Test func theOnlyHolderUpgradesAtOnceAndIsNeverDowngraded() {
    let acquired = [request(1, .share), request(1, .update), request(1, .share), request(2, .share)]
    #expect(acquired == [true, true, true, false])
  }

  @Test func aRequestThatHasGoneIsSkipped() {
    _ = [request(1, .update), request(2, .update), request(3, .update)]
    locks.releaseAll(of: id(1))
    let numbers = granted(without: 2)
    #expect(numbers == [3] && locks.waiters.isEmpty)
  }

  @Test func aLockKeepsTheGenerationInWhichItWasFirstAcquired() {
    let other: [UInt8] = [2]
    _ = locks.acquire(LockRequest.Row(key: key, isHeld: false), .share, for: id(1), generation: 0)
    _ = locks.acquire(LockRequest.Row(key: key, isHeld: true), .update, for: id(1), generation: 1)
    _ = locks.acquire(LockRequest.Row(key: other, isHeld: false), .update, for: id(1), generation: 1)
    locks.release(of: id(1), generations: 1..<2)
    #expect(locks.holders(of: key) == [id(1)] && locks.count == 1)
    #expect(locks.mode(of: key, heldBy: locks.holder(id(1))) == .share, "the upgrade is undone")
  }

  @Test func aRequestPassesOnlyTheWaitersWithWhichItIsCompatible() {
    let acquired = [
      request(1, .noKeyUpdate), request(2, .noKeyUpdate), request(3, .keyShare), request(4, .update),
      request(5, .keyShare),
    ]
    #expect(acquired == [true, false, true, false, false])
    #expect(locks.blockers(of: RequestHandle(2), countMax: 9) == [id(1)])
    #expect(locks.blockers(of: RequestHandle(5), countMax: 9) == [id(4)])
    locks.removeWaiter(RequestHandle(4))
    let order: [[UInt64]] = [granted(), end(1)]
    #expect(order == [[5], [2]])
  }

  @Test func anUndoneUpgradeKeepsTheEarlierMode() {
    _ = [request(1, .keyShare), request(1, .update), request(2, .noKeyUpdate), request(3, .update)]
    var row = LockRequest.Row(key: key, isHeld: true)
    row.upgradedMode = .keyShare
    locks.undo([row], of: id(1))
    let order: [[UInt64]] = [granted(), end(2), end(1)]
    #expect(order == [[2], [], [3]])
  }

  @Test func conflictsAreSymmetricAndAJoinedModeHasThoseOfBoth() {
    for first in LockMode.allCases {
      for second in LockMode.allCases {
        #expect(first.conflicts(with: second) == second.conflicts(with: first))
        let expected = LockMode.allCases.filter { first.conflicts(with: $0) || second.conflicts(with: $0) }
        let found = LockMode.allCases.filter { first.joined(with: second).conflicts(with: $0) }
        #expect(found == expected)
      }
    }
  }

  /// The model has the generation of each holder of each key. All locks are shared, so that none is refused.
  @Test func theTableAgreesWithADictionary() {
    let counter = LockCounter()
    let locks = LockTable(epoch: 1, seed: 2, counter: counter)
    var model: [[UInt8]: [UInt64: UInt32]] = [:]
    var random = SeededRandom(seed: 3)
    func release(_ number: UInt64, where matches: (UInt32) -> Bool) {
      for (key, holders) in model where holders[number].map(matches) == true { model[key]?[number] = nil }
      model = model.filter { !$0.value.isEmpty }
    }
    for step in 0..<3_000 {
      let number = 1 + random.below(3)
      let key = [UInt8](repeating: UInt8(random.below(40)), count: 1 + Int(random.below(20)))
      let generation = UInt32(random.below(4))
      switch random.below(200) {
      case 0:
        locks.releaseAll(of: id(number))
        release(number) { _ in true }
      case 1, 2:
        locks.release(of: id(number), generations: generation..<generation + 2)
        release(number) { (generation..<generation + 2).contains($0) }
      case 3..<30:
        locks.release([key], of: id(number))
        model[key]?[number] = nil
        if model[key]?.isEmpty == true { model[key] = nil }
      default:
        _ = locks.acquire(LockRequest.Row(key: key, isHeld: false), .share, for: id(number), generation: generation)
        model[key, default: [:]][number] = generation
      }
      guard step % 100 == 0 else { continue }
      locks.checkInvariants()
      let agrees = model.allSatisfy { key, holders in
        Set(locks.holders(of: key).map(\.begin.rawValue)) == Set(holders.keys)
      }
      #expect(agrees && locks.count == model.count && counter.count == model.count)
    }
    locks.close()
    #expect(counter.count == 0)
  }
}

@Suite struct WaitGraphTests {
  /// Returns the transactions that are the youngest in a cycle. A higher number is younger.
  private func victims(_ edges: [(waiter: UInt64, holder: UInt64)]) -> [UInt64] {
    let waits = edges.map { TransactionReport.Wait(waiter: Timestamp($0.waiter), holder: Timestamp($0.holder)) }
    let graph = WaitGraph(waits)
    return waits.filter { graph.leads(from: $0.holder, backTo: $0.waiter) }.map { $0.waiter.rawValue }
  }

  @Test func onlyTheYoungestInACycleIsAVictim() {
    let found = victims([(1, 3), (3, 2), (2, 1)])
    #expect(found == [3])
  }

  @Test func waitingForACycleIsNotADeadlock() {
    let found = victims([(9, 1), (1, 2), (2, 1)])
    #expect(found == [2])
  }

  @Test func pathsThatJoinAreNotACycle() {
    let found = victims([(4, 3), (4, 2), (3, 1), (2, 1)])
    #expect(found.isEmpty)
  }
}
