import FSEncoding
import FSPrimitives
import FSSchema
import FSTables
import Testing

@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

@Suite struct AdvisoryQueueTests {
  private func entry(_ number: UInt64, isExclusive: Bool) -> AdvisoryQueue.Entry {
    let ticket = TransactionID(begin: Timestamp(number), coordinator: NodeID(1), user: "ada")
    return AdvisoryQueue.Entry(ticket: ticket, lease: Timestamp(7), isExclusive: isExclusive)
  }

  @Test func anUpgradeWaitsForOtherHoldersButNotForWaiters() {
    let entries = [false, false, true, false].enumerated().map { entry(UInt64($0.offset), isExclusive: $0.element) }
    var queue = AdvisoryQueue(row: nil, table: TableID(100), clusterID: "a")
    for entry in entries + entries { queue.add(entry, held: nil) }
    let blockers: [[UInt64]?] = queue.entries.map { queue.blockers(of: $0, held: nil)?.map(\.begin.rawValue) }
    let expected: [[UInt64]?] = [[], [], [0, 1], [2]]
    #expect(blockers == expected)
    let upgrade = entry(4, isExclusive: true)
    queue.add(upgrade, held: entries[0].ticket)
    #expect(queue.blockers(of: upgrade, held: entries[0].ticket) == [entries[1].ticket])
    #expect(queue.blockers(of: entries[1], held: nil) == [])
  }

  @Test func aCopyInAnotherClusterOrTableIsEmpty() throws {
    var queue = AdvisoryQueue(row: nil, table: TableID(100), clusterID: "a")
    queue.add(entry(1, isExclusive: true), held: nil)
    let row = try #require(queue.row)
    let value = Array(KeyValueTable.value(in: row))
    #expect(Array(value[8..<20]) == [0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 1])
    #expect(Array(value[24...]) == [7, 0, 0, 0, 0, 0, 0, 0, 1])
    #expect(AdvisoryQueue(row: row, table: TableID(100), clusterID: "a") == queue)
    #expect(AdvisoryQueue(row: row, table: TableID(100), clusterID: "b").row == nil)
    #expect(AdvisoryQueue(row: row, table: TableID(101), clusterID: "a").row == nil)
  }

  @Test func aReportWithASnapshotHasItsGoldenBytes() {
    var writer = ByteWriter()
    TransactionMessage.report(TransactionReport(oldestSnapshot: Timestamp(5))).encode(into: &writer)
    #expect(writer.bytes == [92, 5, 0, 0, 0, 0, 0, 0, 0, 0, 0])
  }
}
