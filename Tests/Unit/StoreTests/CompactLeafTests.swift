import FSPrimitives
import Testing

@testable import FSStore

/// `ModelTests`, `DamageTests` and `SortedTests` cover compact leaves too.
@Suite struct CompactLeafTests {
  private func store(appending rows: [Row], compacts: Bool = true) throws -> (Harness, Model) {
    let harness = try Harness(compacts: compacts)
    try harness.create()
    try harness.append(rows)
    return (harness, Model(sorted: rows))
  }

  private func check(_ harness: Harness, _ model: Model) throws {
    #expect(try harness.holds(model))
    #expect(try harness.rowsInRuns([], [0xFF], forward: true) == model.rows)
    try harness.checkpoint()
    #expect(harness.verify().findings == [])
  }

  /// Returns the bytes of a compact leaf with a template, short records with and without it, and a full record.
  private func goldenLeaf() -> [UInt8] {
    let rows = [
      Row(key: bytes("ix/a"), value: bytes("version-1")), Row(key: bytes("ix/b"), value: bytes("version-2")),
      Row(key: bytes("ix/cdefghij"), value: bytes("version-3")), Row(key: bytes("ix/d"), value: bytes("v")),
      Row(key: bytes("ix/e"), value: [UInt8](repeating: 0x77, count: 32)),
    ]
    var builder = LeafBuilder()
    defer { builder.deallocate() }
    return withAppendRows(rows) { rows in
      for row in rows { builder.append(RecordBytes(key: row.key, stored: row.value, isOverflow: false)) }
      #expect(builder.buildCompact(0..<rows.count, in: builder.left, bytesMax: Page.contentCount))
      return Array(UnsafeRawBufferPointer(start: builder.left.base, count: pageBytes))
    }
  }

  private func hex(_ bytes: some Sequence<UInt8>) -> String {
    bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
  }

  private func problem(_ page: [UInt8]) -> String? {
    page.withUnsafeBytes { $0.baseAddress.flatMap { Page($0).treeProblem(pageCount: 100) } }
  }

