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

@Suite struct LinkTests {
  private func record(_ phase: LinkRecord.Phase, epoch: UInt64, term: UInt64 = 0) -> LinkRecord {
    var record = LinkRecord()
    (record.phase, record.epoch, record.term) = (phase, epoch, term)
    return record
  }

  private let mark = TimeMark(Timestamp(5), DateTime(microseconds: 6))

  @Test func onlyALaterRecordOfTheStandbyLiftsAFence() {
    let fenced = record(.primary, epoch: 1).following(record(.switching, epoch: 4))
    #expect(fenced.phase == .fenced)
    #expect(fenced.following(record(.following, epoch: 3)).phase == .fenced)
    #expect(fenced.following(record(.promoting, epoch: 5)).phase == .fenced)
    let lifted = fenced.following(record(.following, epoch: 5))
    #expect(lifted.phase == .primary)
    #expect(lifted.following(record(.switching, epoch: 4)) == lifted)
  }

  @Test(arguments: [(LinkRecord.Phase.fenced, true), (.fenced, false), (.primary, false)])
  func aFormerPrimaryFollowsAtOnceOnlyAfterASwitchover(phase: LinkRecord.Phase, isPlanned: Bool) {
    var other = record(.primary, epoch: 5, term: 1)
    other.handover = LinkRecord.Handover(kept: mark, start: Timestamp(7), isPlanned: isPlanned)
    #expect(record(phase, epoch: 2).following(other).phase == (isPlanned ? .following : .deposed))
  }

  @Test func aReclaimEndsASwitchover() {
    let standby = record(.switching, epoch: 4).following(record(.primary, epoch: 3, term: 2))
    #expect(standby.phase == .following && standby.term == 2)
  }

  @Test func linkedClustersRecognizeEachOthersTimestamps() throws {
    let primary = record(.primary, epoch: 1)
    for (own, other) in [(primary, true), (record(.copying, epoch: 1).following(primary), false)] {
      var oracles = (own: TimestampOracle(), other: TimestampOracle())
      let local = oracles.own.take(1, at: LogIndex(9), in: Term(1), upperHalf: own.usesUpperTimestamps)
      let remote = oracles.other.take(1, at: LogIndex(9), in: Term(1), upperHalf: other)
      let issued = try #require(local)
      #expect(own.isForeign(try #require(remote)))
      #expect(!own.isForeign(issued) && !own.isForeign(Timestamp(issued.rawValue - 1)))
    }
  }

  @Test func theLinkHasItsGoldenBytes() throws {
    var sender = record(.following, epoch: 3, term: 1)
    sender.handover = LinkRecord.Handover(kept: mark, start: Timestamp(7), isPlanned: true)
    var request = LinkRequest(clusterID: "c", record: sender, pull: .after(Timestamp(8)))
    request.versions.supported = VersionRange(ClusterVersion.first...ClusterVersion.first)
    #expect(
      Hex.encode(request.encoded)
        == [
          "02", "0163", "010001000100", "09666f6c6c6f77696e67", "0301000000", "00000001", "0500000000000000",
          "0600000000000000",
          "0700000000000000", "01", "0000000000000000", "0000000000000000", "02", "0800000000000000",
        ].joined())
    #expect(try decode(request.encoded) { (reader) throws(DecodeError) in try LinkRequest(from: &reader) } == request)

    var response = LinkResponse(record: record(.primary, epoch: 2), endpoints: ["e"])
    response.events = [
      .row(lineage: Timestamp(2), key: [0xAA], ReplicatedRow(.put([0xBB], etag: Timestamp(4)))),
      .dropped(lineage: Timestamp(3)),
    ]
    response.checkpoint = mark
    #expect(
      Hex.encode(response.encoded)
        == [
          "077072696d617279", "0200000000", "00000000", "010165", "0100", "02", "03", "0200000000000000", "01aa", "0c",
          "01",
          "0400000000000000", "01bb", "00", "02", "0300000000000000", "0000000000000000", "010000", "0500000000000000",
          "0600000000000000",
        ].joined())
    #expect(
      try decode(response.encoded) { (reader) throws(DecodeError) in try LinkResponse(from: &reader) } == response)
  }
}
