import FSCheckers
import FSPrimitives
import Testing

@Suite struct LinearizabilityPropertyTests {
  @Test(arguments: 0..<60) func correctHistoriesAreAccepted(seed: Int) {
    var world = RegisterWorld(seed: UInt64(seed), clients: 2 + seed % 15)
    world.unknownShare = UInt64(seed % 4) * 8
    world.reportsVersions = seed % 3 != 0
    world.distinctValues = seed % 5 != 0 || world.reportsVersions
    let history = world.history(operations: 150)
    #expect(checkLinearizability(history) == .linearizable)
  }

  @Test func mutatedHistoriesAreMostlyRejected() {
    var random = SeededRandom(seed: 77)
    var (rejected, tried) = (0, 0)
    for seed in 0..<150 {
      var world = RegisterWorld(seed: UInt64(seed), clients: 2 + seed % 8)
      world.unknownShare = 3
      var operations = world.history(operations: 80).operations
      guard mutate(&operations, &random) else { continue }
      tried += 1
      if !checkLinearizability(operations).isLinearizable { rejected += 1 }
    }
    #expect(tried > 100)
    #expect(rejected * 10 > tried * 8, "\(rejected) of \(tried)")
  }

  /// Compares the verdicts on small histories with an exhaustive search.
  @Test(arguments: 0..<25) func smallHistoriesAgreeWithTheNaiveSearch(seed: Int) {
    var random = SeededRandom(seed: UInt64(1000 + seed))
    var kinds = (accepted: 0, rejected: 0)
    for round in 0..<20 {
      var world = RegisterWorld(seed: random.next(), clients: 3)
      world.unknownShare = 25
      world.distinctValues = false
      var operations = world.history(operations: 6).operations
      if round % 3 != 0 { _ = mutate(&operations, &random) }
      let expected = NaiveSearch(operations).isLinearizable
      #expect(checkLinearizability(operations).isLinearizable == expected, "\(operations)")
      if expected { kinds.accepted += 1 } else { kinds.rejected += 1 }
    }
    #expect(kinds.accepted > 0 && kinds.rejected > 0)
  }

  /// Counts search steps, which do not depend on the machine. The search takes about 20 to 50 ms in release builds.
  @Test(arguments: [0, 2, 10]) func theStepsGrowWithTheOperationsOnly(unknownShare: UInt64) {
    var world = RegisterWorld(seed: 5, clients: 30)
    world.unknownShare = unknownShare
    let history = world.history(operations: 3000)
    #expect(checkLinearizability(history, stepsMax: 100_000) == .linearizable)
  }

  @Test func theStepLimitIsEnforced() {
    var world = RegisterWorld(seed: 5, clients: 10)
    let history = world.history(operations: 100)
    #expect(checkLinearizability(history, stepsMax: 10) == .undecided(key: "a", steps: 10))
  }

  /// Corrupts one reply. Returns false if no suitable reply was found.
  private func mutate(_ operations: inout [Operation], _ random: inout SeededRandom) -> Bool {
    for _ in 0..<20 {
      let slot = Int(random.below(UInt64(operations.count)))
      guard case .ok(let reply) = operations[slot].outcome else { continue }
      switch reply {
      case .found: operations[slot].outcome = .ok(.notFound)
      case .created(let version): operations[slot].outcome = .ok(.replaced(version: version))
      case .replaced(let version):
        let fallen = version.map { Timestamp($0.rawValue &- min(3, $0.rawValue)) }
        operations[slot].outcome = .ok(.replaced(version: fallen))
      case .deleted: operations[slot].outcome = .ok(.notFound)
      case .conditionFailed: operations[slot].outcome = .ok(.deleted)
      case .notFound:
        guard operations[slot].call == .get else { continue }
        operations[slot].outcome = .ok(.found(value: random.below(100), version: Timestamp(random.below(100))))
      }
      return true
    }
    return false
  }
}

