import FSCSIMD
import FSEncoding
import FSPrimitives
import FSSchema
import FSVectors
import Testing

@testable import FSTables

/// The codes of approximate indexes, and the bounds that sessions and shards derive from them.
@Suite struct CodeBoundTests {
  private func cell(_ elements: [Float]) -> [UInt8] {
    [EmbeddingKind.single.rawValue] + elements.withUnsafeBytes { [UInt8]($0) }
  }

  private func randomCells(_ count: Int, dimensions: Int) -> [[UInt8]] {
    var random = SeededRandom(seed: UInt64(dimensions))
    return (0..<count).map { _ in cell((0..<dimensions).map { _ in Float(random.below(2_001)) / 1_000 - 0.8 }) }
  }

  private func code(_ cell: [UInt8], _ format: CodeFormat) throws -> [UInt8] {
    try #require(cell.withUnsafeBytes { bytes in EmbeddingView(bytes).flatMap { format.code(of: $0) } })
  }

  private func query(_ cell: [UInt8], _ format: CodeFormat, confidence: Float) throws -> CodeQuery {
    try #require(
      cell.withUnsafeBytes { bytes in EmbeddingView(bytes).flatMap { CodeQuery($0, format, confidence: confidence) } })
  }

  private func block(of entries: [[UInt8]]) -> RowBlock {
    let block = RowBlock(keepsKeys: false)
    for entry in entries { entry.withBytes { block.append(key: $0, row: $0) } }
    return block
  }

  private func bounds(of entries: [[UInt8]], _ query: CodeQuery) -> [Float] {
    var bounds: [Float] = []
    let block = block(of: entries)
    withExtendedLifetime(block) { query.computeBounds(of: block.rows.codes(for: query), into: &bounds) }
    return bounds
  }

  /// With 1.5 standard deviations, 7 % of the bounds are too high. With none, half are.
  @Test(arguments: [Metric.euclidean, .negativeInnerProduct, .cosine, .taxicab], [5, 100, 384])
  func boundsHoldAsOftenAsTheirConfidenceSays(metric: Metric, dimensions: Int) throws {
    let format = try #require(CodeFormat(metric, of: .single, dimensions: dimensions))
    let cells = randomCells(301, dimensions: dimensions)
    let codes = try cells.map { try code($0, format) }
    let kernel = try #require(DistanceKernel(metric, from: cells[0]))
    let distances: [Double] = cells.compactMap { cell in cell.withUnsafeBytes { kernel.distance(to: $0) } }
    func violations(confidence: Float) throws -> Int {
      zip(bounds(of: codes, try query(cells[0], format, confidence: confidence)), distances).count { Double($0) > $1 }
    }
    let counts = try [0, 1.5, 5].map { try violations(confidence: $0) }
    guard metric != .taxicab else { return #expect(counts == [0, 0, 0]) }
    #expect(counts[0] > 75 && counts[1] < 45 && counts[2] == 0, "\(counts)")
  }

  /// A shard may drop a row only if it computes the same distance as a session on another processor.
  @Test(arguments: [false, true]) func sumsDoNotDependOnTheProcessor(areHalf: Bool) {
    var random = SeededRandom(seed: 1)
    let groupCount = 7
    let ahead = fs_lookahead(start: UnsafeRawPointer(#dsohandle), step: 64)
    func elements() -> [UInt8] {
      let values: [Float] = (0..<16 * groupCount).map { _ in Float(random.below(2_000_001)) / 7_001 - 140 }
      return areHalf
        ? values.map(HalfFloat.bits).withUnsafeBytes { [UInt8]($0) } : values.withUnsafeBytes { [UInt8]($0) }
    }
    for term in [fs_term.product, .productAndSquare, .squaredDifference, .absoluteDifference] {
      let (a, b) = (elements(), elements())
      let chosen = fs_sum_groups(term, areHalf, a, b, groupCount, ahead)
      let portable = fs_sum_groups_portably(term, areHalf, a, b, groupCount, ahead)
      #expect(chosen.terms != 0 && chosen.terms == portable.terms && chosen.squares == portable.squares)
    }
  }

  @Test(arguments: [Metric.euclidean, .negativeInnerProduct, .cosine, .taxicab], [5, 16, 100])
  func severalDistancesEqualSingleOnes(metric: Metric, dimensions: Int) throws {
    let valid = randomCells(4, dimensions: dimensions)
    let otherKind: [UInt8] = [EmbeddingKind.half.rawValue] + valid[0].dropFirst()
    let block = block(
      of: valid + [[], otherKind, valid[1] + [0, 0, 0, 0], cell([Float](repeating: 0, count: dimensions))])
    let kernel = try #require(DistanceKernel(metric, from: valid[0]))
    let cells: [UnsafeRawBufferPointer] = (0..<block.count).map { block.row(at: $0) }
    var distances = [Double?](repeating: -1, count: cells.count)
    cells.withUnsafeBufferPointer { cells in
      distances.withUnsafeMutableBufferPointer { kernel.computeDistances(to: cells, prefetching: cells[0], into: $0) }
    }
    #expect(distances.map { $0?.bitPattern } == cells.map { kernel.distance(to: $0)?.bitPattern })
    #expect(distances.count { $0 == nil } == 3)
    withExtendedLifetime(block) {}
  }

  @Test func codesDoNotChange() throws {
    let format = try #require(CodeFormat(.cosine, of: .single, dimensions: 3))
    #expect(Hex.encode(try code(cell([1, 2, -2]), format)) == "ed1c3fb6e63179e5ca55d3af2e8a4558000040405469e03d01")
  }

  @Test func entriesWithoutAValidCodeComeFirstOrLast() throws {
    let format = try #require(CodeFormat(.cosine, of: .single, dimensions: 2))
    let entries =
      try [[0, 0], [1e30, 1], [1, 1]].map { try code(cell($0), format) } + [CodeFormat.nullCode, [], [7, 1]]
    let found = bounds(of: entries, try query(cell([1, 1]), format, confidence: 1.5))
    #expect(found.map { $0.isFinite ? 0 : $0 } == [.infinity, -.infinity, 0, .infinity, -.infinity, -.infinity])
    for bytes in [[], [2], [2, 1, 1], [99, 1]] as [[UInt8]] {
      #expect(bounds(of: [entries[2]], CodeQuery(bytes: bytes)) == [-.infinity])
    }
  }

  @Test func aShardReturnsTheEntriesWithinARangeOfBounds() throws {
    let format = try #require(CodeFormat(.euclidean, of: .single, dimensions: 20))
    let cells = randomCells(50, dimensions: 20)
    let entries = try cells.map { KeyValueTable.row(try code($0, format)) }
    let query = try query(cells[0], format, confidence: 1.5)
    let sorted = bounds(of: entries, query).sorted()
    let program = ScanProgram(selectingCodesOf: query, within: sorted[10]...sorted[19])
    let table = Table(KeyValueTable.description(name: "t", group: "g"))
    let locator = try #require(CellLocator(program.source, columns: program.columns, in: table))
    let runner = ScanRunner(program, cells: locator, limit: ScanResult.countMax, seed: 0)
    let rows = block(of: entries)
    #expect(runner.add(rows, from: 0) == entries.count)
    #expect(locator.locate(runner.takeResult(), in: rows))
    let returned: [[UInt8]] = (0..<locator.count).map { [UInt8](locator[0].bytes(at: $0)) }
    #expect(bounds(of: returned, query).sorted() == Array(sorted[10...19]))
  }

  /// The longest codes and the largest entries would overflow a total of 16 bits.
  @Test(arguments: [16, 48, 2_000]) func allProcessorsComputeTheSameSums(codeBytes: Int) {
    var random = SeededRandom(seed: 1)
    let codes: [UInt8] = (0..<32 * codeBytes).map { _ in UInt8(random.below(256)) }
    let tables: [UInt8] = (0..<32 * codeBytes).map { _ in UInt8(100 + random.below(28)) }
    let expected: [Int32] = (0..<32).map { (code: Int) -> Int32 in
      var sum: Int32 = 0
      for position in 0..<codeBytes {
        let byte = Int(codes[code * codeBytes + position])
        sum += Int32(tables[16 * position + byte % 16]) + Int32(tables[16 * (codeBytes + position) + byte / 16])
      }
      return sum
    }
    var tiles = codes
    fs_pack_tiles(codes, (0..<32).map { $0 * codeBytes }, 2, codeBytes, &tiles)
    var sums = [Int32](repeating: 0, count: 32)
    fs_sum_tiles(tiles, 2, codeBytes, tables, &sums)
    #expect(sums == expected)
    sums = [Int32](repeating: 0, count: 32)
    fs_sum_tiles_portably(tiles, 2, codeBytes, tables, &sums)
    #expect(sums == expected)
  }
}
