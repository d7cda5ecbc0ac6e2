import FSEncoding
import FSPrimitives
import FSRaft
import FSSchema
import FSTables
import Testing

@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// The copy has the keys 10, 20 and 30. Each row is its key's number, repeated that often.
@Suite struct TableCopyTests {
  private let copy: TableCopy

  init() {
    let period = TableLease.Period(shard: ShardID(2), spanEpoch: 1, cachedAt: Timestamp(7))
    copy = TableCopy(for: TableLease(period, floor: Timestamp(90)))
    for number: UInt8 in [10, 20, 30] { _ = copy.append(Self.key(number), Self.state(number)) }
    copy.trim()
  }

  private static func key(_ number: UInt8) -> [UInt8] { StateKey.rowPrefix(TableID(100)) + [number] }

  private static func state(_ number: UInt8) -> RowState {
    RowState(
      version: Timestamp(UInt64(number)), storedBytes: 16 + Int(number),
      row: Array(repeating: number, count: Int(number)),
      isOwn: false, origin: number == 20 ? Timestamp(3) : nil)
  }

  private func scan(from lower: UInt8, to upper: UInt8, isDescending: Bool = false, limit: Int = .max) -> (
    rows: [UInt8], last: [UInt8]?
  ) {
    var rows: [UInt8] = []
    let last = copy.scan(KeyRange(lower: Self.key(lower), upper: Self.key(upper), isDescending: isDescending)) {
      _, row in
      rows.append(row[0])
      return rows.count < limit
    }
    return (rows, last)
  }

  @Test func aGetReturnsWhatTheShardHasReturned() {
    for number: UInt8 in [10, 20, 30] {
      let found = Self.key(number).withUnsafeBytes { copy.state(of: $0) }
      #expect(found == Self.state(number))
    }
    for number: UInt8 in [9, 11, 31] {
      let found = Self.key(number).withUnsafeBytes { copy.state(of: $0) }
      #expect(found.row == nil && found.version == nil)
    }
  }

  @Test func aScanObeysItsBoundsAndItsDirection() {
    #expect(scan(from: 10, to: 30).rows == [10, 20])
    #expect(scan(from: 11, to: 31, isDescending: true).rows == [30, 20])
    #expect(scan(from: 21, to: 30).rows.isEmpty)
    #expect(scan(from: 30, to: 10).rows.isEmpty)
  }

  @Test func aScanThatStopsEarlyNamesItsLastRow() {
    #expect(scan(from: 0, to: 99, limit: 2).last == Self.key(20))
    #expect(scan(from: 0, to: 99, isDescending: true, limit: 1).last == Self.key(30))
    #expect(scan(from: 0, to: 99, limit: 3).last == nil)
  }

  @Test func aRowThatIsTooLargeForADirectReadIsRejected() {
    var large = Self.state(40)
    large.row = Array(repeating: 0, count: DirectReader.rowBytesMax + 1)
    #expect(!copy.append(Self.key(40), large))
    #expect(scan(from: 0, to: 99).rows == [10, 20, 30])
  }

  @Test func theMessagesAndTheDeadlineHaveTheirFormats() {
    let revocation = LeaseRevocation(shard: ShardID(2), table: TableID(100), term: .zero, number: 5)
    var catalog = ByteWriter()
    TransactionMessage.revokeLease(revocation).encode(into: &catalog)
    let messages: [(UInt8, TransactionMessage)] = [
      (150, .revokeTableLease(revocation)), (151, .tableLeaseRevoked(revocation)),
    ]
    for (tag, message) in messages {
      var writer = ByteWriter()
      message.encode(into: &writer)
      let expected: [UInt8] = [tag] + catalog.bytes.dropFirst()
      #expect(writer.bytes == expected)
    }
    let deadline = RowCheck(key: StateKey.rowPrefix(TableID(0)), version: Timestamp(131_079), mode: nil)
    #expect(CommitDeadline.check(after: Timestamp(7)) == deadline)
  }
}
