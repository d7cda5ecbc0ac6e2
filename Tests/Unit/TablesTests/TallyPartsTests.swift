import FSEncoding
import Testing

@testable import FSTables

/// The parts of a tally, compared with sums over a list of rows. Row `n` has 10 bytes and the hash `n`.
@Suite struct TallyPartsTests {
  private let prefix: [UInt8] = [0x20, 0, 0, 0, 101]

  private func key(_ row: Int, padding: Int = 0) -> [UInt8] {
    prefix + [UInt8(row >> 8), UInt8(row & 0xFF)] + [UInt8](repeating: 0, count: padding)
  }

  private func counted(rows: Int, partBytes: UInt64, padding: Int = 0) -> TallyParts {
    var parts = TallyParts()
    parts.partBytes = partBytes
    for row in 0..<rows {
      if parts.isLastFull { parts.beginPart(at: key(row, padding: padding)) }
      parts.addToLast(bytes: 10, hash: UInt64(row))
    }
    parts.finish()
    return parts
  }

  private func totals(of rows: Range<Int>) -> SplitTally.Totals {
    SplitTally.Totals(count: UInt64(rows.count), bytes: UInt64(10 * rows.count), hash: UInt64(rows.reduce(0, +)))
  }

  @Test(arguments: [(33, 0), (1_000, 0), (5_000, 0), (1_000, 200)])
  func partsStayFewAndEvenAndDivideTheTotalsExactly(rows: Int, padding: Int) throws {
    let parts = counted(rows: rows, partBytes: 10, padding: padding)
    #expect(parts.totals.count <= TallyParts.countMax && parts.encodedBytes <= TallyParts.encodedBytesMax)
    #expect(parts.totals.count >= (padding == 0 ? TallyParts.countMax / 2 : 3))
    #expect(Set(parts.totals.dropLast().map(\.bytes)).count == 1)
    for bound in parts.bounds {
      let row = Int(bound[5]) << 8 | Int(bound[6])
      let sides = try #require(parts.divided(at: bound))
      #expect(sides.before.sum == totals(of: 0..<row) && sides.after.sum == totals(of: row..<rows))
    }
  }

  @Test func aSmallLastPartJoinsTheOneBefore() {
    #expect(counted(rows: 24, partBytes: 100).bounds == [key(10)])
    #expect(counted(rows: 25, partBytes: 100).bounds == [key(10), key(20)])
  }

  @Test func aWriteCountsInThePartOfItsKey() {
    var parts = counted(rows: 40, partBytes: 100)
    #expect(parts.middleBound == key(20))
    key(9).withBytes { parts.remove($0, bytes: 10, hash: 9) }
    key(10).withBytes { parts.remove($0, bytes: 10, hash: 10) }
    key(50).withBytes { parts.add($0, bytes: 500, hash: 50) }
    #expect(parts.totals.map(\.bytes) == [90, 90, 100, 600])
    #expect(parts.middleBound == key(30))
  }
}
