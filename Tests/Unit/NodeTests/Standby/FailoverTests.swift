import FSAPI
import FSEncoding
import FSPrimitives
import FSSchema
import FSTables
import Testing

@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

@Suite struct AutomaticFailoverTests {
  private let settings = FailoverRecord(
    witness: .init(clusterID: "third", endpoints: ["https://w:1"], authority: "CA", token: "secret"),
    maxDataLoss: .seconds(10))
  private let healthy = WitnessRecord(primary: "east", epoch: 0, isStandbyBehind: false)

  /// The link's record in the cluster `west`.
  private func link(_ phase: LinkRecord.Phase, epoch: UInt64 = 1, term: UInt64 = 0) -> LinkRecord {
    var record = LinkRecord()
    record.phase = phase
    record.epoch = epoch
    record.term = term
    record.peer = .init(clusterID: "east", endpoints: [], nodeAuthority: "", clientAuthority: "")
    record.failover = settings
    record.failover?.stage = .active
    return record
  }

  @Test func onlyAnAbandonedClaimIsUndone() throws {
    let claim = try #require(healthy.claimed(by: "west", with: link(.following, epoch: 5)))
    #expect(claim.names("west", in: 1) && claim.isStandbyBehind)
    #expect(WitnessRecord(json: claim.json) == claim)
    let keeping = [
      link(.following, epoch: 4), link(.following, epoch: 5), link(.promoting, epoch: 6),
      link(.primary, epoch: 7, term: 1),
    ]
    for record in keeping { #expect(claim.withoutAbandonedClaim(of: "west", with: record) == nil) }
    #expect(claim.withoutAbandonedClaim(of: "east", with: link(.primary, epoch: 9)) == nil)
    let restored = claim.withoutAbandonedClaim(of: "west", with: link(.following, epoch: 6))
    #expect(restored == WitnessRecord(primary: "east", epoch: 0, isStandbyBehind: true))
  }

  @Test func aFormerLeaderCannotReplaceALaterClaim() throws {
    let claim = try #require(healthy.claimed(by: "west", with: link(.following, epoch: 5)))
    #expect(claim.claimed(by: "west", with: link(.following, epoch: 3)) == nil)
    #expect(claim.claimed(by: "west", with: link(.following, epoch: 7))?.claim?.previousPrimary == "east")
  }

  @Test func aPrimaryKeepsItsLeaseWhileFailoverIsTurnedOff() throws {
    #expect(try link(.primary).applying(.disable(force: false), in: "west").failover?.stage == .stopping)
    #expect(try link(.primary).applying(.disable(force: true), in: "west").failover == nil)
    #expect(try link(.following).applying(.disable(force: false), in: "west").failover == nil)
  }

  @Test func aCopiedLeaseCountsFromItsRequest() throws {
    func at(_ seconds: UInt64) -> Instant { Instant.zero + .seconds(seconds) }
    let bytes = PrimaryLease(term: 2, expiry: at(104), replicatedAt: at(99)).encoded(at: at(100))
    var copy = try decode(bytes) { (reader) throws(DecodeError) in try PrimaryLease(from: &reader, sentAt: at(10)) }
    copy.merge(PrimaryLease(term: 1, expiry: at(50), replicatedAt: at(10)))
    #expect(copy == PrimaryLease(term: 2, expiry: at(14), replicatedAt: at(9)))
  }

  @Test func theSettingsAreStoredButNotSentToTheOtherCluster() throws {
    var record = link(.following)
    record.failover?.candidacy = .manual
    record.sequenceMargin = 7
    var writer = ByteWriter()
    record.encode(into: &writer)
    let stored = try decode(writer.bytes) { (reader) throws(DecodeError) in try LinkRecord(from: &reader) }
    #expect(stored == record)
    let sent = LinkRequest(clusterID: "west", record: record).encoded
    record.failover = nil
    #expect(sent == LinkRequest(clusterID: "west", record: record).encoded)
  }

  /// Checks the bytes of a record, and that they decode to the record.
  private func check(_ record: LinkRecord, _ golden: String...) throws {
    var writer = ByteWriter()
    record.encode(into: &writer)
    #expect(Hex.encode(writer.bytes) == golden.joined())
    let decoded = try decode(writer.bytes) { (reader) throws(DecodeError) in try LinkRecord(from: &reader) }
    #expect(decoded == record)
  }

  @Test func failoverSettingsHaveTheirGoldenBytes() throws {
    var record = LinkRecord()
    record.epoch = 3
    record.term = 1
    // The phase, five counters and two flags. The format of the peer and the flag for a handover follow.
    let head = "077072696d61727903010000000000"
    try check(record, head, "00", "00")

    record.peer = LinkRecord.Peer(clusterID: "a", endpoints: ["b"], nodeAuthority: "c", clientAuthority: "d")
    let peer = "016101016201630164"
    try check(record, head, "01", "00", peer)
    record.sequenceMargin = 7
    try check(record, head, "02", "00", peer, "07000000", "00")

    record.sequenceMargin = LinkRecord.standardSequenceMargin
    let witness = FailoverRecord.Witness(clusterID: "e", endpoints: ["f"], authority: "g", token: "h")
    record.failover = FailoverRecord(witness: witness, maxDataLoss: .seconds(10))
    // The margin, a flag, the witness and the data loss. The stage and the candidacy follow.
    let failover: String = ["a0860100", "01", "016501016601670168", "00e40b5402000000"].joined()
    try check(record, head, "02", "00", peer, failover, "01", "00")
    record.failover?.stage = .active
    record.failover?.candidacy = .automatic
    try check(record, head, "02", "00", peer, failover, "02", "01")

    record.failover?.stage = .stopping
    record.failover?.candidacy = .manual
    let kept = TimeMark(Timestamp(5), DateTime(microseconds: 6))
    record.handover = LinkRecord.Handover(kept: kept, start: Timestamp(7), isPlanned: true)
    let handover: String = ["0500000000000000", "0600000000000000", "0700000000000000", "01"].joined()
    try check(record, head, "02", "01", peer, failover, "03", "02", handover)
  }

  @Test func aPrimaryLeaseHasItsGoldenBytes() throws {
    let now = Instant(nanoseconds: 100)
    func expect(_ lease: PrimaryLease, _ golden: String...) throws {
      let bytes = lease.encoded(at: now)
      #expect(Hex.encode(bytes) == golden.joined())
      let decoded = try decode(bytes) { (reader) throws(DecodeError) in try PrimaryLease(from: &reader, sentAt: now) }
      #expect(decoded == lease)
    }
    var lease = PrimaryLease(term: 2, expiry: Instant(nanoseconds: 104), replicatedAt: Instant(nanoseconds: 99))
    try expect(lease, "0200000000000000", "0400000000000000", "0100000000000000")
    lease.replicatedAt = nil
    try expect(lease, "0200000000000000", "0400000000000000", "ffffffffffffffff")
  }

  @Test func theMarginDoesNotExhaustASequence() throws {
    let rule = try #require(SequenceRule(first: 1, increment: 1, minimum: 1, maximum: 161, cycles: false))
    #expect(SequenceMargin.advance(nil, by: 3, rule)?.value == 3)
    #expect(SequenceMargin.advance(nil, by: 1000, rule)?.value == 10)
    #expect(SequenceMargin.advance(SequenceCounter(value: 160, isUsed: true), by: 1000, rule)?.value == 160)
  }
}
