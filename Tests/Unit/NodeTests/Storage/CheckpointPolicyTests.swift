import FSPrimitives
import FSRaft
import FSStore
import Testing

@testable import FSLane

/// The amounts of log and of dirty pages at which a checkpoint is needed.
@Suite struct CheckpointPolicyTests {
  /// A lane with 1 GiB of log, after its first checkpoint. It has 2,400 frames, so its limits are 900 and 1,600 dirty pages.
  private struct Subject {
    var policy: CheckpointPolicy
    var cache = CacheUsage(
      dirtyPages: 0, rewrittenPages: 0, freedPages: 0, dirtyPagesMax: 900, usableFrames: 2_400, framesTaken: 0,
      sharesFrames: false)
    var seat: VoterSeat?

    init(logLimit: UInt64 = 1 << 30, frames: Int = 2_400) {
      var limits = NodeLimits()
      limits.setLogLimit(logLimit)
      policy = CheckpointPolicy(limits)
      policy.checkpointBegan()
      cache.usableFrames = frames
      cache.dirtyPagesMax = frames * 3 / 8
    }

    mutating func need(new: Int = 0, rewritten: Int = 0, removed: Int = 0, logMebibytes: UInt64 = 1)
      -> CheckpointPolicy.Need
    {
      cache.freedPages = rewritten + removed
      cache.dirtyPages = new + rewritten
      cache.rewrittenPages = rewritten
      let seat = seat
      return policy.need(logBytes: logMebibytes << 20, cache) { seat }
    }
  }

  @Test func onlyRewrittenPagesExceedTheUsualLimit() {
    var lane = Subject()
    let needs = [
      lane.need(new: 900), lane.need(new: 901), lane.need(new: 900, rewritten: 500),
      lane.need(new: 901, rewritten: 500), lane.need(rewritten: 1_600), lane.need(new: 1, rewritten: 1_600),
    ]
    #expect(needs == [.notDue, .urgent, .notDue, .urgent, .notDue, .urgent])
  }

  @Test func movedPagesCountTwiceUnlessAsManyAreRewritten() {
    var lane = Subject()
    let needs = [
      lane.need(new: 450, removed: 450), lane.need(new: 451, removed: 451), lane.need(new: 10, removed: 100_000),
      lane.need(new: 900, rewritten: 500, removed: 500),
    ]
    #expect(needs == [.notDue, .urgent, .notDue, .notDue])
  }

  @Test func readsThatMissTheCacheEndTheHigherLimitForOneInterval() {
    var lane = Subject()
    lane.cache.framesTaken = 1_000_000
    var needs = [lane.need(rewritten: 1_000)]
    lane.cache.framesTaken += 2_400
    needs.append(lane.need(rewritten: 1_000))
    lane.cache.framesTaken += 1
    needs.append(lane.need(rewritten: 1_000))
    lane.policy.checkpointBegan()
    needs.append(lane.need(rewritten: 1_000))
    #expect(needs == [.notDue, .notDue, .urgent, .notDue])
  }

  @Test func aCacheWithBorrowedFramesKeepsTheUsualLimit() {
    var lane = Subject()
    lane.cache.sharesFrames = true
    let needs = [lane.need(rewritten: 900), lane.need(rewritten: 901)]
    #expect(needs == [.notDue, .urgent])
  }

  /// The log is due at twice the size of the rewritten pages, but between 64 MiB and a sixth of its limit.
  @Test(arguments: [(0, 1_024, 64), (3_200, 1_024, 100), (60_000, 1_536, 256), (60_000, 256, 64), (60_000, 32, 8)])
  func theIntervalGrowsWithTheRewrittenPages(rewritten: Int, limitMebibytes: Int, dueMebibytes: Int) {
    var lane = Subject(logLimit: UInt64(limitMebibytes) << 20, frames: 1_000_000)
    let due = UInt64(dueMebibytes)
    let usual = min(64, UInt64(limitMebibytes) / 4)
    let needs = [due - 1, due, due + usual - 1, due + usual].map { lane.need(rewritten: rewritten, logMebibytes: $0) }
    #expect(needs == [.notDue, .due, .due, .urgent])
  }

  @Test func neitherLimitIsRaisedBeyondWhatRecoveryMayRead() {
    let most = CheckpointPolicy.recoveryPagesMax
    var medium = Subject(frames: 120_000)
    var large = Subject(frames: 1_000_000)
    let needs = [
      medium.need(rewritten: most), medium.need(rewritten: most + 1), large.need(rewritten: most, logMebibytes: 64),
      large.need(rewritten: most + 1, logMebibytes: 64), large.need(rewritten: most + 1, logMebibytes: 63),
    ]
    #expect(needs == [.notDue, .urgent, .notDue, .due, .notDue])
  }

  @Test func aVoterHasTheLastEighthOfItsPagesToWaitForItsTurn() {
    var lane = Subject()
    let voters = (1...UInt32(3)).map { Member(node: NodeID($0), incarnation: Incarnation(1)) }
    lane.seat = VoterSeat(voters[0], voters)
    let needs = [1_400, 1_401, 1_600, 1_601].map { lane.need(rewritten: $0) }
    #expect(needs == [.notDue, .due, .due, .urgent])
  }
}