  @Test func aCompactLeafHasItsGoldenBytes() {
    let page = goldenLeaf()
    #expect(hex(page[16..<36]) == "05008a3f00000381" + "0000000000000000" + "69782f00")
    #expect(
      hex(page[64..<104]) == """
        bd3f000000000061\
        ba3f000000000062\
        b53f686766656463\
        b23f000000000064\
        8a3f000000000065
        """)
    #expect(hex(page[0x3F8A..<0x3FB2]) == "0400200069782f65" + String(repeating: "77", count: 32))
    #expect(hex(page[0x3FB2..<0x3FC0]) == "418076" + "4888696a33" + "418832" + "418831")
    #expect(hex(page[0x3FC0..<0x3FE0]) == "76657273696f6e2d" + String(repeating: "00", count: 22) + "0809")
    #expect(problem(page) == nil)
  }

  @Test(arguments: [
    (23, 0x01, "unknown page format"), (23, 0x90, "unknown page format"),
    (22, 0, "compact leaf has no prefix or records"),
    (0x3FDE, 7, "template is invalid"), (0x3FDE, 10, "template is invalid"),
    (0x3FDF, 10, "value does not match its template"), (0x3FBE, 0x90, "record refers to a missing template"),
    (0x3FBD, 0x81, "record extends beyond the page"), (65, 0x3E, "record is outside the heap"),
    (70, 1, "slot head does not match its key"), (79, 0x61, "keys out of order"),
    (0x3F8E, 0, "key does not start with the page prefix"), (20, 1, "records and garbage do not fill the heap"),
  ])
  func aMalformedLeafIsRejected(offset: Int, byte: Int, expected: String) {
    var page = goldenLeaf()
    page[offset] = UInt8(byte)
    #expect(problem(page) == expected)
  }

  @Test func aFileKeepsItsVersionUntilItHasACompactLeaf() throws {
    let rows = (0..<2_000).map { entry($0) }
    let (plain, _) = try store(appending: rows, compacts: false)
    try plain.checkpoint()
    #expect(plain.disk.page(PageID(0))[8] == 2 && plain.verify().compactLeaves == 0)
    let (compact, model) = try store(appending: rows)
    try check(compact, model)
    #expect(compact.disk.page(PageID(0))[8] == 3)
    #expect(compact.verify().shards == plain.verify().shards, "the totals do not depend on the format")
    // A store that converts no leaf still changes those that it finds.
    let reopened = try Harness(compact.disk)
    var changed = model
    for row in (0..<2_000).map({ Row(key: entry($0).key + [1], value: []) }) {
      try reopened.put(row.key, row.value)
      changed.put(row.key, row.value)
    }
    try check(reopened, changed)
    #expect(reopened.disk.page(PageID(1))[8] == 3)
  }

  @Test func leavesOfLargeRecordsStayPlain() throws {
    let (harness, _) = try store(appending: (0..<500).map { Row(key: numbered($0), value: filled(100, 0)) })
    #expect(!harness.store.compactLeaves.areInUse)
  }

  @Test(arguments: [false, true]) func aFewRandomInsertsAfterALoadSplitNoLeaf(appends: Bool) throws {
    let rows = (0..<12_000).map { entry($0) }
    var (harness, model) = try store(appending: appends ? rows : [])
    for row in appends ? [] : rows {
      try harness.put(row.key, row.value)
      model.put(row.key, row.value)
    }
    let pages = harness.store.statistics.livePages
    #expect(pages <= 17, "32 plain leaves become 13")
    var random = SeededRandom(seed: 1)
    for version in 1...rows.count / 50 {
      let row = entry(Int(random.below(UInt64(rows.count))), version: version)
      try harness.put(row.key + [0], row.value)
      model.put(row.key + [0], row.value)
    }
    #expect(harness.store.statistics.livePages == pages)
    try check(harness, model)
    for (index, row) in model.rows.enumerated() where index % 20 > 0 { try harness.delete(row.key) }
    #expect(harness.store.statistics.livePages <= 8, "small leaves are merged")
    try check(harness, Model(sorted: stride(from: 0, to: model.rows.count, by: 20).map { model.rows[$0] }))
  }

  /// The largest record that stays in a leaf, and the smallest that does not, in the middle of a leaf with all templates.
  @Test(arguments: [0, 1, 240]) func theLargestRecordSplitsAFullLeafInTwo(excess: Int) throws {
    var (harness, model) = try store(appending: [])
    for n in 0..<2_000 where (harness.dirtyLeaves.first { $0.isCompact }?.gapCount ?? .max) > 20 {
      let row = entry(n, version: n % 15)
      try harness.put(row.key, row.value)
      model.put(row.key, row.value)
    }
    let leaf = try #require(harness.dirtyLeaves.first { $0.isCompact })
    #expect(leaf.templateCount >= 12 && leaf.count == model.rows.count)
    let start = model.rows[leaf.count / 2].key
    let key = start + filled(StoreLimits.leafEntryCountMax + excess - 12 - 4_000 - start.count, 1)
    try harness.put(key, filled(4_000, 2))
    model.put(key, filled(4_000, 2))
    try check(harness, model)
  }

  @Test func keysAndValuesOutlastOtherReads() throws {
    let (harness, model) = try store(appending: (0..<2_000).map { entry($0) })
    let probe = try harness.store.cursor(shard)
    let other = try harness.store.cursor(shard)
    #expect(try probe.first() && other.last())
    let lasting = try probe.lastingKey()
    let row = try probe.row()
    for _ in 0..<CompactLeaves.assembledCountMax - 2 { _ = try other.key() }
    #expect(Row(key: Array(row.key), value: Array(row.value)) == model.rows[0])
    let first = try probe.run(forward: true, bound: nil)
    #expect(try probe.skip(first))
    let second = try probe.run(forward: true, bound: nil)
    for _ in 0..<1_000 { _ = try other.row() }
    #expect(Array(lasting) == model.rows[0].key && Array(first[0].key) == model.rows[0].key)
    #expect(Array(second[0].key) == model.rows[first.count].key)
    withExtendedLifetime(probe) {}
  }

  @Test(arguments: [true, false]) func aShortRunAssemblesTheRecordsUpToItsBound(forward: Bool) throws {
    let (harness, model) = try store(appending: (0..<2_000).map { entry($0) })
    let cursor = try harness.store.cursor(shard)
    let expected: [Row] = forward ? Array(model.rows[..<20]) : Array(model.rows[1_998...].reversed())
    #expect(try forward ? cursor.first() : cursor.last())
    let found = try model.rows[forward ? 20 : 1_998].key.withUnsafeBytes {
      try cursor.shortRun(forward: forward, bound: $0)
    }
    let run = try #require(found)
    try #require(run.count == expected.count && run.reachesBound)
    let buffer = UnsafeMutableRawPointer.allocate(byteCount: ShortRecord.bufferCount, alignment: 16)
    defer { buffer.deallocate() }
    for (index, row) in expected.enumerated() {
      let record = try #require(run[index])
      record.copyKey(to: buffer)
      #expect(Array(UnsafeRawBufferPointer(start: buffer, count: record.keyCount)) == row.key)
      #expect(row.value.starts(with: record.valueStart))
      for skipped in 0...record.valueStart.count {
        record.copyValue(skipping: skipped, to: buffer)
        let copied = UnsafeRawBufferPointer(start: buffer, count: record.valueCount - skipped)
        #expect(Array(copied) == Array(row.value[skipped...]))
      }
    }
    cursor.move(to: run.count - 1, in: run)
    #expect(try Array(cursor.key()) == expected.last?.key)
  }

  @Test func differencesAndSalvageReadCompactLeaves() throws {
    let (harness, model) = try store(appending: (0..<600).map { entry($0) })
    try harness.checkpoint()
    let old = try harness.store.pinTree(shard)
    try harness.put(entry(5).key, entry(5, version: 1).value)
    try harness.delete(entry(400).key)
    try harness.checkpoint()
    let new = try harness.store.pinTree(shard)
    var found: [Row] = []
    var position: [UInt8] = []
    var hasMore = true
    while hasMore {
      hasMore = try harness.retry { () throws(PageMissing) in
        try harness.store.visitDifferences(from: old, to: new, at: &position) { key, value in
          found.append(Row(key: Array(key), value: value.map { Array($0) } ?? []))
          return true
        }
      }
    }
    #expect(found == [entry(5, version: 1), Row(key: entry(400).key, value: [])])
    let row = model.rows[7]
    let salvaged = try harness.store.salvage(shard, from: row.key, before: model.rows[8].key, damaged: [])
    #expect(salvaged.rows == [15] + row.key + [16] + row.value)
  }
}
