import Testing

@testable import FSEncoding
@testable import FSSchema
@testable import FSTables

@Suite struct NameTests {
  /// The last two are canonically equivalent, and so are equal as Swift strings.
  private static let names = [
    "ID", "id", "First Name", "a,b", "say \"hi\"", "back\\slash", "line\nbreak", "\u{1}", "fs_column", "..", "1", "名前",
    String(repeating: "\"", count: 63), "\u{E9}", "e\u{301}",
  ]

  private func table(columns: [String], key: String) throws -> Table {
    let columns = columns.map { name in
      JSONValue.object([.init(name: "name", value: .string(name)), .init(name: "type", value: .string("int64"))])
    }
    let json = JSONValue.object([
      .init(name: "name", value: .string("Order Items")), .init(name: "columns", value: .array(columns)),
      .init(name: "primary_key", value: .array([.string(key)])),
    ])
    return try makeTable(text(json.bytes))
  }

  @Test func rowsRoundTripWithAnyColumnNames() throws {
    let table = try table(columns: Self.names, key: "e\u{301}")
    #expect(table.keyColumns == [Self.names.count - 1])
    let members = Self.names.enumerated().map { JSONValue.Member(name: $1, value: .number(bytes(String($0)))) }
    let key = String(Self.names.count - 1)
    for order in [members, members.reversed()] {
      let row = try encodeRow(table, key, text(JSONValue.object(order).bytes))
      #expect(bytes(printRow(table, try pathKey(table, key), row)) == JSONValue.object(members).bytes)
    }
  }

  @Test func descriptionsRoundTripWithAnyColumnNames() throws {
    let description = try table(columns: Self.names, key: "ID").description
    let decoded = try decode(description.encoded()) { (reader) throws(DecodeError) in
      try TableDescription(from: &reader)
    }
    #expect(decoded.columns.map { bytes($0.name) } == Self.names.map(bytes))
  }

  @Test func tablesWithEquivalentColumnNamesDoNotShareALayout() throws {
    let composed = try table(columns: ["\u{E9}"], key: "\u{E9}")
    let decomposed = Table(try table(columns: ["e\u{301}"], key: "e\u{301}").description, like: composed)
    #expect(bytes(decomposed.columnName(0)) == bytes("e\u{301}"))
  }

  @Test func namesAreComparedByBytes() {
    #expect(Set(Self.names.map(Name.init)).count == Self.names.count)
  }
}