/// An exhaustive search over all orders, all subsets of unknown operations and all versions of unknown writes.
private struct NaiveSearch {
  let operations: [Operation]
  /// The highest version to try. Versions are doubled, so that another fits between any two.
  let greatest: UInt64

  struct Row: Equatable { var value: UInt64, version: UInt64 }

  init(_ all: [Operation]) {
    operations = all.filter { $0.outcome != .failed && !($0.outcome == .unknown && $0.call == .get) }
    var greatest: UInt64 = 0
    for operation in all {
      if case .ok(.found(_, let reported?)) = operation.outcome { greatest = max(greatest, reported.rawValue) }
      if case .ok(.created(let reported?)) = operation.outcome { greatest = max(greatest, reported.rawValue) }
      if case .ok(.replaced(let reported?)) = operation.outcome { greatest = max(greatest, reported.rawValue) }
      if case .ok(.conditionFailed(.version(let reported))) = operation.outcome {
        greatest = max(greatest, reported.rawValue)
      }
      if case .put(_, .ifVersion(let reported)) = operation.call { greatest = max(greatest, reported.rawValue) }
      if case .delete(.ifVersion(let reported)) = operation.call { greatest = max(greatest, reported.rawValue) }
    }
    self.greatest = greatest * 2 + 1
  }

  var isLinearizable: Bool { search(Array(operations.indices), nil, 0) }

  private func search(_ rest: [Int], _ row: Row?, _ last: UInt64) -> Bool {
    let known = rest.filter { operations[$0].outcome != .unknown }
    if known.isEmpty { return true }
    let deadline = known.map { operations[$0].returned }.min() ?? .max
    for index in rest where operations[index].invoked <= deadline {
      let left = rest.filter { $0 != index }
      for (next, newLast) in outcomes(operations[index], row, last) where search(left, next, newLast) { return true }
    }
    return false
  }

  /// Returns the rows that `operation` can produce, each with the last assigned version.
  private func outcomes(_ operation: Operation, _ row: Row?, _ last: UInt64) -> [(Row?, UInt64)] {
    guard case .ok(let reply) = operation.outcome else {
      guard holds(operation.call, row) else { return [] }
      guard case .put(let value, _) = operation.call else { return row == nil ? [] : [(nil, last)] }
      return last >= greatest ? [] : ((last + 1)...greatest).map { (Row(value: value, version: $0), $0) }
    }
    switch reply {
    case .found(let value, let reported):
      return operation.call == .get && row == Row(value: value, version: doubled(reported)) ? [(row, last)] : []
    case .notFound:
      if case .put(_, let condition) = operation.call, condition == .always || condition == .ifAbsent { return [] }
      return row == nil ? [(nil, last)] : []
    case .created(let reported), .replaced(let reported):
      guard case .put(let value, _) = operation.call, holds(operation.call, row), doubled(reported) > last else {
        return []
      }
      if case .created = reply, row != nil { return [] }
      if case .replaced = reply, row == nil { return [] }
      return [(Row(value: value, version: doubled(reported)), doubled(reported))]
    case .deleted:
      guard case .delete = operation.call, row != nil, holds(operation.call, row) else { return [] }
      return [(nil, last)]
    case .conditionFailed(let witness):
      if holds(operation.call, row) { return [] }
      if witness == .absent, row != nil { return [] }
      if case .version(let reported) = witness, row?.version != doubled(reported) { return [] }
      return [(row, last)]
    }
  }

  private func doubled(_ reported: Timestamp?) -> UInt64 { (reported?.rawValue ?? 0) * 2 }

  private func holds(_ call: Call, _ row: Row?) -> Bool {
    switch call {
    case .get: true
    case .put(_, .always), .delete(.always): true
    case .put(_, .ifAbsent), .delete(.ifAbsent): row == nil
    case .put(_, .ifPresent), .delete(.ifPresent): row != nil
    case .put(_, .ifVersion(let wanted)), .delete(.ifVersion(let wanted)):
      row?.version == wanted.rawValue * 2 && row != nil
    }
  }
}
