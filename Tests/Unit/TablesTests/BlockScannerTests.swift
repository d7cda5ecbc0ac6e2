import FSPrimitives
import Testing

@testable import FSSchema
@testable import FSTables

/// Scans that read a leaf at a time, compared with a model of the rows at each snapshot.
@Suite struct BlockScannerTests {
  private let shard: TransactionShard
  /// The keys that had a row at each of some timestamps, in ascending order.
  private var snapshots: [(timestamp: Timestamp, keys: [[UInt8]])] = []

  /// The rows fill several leaves, and the tombstones outnumber those that one search skips.
  private static let rowCount = 500

  private static func name(_ number: Int) -> String { "row-\(1_000 + number)-" + String(repeating: "x", count: 40) }

  init() throws {
    let shard = try TransactionShard()
    self.shard = shard
    var random = SeededRandom(seed: 1)
    var versions = [Timestamp?](repeating: nil, count: Self.rowCount)
    for round in 0..<4 {
      var late: [(number: Int, write: RowWrite)] = []
      for number in versions.indices where round == 0 || random.chance(1, outOf: UInt64(round)) {
        let name = Self.name(number)
        if versions[number] != nil, random.chance(1, outOf: 2) {
          try shard.delete(name)
          versions[number] = nil
        } else if late.count < 100, random.chance(1, outOf: 2) {
          late.append((number, try shard.write(name, over: versions[number])))
        } else {
          versions[number] = try shard.put(name)
        }
      }
      let id = shard.begin()
      let committed = try shard.prepare(id, late.map { $0.write }, anchor: TransactionShard.elsewhere)
      try shard.send(id, .resolve(late[0].write.key, committedAt: committed))
      for (number, _) in late { versions[number] = committed }
      snapshots.append((shard.now, versions.indices.filter { versions[$0] != nil }.map { shard.key(Self.name($0)) }))
    }
  }

  /// Some bounds are a key, and some follow one immediately, as the rest of an ascending scan does.
  private func randomRange(_ random: inout SeededRandom) -> KeyRange {
    let first = Int(random.below(UInt64(Self.rowCount / 2)))
    let last = first + 1 + Int(random.below(UInt64(Self.rowCount)))
    let suffix: [UInt8] = random.chance(1, outOf: 2) ? [0] : []
    return KeyRange(
      lower: shard.key(Self.name(first)) + suffix, upper: shard.key(Self.name(last)),
      isDescending: random.chance(1, outOf: 2))
  }

  @Test func pagesHaveTheRowsOfTheirSnapshot() throws {
    var random = SeededRandom(seed: 2)
    for (timestamp, keys) in snapshots {
      for limit in [7, 60, 1_000, 1_000] {
        let range = randomRange(&random)
        var found: [[UInt8]] = []
        var rest: KeyRange? = range
        while let next = rest {
          guard
            case .page(let rows, let covered) = try shard.send(shard.begin(), .scan(next, limit: limit, at: timestamp))
          else { throw Rejection(.internal, "the scan was not served") }
          #expect(rows.count <= limit)
          found += rows.map { $0.key }
          rest = next.rest(after: covered)
        }
        let expected = keys.filter(range.contains)
        #expect(found == (range.isDescending ? expected.reversed() : expected))
      }
    }
  }

  @Test func rangesThatShareARequestHaveTheRowsOfSeparateScans() throws {
    for (timestamp, keys) in snapshots {
      for (limit, isDescending) in [(1, false), (7, true), (60, false), (1_000, true)] {
        var ranges = stride(from: 0, to: Self.rowCount, by: 9).map {
          KeyRange(lower: shard.key(Self.name($0)), upper: shard.key(Self.name($0 + 4)), isDescending: isDescending)
        }
        let expected = keys.filter { key in ranges.contains { $0.contains(key) } }
        if isDescending { ranges.reverse() }
        var found: [[UInt8]] = []
        var requests = 0
        while !ranges.isEmpty {
          let response = try shard.send(shard.begin(), .scanRanges(ranges, limit: limit, at: timestamp))
          guard case .pages(let pages, let covered) = response else {
            throw Rejection(.internal, "the ranges were not read")
          }
          let rows = Array(pages.joined())
          #expect(rows.count <= limit)
          found += rows.map { $0.key }
          let rest = ranges[pages.count - 1].rest(after: covered)
          ranges.removeFirst(pages.count)
          if let rest { ranges.insert(rest, at: 0) }
          requests += 1
        }
        #expect(found == (isDescending ? expected.reversed() : expected))
        #expect(limit < 1_000 || requests == 1)
      }
    }
  }

