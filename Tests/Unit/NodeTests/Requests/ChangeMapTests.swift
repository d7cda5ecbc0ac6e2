import FSEncoding
import FSPrimitives
import FSRaft
import Testing

@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// One shard with three voters. The first leads it in term 5, and has had no change since timestamp 100.
@Suite struct ChangeMapTests {
  private let shard = ShardID(7)
  private let nodes = [NodeID(1), NodeID(2), NodeID(3)]

  private func report(term: UInt64 = 5, rests: Bool = false, at count: UInt64 = 0) -> ChangeReport {
    let voters = nodes.map { Member(node: $0, incarnation: Incarnation(1)) }
    let rest = ChangeReport.Rest(since: Timestamp(100), spanEpoch: 1, voters: voters)
    return ChangeReport(
      incarnation: Incarnation(1), start: .init(edition: 1, count: count),
      entries: [.init(shard: shard, term: Term(term), rest: rests ? rest : nil)])
  }

  private func restingMap() -> ChangeMap {
    var map = ChangeMap()
    map.setShards([(shard, 1)])
    for node in nodes { _ = map.add(report(rests: node == nodes[0]), of: node) }
    map.evaluate(current: nodes)
    return map
  }

  private func isSkipped(_ map: ChangeMap, current: [Int] = [0, 1, 2], after: UInt64 = 100) -> Bool {
    var map = map
    map.evaluate(current: current.map { nodes[$0] })
    let mayHaveChanged = map.mayHaveChanged(shard, after: Timestamp(after))
    #expect(map.shards(changedAfter: Timestamp(after)) == (mayHaveChanged ? [shard] : []))
    return !mayHaveChanged
  }

  @Test func aShardIsSkippedFromItsLastCommandUntilItsLeaderHasWork() {
    var map = restingMap()
    #expect(isSkipped(map) && !isSkipped(map, after: 99))
    _ = map.add(report(at: 1), of: nodes[0])
    #expect(!isSkipped(map))
  }

  @Test func theLeaderAndAMajorityMustHaveCurrentReports() {
    #expect(isSkipped(restingMap(), current: [0, 2]))
    #expect(!isSkipped(restingMap(), current: [0]))
    #expect(!isSkipped(restingMap(), current: [1, 2]))
  }

  @Test func aDeposedLeaderIsNotBelieved() {
    var map = restingMap()
    _ = map.add(report(term: 6, at: 1), of: nodes[1])
    #expect(isSkipped(map))
    _ = map.add(report(term: 6, at: 1), of: nodes[2])
    #expect(!isSkipped(map))
  }

  @Test func anotherIncarnationOfAVoterDoesNotCount() {
    var map = restingMap()
    var replaced = report()
    replaced.incarnation = Incarnation(2)
    _ = map.add(replaced, of: nodes[1])
    #expect(!isSkipped(map, current: [0, 1]))
  }

  @Test func aShardWhoseSpanDiffersFromTheCatalogIsPolled() {
    var map = restingMap()
    map.setShards([(shard, 2)])
    #expect(!isSkipped(map))
  }

  @Test func aGapDiscardsTheLanesEarlierReports() {
    var map = restingMap()
    let isAccepted = map.add(report(rests: true, at: 2), of: nodes[0])
    #expect(!isAccepted && !isSkipped(map) && map.position(of: nodes[0]) == ChangeReport.Position())
  }

  @Test func theMessagesHaveTheirGoldenBytes() throws {
    let position = "0100000000000000" + "02000000"
    let voters = ["01", "02", "03"].map { $0 + "000000" + "0100000000000000" }.joined()
    let entry = ["070501", "6400000000000000", "0103", voters].joined()
    let cases: [(ChangeReportMessage, [String])] = [
      (.request(id: 9, from: .init(edition: 1, count: 2)), ["4a15000000", "01", "0900000000000000", position]),
      (
        .report(id: 9, report(rests: true, at: 2)),
        ["4a50000000", "02", "0900000000000000", position, "0100000000000000", "0101", entry]
      ),
    ]
    for (message, golden) in cases {
      var writer = ByteWriter()
      PeerMessage.changeReport(message).encode(into: &writer)
      let bytes = writer.bytes
      #expect(Hex.encode(bytes) == golden.joined())
      #expect(try PeerMessage.decodeAll(bytes) == [.changeReport(message)])
    }
  }
}
