import FSPrimitives
import FSRaft
import FSSchema
import Testing

@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

@Suite struct RevocableLeaseTests {
  private func time(_ milliseconds: UInt64) -> Instant { Instant.zero + .milliseconds(milliseconds) }

  @Test func aHolderCountsFromItsRequest() {
    var holder = RevocableLease.Holder()
    let request = holder.beginRequest(at: time(1_000))
    #expect(!holder.isDue(at: time(9_000)) && !holder.isValid(at: time(1_000)))
    let isAccepted = holder.accept(request)
    #expect(isAccepted && holder.isValid(at: time(1_499)) && !holder.isValid(at: time(1_500)))
    #expect(!holder.isDue(at: time(1_249)) && holder.isDue(at: time(1_250)))
  }

  @Test func aRevocationVoidsTheGrantThatItHasOvertaken() {
    var holder = RevocableLease.Holder()
    let request = holder.beginRequest(at: time(1_000))
    holder.revoke(pausingUntil: time(1_020))
    #expect(holder.isRequesting)
    let isAccepted = holder.accept(request)
    #expect(!isAccepted && !holder.isValid(at: time(1_001)))
  }

  @Test func aLateConfirmationDoesNotEndANewerLease() {
    var grantor = RevocableLease.Grantor()
    func revocation(term: Term) -> LeaseRevocation {
      grantor.revocations(on: TableID(100), in: ShardID(2), term: term)[0].1
    }
    grantor.grant(to: NodeID(1), number: 1, at: time(1_000))
    let late = revocation(term: Term(3))
    grantor.grant(to: NodeID(1), number: 2, at: time(1_100))
    let ofEarlierTerm = revocation(term: Term(2))
    let current = revocation(term: Term(3))
    grantor.revoked(late, term: Term(3))
    grantor.revoked(ofEarlierTerm, term: Term(3))
    #expect(grantor.hasGrants)
    grantor.revoked(current, term: Term(3))
    #expect(!grantor.hasGrants)
  }

  @Test func aLeaderWaitsOutASilentHolder() {
    var grantor = RevocableLease.Grantor()
    grantor.grant(to: NodeID(1), number: 1, at: time(1_000))
    grantor.removeExpired(at: time(1_624))
    #expect(grantor.hasGrants)
    grantor.removeExpired(at: time(1_625))
    #expect(!grantor.hasGrants)
  }
}