  @Test func aProgramSeesEachRowOnceWhereverItsResultsEnd() throws {
    var program = ScanProgram(.typedRows, columns: [.init(id: 1, missing: .init(.bytes, cell: nil))])
    program.constants = [.init(.bytes, cell: Array("row-___7-%".utf8))]
    program.instructions = [.init(.like, 0, 1), .init(.require, 2, 2)]
    var random = SeededRandom(seed: 3)
    for (timestamp, keys) in snapshots {
      for limit in [1, 5, 1_000] {
        let range = randomRange(&random)
        var count = 0
        var rest: KeyRange? = range
        while let next = rest {
          let response = try shard.send(shard.begin(), .evaluate(next, program, limit: limit, at: timestamp))
          guard case .evaluated(let result, let covered) = response else {
            throw Rejection(.internal, "the program was not run")
          }
          #expect(result.rowCount <= limit && !result.hasInvalidRow)
          count += result.rowCount
          rest = next.rest(after: covered)
        }
        let digit = StateKey.rowPrefixBytes + "row-100".utf8.count
        #expect(count == keys.count { range.contains($0) && $0[digit] == UInt8(ascii: "7") })
      }
    }
  }
}

/// Finding the cells of rows whose bytes are not trusted.
@Suite struct CellLocatorTests {
  /// Returns the cells of columns 2 and 200, or nil if the row is invalid. Older rows have 9 in column 200.
  private func cells(in value: [UInt8]) throws -> [[UInt8]?]? {
    let columns = [
      ScanProgram.Column(id: 2, missing: .init(.integer, cell: nil)),
      .init(id: 200, missing: .init(.integer, cell: [9])),
    ]
    let table = Table(KeyValueTable.description(name: "t", group: "g"))
    let locator = try #require(CellLocator(.rows, columns: columns, in: table))
    let block = RowBlock(keepsKeys: false)
    // The next row must not be mistaken for the rest of the first.
    for row in [value, [1, 2, 2, 1, 5]] { KeyValueTable.row(row).withBytes { block.append(key: $0, row: $0) } }
    defer { withExtendedLifetime((block, locator)) {} }
    guard locator.locate(0..<2, in: block) else { return nil }
    return (0..<2).map { column -> [UInt8]? in
      guard case .value(let cell) = locator[column][0] else { return nil }
      return Array(cell)
    }
  }

  @Test func aColumnWithoutAFieldIsNullUnlessTheRowIsOlder() throws {
    #expect(try cells(in: [1, 3, 1, 1, 7, 3, 1, 8]) == [nil, [9]])
    #expect(try cells(in: [1, 0xC8, 1, 2, 1, 8]) == [[8], nil])
  }

  @Test func idsAndLengthsCanHaveSeveralBytes() throws {
    let long = [UInt8](repeating: 4, count: 130)
    let value: [UInt8] = [1, 0xC8, 1, 2, 0x82, 1] + long + [0xC8, 1, 1, 6]
    #expect(try cells(in: value) == [long, [6]])
  }

  @Test(
    arguments: [[], [1], [3, 2], [1, 2, 2], [1, 2, 2, 2, 5], [1, 2, 1, 0x80], [1, 0x80], [2, 1, 0, 1, 2]] as [[UInt8]])
  func aTruncatedOrUnknownRowIsInvalid(value: [UInt8]) throws { #expect(try cells(in: value) == nil) }
}
