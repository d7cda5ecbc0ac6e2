import FSEncoding
import FSPrimitives
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables
import Testing

@testable import TestSQL

/// Compact index entries (Docs/Decisions/0352). `FormatTests` has their golden bytes.
@Suite struct IndexEntryTests {
  private typealias Kind = (type: SQLType, kind: ComponentPlace.Kind)

  private static let readable: [Kind] = [
    (.int2, .integer), (.int8, .integer), (.timestamp, .integer), (.bool, .boolean), (.text, .string),
    (.bytea, .string),
    (.bpchar, .paddedString), (.float4, .real), (.float8, .double),
  ]
  private static let skipped: [Kind] = readable + [(.numeric, .decimal), (.interval, .interval)]
  private static let prefix = StateKey.rowPrefix(TableID(7))

  private func value(of type: SQLType, _ values: inout RandomValues) throws -> Datum {
    switch type {
    case .bytea: .bytes((0..<values.number(in: 0...20)).map { _ in values.pick([0, 1, 2, 3, 0xFD, 0xFE, 0xFF]) })
    case .interval: .interval(try Interval(months: 0, days: Int128(values.number(in: -3...3)), microseconds: 0))
    default: values.value(of: type, hasLimits: true)
    }
  }

  private func isKept(_ value: Datum) -> Bool {
    switch value {
    case .float(let number): ComponentPlace.keeps(number)
    case .padded(let text): text.withUnsafeBytes { ComponentPlace.keeps(padded: $0) }
    default: true
    }
  }

  /// Returns the cell of column 1 in an entry, which is nil for null. Throws if the entry is invalid.
  private func locate(_ place: ComponentPlace, key: [UInt8], value: [UInt8]) throws -> [UInt8]? {
    let column = ScanProgram.Column(id: 1, missing: ScanProgram.Value(.opaque, cell: nil), keyPlace: place)
    let table = Table(KeyValueTable.description(name: "t", group: "g"))
    let cells = try #require(CellLocator(.compactEntries, columns: [column], in: table))
    let block = RowBlock(keepsKeys: cells.needsKeys)
    defer { withExtendedLifetime(block) {} }
    withBytes(Self.prefix + key, KeyValueTable.row(value)) { block.append(key: $0, row: $1) }
    guard cells.locate(0..<1, in: block) else { throw DecodeError.invalid("an entry") }
    guard case .value(let cell) = cells[0][0] else { return nil }
    return Array(cell)
  }

  @Test func aKeyGivesBackTheCellOfARow() throws {
    var values = RandomValues(seed: 1)
    for _ in 0..<3_000 {
      let kinds = (0..<values.number(in: 0...3)).map { _ in values.pick(Self.skipped) } + [values.pick(Self.readable)]
      var components: [ComponentPlace.Component] = []
      var encoded: [UInt8] = []
      var last = Datum.null
      for (type, kind) in kinds {
        let isDescending = values.pick([false, true])
        last = try value(of: type, &values)
        components.append(ComponentPlace.Component(kind, isDescending: isDescending))
        KeyCodec.append(last, isDescending: isDescending, nullsFirst: values.pick([false, true]), to: &encoded)
      }
      guard isKept(last) else { continue }
      var expected: [UInt8] = []
      if !last.isNull { try RowCodec.append(last, as: kinds[kinds.count - 1].type, to: &expected) }
      var key: [UInt8] = []
      KeyValueTable.appendKeyPart(encoded, to: &key)
      key += KeyValueTable.keyTerminator
      let component = components.removeLast()
      let own = ComponentPlace(component, after: components, isInRowKey: false)
      #expect(try locate(own, key: key, value: [1, 7]) == (last.isNull ? nil : expected))
      guard key.count < 0x80 else { continue }
      let ofRow = ComponentPlace(component, after: components, isInRowKey: true)
      #expect(try locate(ofRow, key: [0x81, 5] + key, value: [0, UInt8(key.count)]) == (last.isNull ? nil : expected))
      #expect(
        try locate(ofRow, key: [0x81, 5, 0, 1], value: [UInt8(key.count)] + key) == (last.isNull ? nil : expected))
    }
  }

  @Test func anIncompleteComponentOrReferenceIsInvalid() throws {
    let integer = ComponentPlace(ComponentPlace.Component(.integer), after: [], isInRowKey: true)
    #expect(try locate(integer, key: [0x81, 5, 0, 1], value: [0, 4]) == [5])
    for value: [UInt8] in [[], [0], [0, 0], [0, 5], [3, 0x81], [2, 0x82, 1], [2, 0x90, 1]] {
      #expect(throws: DecodeError.self) { try locate(integer, key: [0x81, 5, 0, 1], value: value) }
    }
    let string = ComponentPlace(ComponentPlace.Component(.string), after: [], isInRowKey: false)
    for key: [UInt8] in [[], [0x81, 1, 1], [0x80, 0x61], [0x80, 1], [0x80, 1, 4, 1, 1]] {
      #expect(throws: DecodeError.self) { try locate(string, key: key, value: [1, 7]) }
    }
  }

  @Test(arguments: [
    "reindex index by_v", "reindex index concurrently by_v", "reindex table t", "alter table t alter k type numeric",
    "truncate t; insert into t values (1, 5), (2, 5)",
  ])
  func anOldIndexKeepsItsFormatUntilItIsRebuilt(rebuild: String) throws {
    let node = MemoryNode(isFinalized: false)
    func areCompact() throws -> [Bool] {
      let table = try #require(node.directory.tables.filter { $0.name.contains("by_v") }.max { $0.id < $1.id })
      return node.rows(of: table).map { IndexEntry.refersToSuffix($0.row) }
    }
    func read() -> [String]? {
      node.run(["set enable_seqscan = off", "select count(*) filter (where k > 0) from t where v = 5"]).last
    }
    node.run(
      "create table t (k integer primary key, v integer); create index by_v on t (v); insert into t values (1, 5)")
    node.raiseClusterVersion(to: .fourth)
    node.run("insert into t values (2, 5)")
    #expect(try areCompact() == [false, false])
    let before = read()
    #expect(before?.contains("2") == true)
    node.run(rebuild)
    #expect(try areCompact() == [true, true])
    #expect(read() == before)
  }
}
