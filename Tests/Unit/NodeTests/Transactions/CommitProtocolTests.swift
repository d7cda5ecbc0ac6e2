import FSTables
import Testing

@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

@Suite struct CommitProtocolTests {
  private typealias Change = (inout CommitShape) -> Void

  /// A small transaction that has written to one shard, or to several.
  private func shape(isSpread: Bool, _ change: Change = { _ in }) -> CommitShape {
    var shape = CommitShape(
      leases: .none, rowCount: 2, commandRows: 10, hasWrites: true, hasLocksInSeveralShards: isSpread,
      hasWritesInSeveralShards: isSpread, hasAnchor: false, hasStoredState: false, hasReadRanges: false,
      recordsResult: false, allowsParts: true, isLaneBusy: false)
    change(&shape)
    return shape
  }

  @Test func aTransactionInOneShardTakesOnePhaseUnlessThatIsRefused() {
    let table: [(change: Change, refusal: CommitRefusal?, chosen: CommitProtocol)] = [
      ({ _ in }, nil, .onePhase),
      ({ $0.rowCount = 10 }, nil, .onePhase),
      ({ $0.isLaneBusy = true }, nil, .onePhase),
      ({ $0.hasLocksInSeveralShards = true }, nil, .onePhase),
      ({ $0.leases = .cachedTables }, nil, .onePhaseWithDeadline),
      ({ $0.leases = .advisoryLocks }, nil, .onePhaseWithDeadline),
      ({ $0.leases = .ended }, .leaseEnded, .lockReferencesAndTwoPhase(bySchemaKeys: true)),
      ({ $0.rowCount = 11 }, .tooManyRows, .twoPhase),
      ({ $0.hasAnchor = true }, .hasAnchor, .twoPhase),
      ({ $0.hasWrites = false }, .hasNoWrites, .twoPhase),
      ({ $0.hasReadRanges = true }, .hasUnlockedReads, .twoPhase),
    ]
    for (number, row) in table.enumerated() {
      let shape = self.shape(isSpread: false, row.change)
      #expect(shape.refusalOfOnePhase == row.refusal, "row \(number)")
      #expect(CommitProtocol(for: shape) == row.chosen, "row \(number)")
    }
  }

  @Test func aTransactionInSeveralShardsSendsPartsUnlessThatIsRefused() {
    let table: [(change: Change, refusal: CommitRefusal?, chosen: CommitProtocol)] = [
      ({ _ in }, nil, .parallel),
      ({ $0.rowCount = 40 }, nil, .parallel),
      ({ $0.hasAnchor = true }, nil, .parallel),
      ({ $0.isLaneBusy = true }, nil, .lastAgent),
      ({ ($0.isLaneBusy, $0.hasAnchor) = (true, true) }, nil, .parallel),
      ({ $0.leases = .cachedTables }, nil, .lockReferencesAndChooseAgain),
      ({ $0.leases = .advisoryLocks }, nil, .lockReferencesAndTwoPhase(bySchemaKeys: false)),
      ({ $0.hasLocksInSeveralShards = false }, .oneShard, .twoPhase),
      ({ $0.rowCount = 41 }, .tooManyRows, .twoPhase),
      ({ $0.allowsParts = false }, .partsAreDisabled, .twoPhase),
      ({ $0.recordsResult = true }, .recordsResult, .twoPhase),
      ({ $0.hasStoredState = true }, .hasStoredState, .twoPhase),
      ({ $0.hasReadRanges = true }, .hasUnlockedReads, .twoPhase),
    ]
    for (number, row) in table.enumerated() {
      let shape = self.shape(isSpread: true, row.change)
      #expect(shape.refusalOfParts == row.refusal, "row \(number)")
      #expect(CommitProtocol(for: shape) == row.chosen, "row \(number)")
    }
  }

  @Test func aRefusedProtocolIsFollowedByAMoreGeneralOne() {
    let moved = CommitRefusal.declinedByShard(.keysMoved)
    let spread = shape(isSpread: true)
    let busy = shape(isSpread: true) { $0.isLaneBusy = true }
    let cached = shape(isSpread: false) { $0.leases = .cachedTables }
    let advisory = shape(isSpread: false) { $0.leases = .advisoryLocks }
    let ended = shape(isSpread: false) { $0.leases = .ended }
    let table: [(refused: CommitProtocol, refusal: CommitRefusal, shape: CommitShape, next: CommitProtocol)] = [
      (.onePhase, moved, shape(isSpread: false), .twoPhase),
      (.onePhase, .severalShards, spread, .parallel),
      (.onePhase, .severalShards, busy, .lastAgent),
      (.onePhaseWithDeadline, .declinedByShard(.deadlinePassed), cached, .lockReferencesAndChooseAgain),
      (.onePhaseWithDeadline, .declinedByShard(.deadlinePassed), ended, .lockReferencesAndTwoPhase(bySchemaKeys: true)),
      (.onePhaseWithDeadline, .advisoryLocksElsewhere, advisory, .lockReferencesAndTwoPhase(bySchemaKeys: false)),
      (.lastAgent, .noLastAgent, busy, .parallel),
      (.lastAgent, .changesSchema, busy, .twoPhase),
      (.lastAgent, moved, busy, .twoPhase),
      (.parallel, moved, spread, .twoPhase),
    ]
    for (number, row) in table.enumerated() {
      #expect(row.refused.next(after: row.refusal, for: row.shape) == row.next, "row \(number)")
      // A shard on another node does not report its reason.
      guard case .declinedByShard = row.refusal else { continue }
      #expect(row.refused.next(after: .declinedByShard(.unreported), for: row.shape) == row.next, "row \(number)")
    }
  }
}
