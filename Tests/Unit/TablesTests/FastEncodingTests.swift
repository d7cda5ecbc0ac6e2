import FSPrimitives
import Testing

@testable import FSEncoding
@testable import FSSchema
@testable import FSTables

/// Compares the routines that handle several bytes at a time, and the shortcuts of the parsers, with simple models.
@Suite struct FastEncodingTests {
  /// Returns bytes of which about one in twelve is special to some routine.
  func randomBytes(_ random: inout SeededRandom, count: Int) -> [UInt8] {
    let special: [UInt8] = [0, 1, 0x1F, 0x20, 0x22, 0x2F, 0x3A, 0x5C, 0x7F, 0x80, 0xFF]
    return (0..<count).map { _ in
      random.chance(1, outOf: 12) ? special[Int(random.below(11))] : 0x61 + UInt8(random.below(26))
    }
  }

  @Test(arguments: [0...0, 0...0x1F, 8...13, 0x20...0x7F, 0x7F...0x80, 0...0xFF] as [ClosedRange<UInt8>])
  func aSearchTellsTheBytesOfARangeFromAllOthers(range: ClosedRange<UInt8>) {
    for byte in UInt8.min...UInt8.max {
      [byte].withBytes { bytes in
        #expect(bytes.firstOffset(from: 0, to: 1) { $0.within(range) } == (range.contains(byte) ? 0 : 1))
        #expect(bytes.firstOffset(from: 0, to: 1) { $0.outside(range) } == (range.contains(byte) ? 1 : 0))
      }
    }
  }

  @Test func aSearchFindsTheFirstMatchInItsRange() {
    var random = SeededRandom(seed: 1)
    for count in 0...50 {
      let bytes = randomBytes(&random, count: count)
      for start in 0...count {
        let end = start + Int(random.below(UInt64(count - start + 1)))
        for byte in [0, 0x22, bytes.last ?? 1] {
          let found = bytes.withBytes { $0.firstOffset(from: start, to: end) { $0.equal(to: byte) } }
          #expect(found == bytes[start..<end].firstIndex(of: byte) ?? end)
          #expect(bytes.withBytes { $0.offset(of: byte, from: start) } == bytes[start...].firstIndex(of: byte) ?? count)
        }
      }
    }
  }

  @Test func equalityNoticesEveryByte() {
    for count in 0...26 {
      let bytes = (0..<count).map { UInt8($0) }
      #expect(withBytes(bytes, bytes) { $0.equals($1) } && !withBytes(bytes, bytes + [0]) { $0.equals($1) })
      for position in bytes.indices {
        var other = bytes
        other[position] ^= 0x80
        #expect(!withBytes(bytes, other) { $0.equals($1) })
      }
    }
  }

  @Test func numbersAreFormattedLikeInTheStandardLibrary() {
    var random = SeededRandom(seed: 2)
    let powers = sequence(first: UInt64(1)) { $0 <= .max / 10 ? $0 * 10 : nil }
    let edges = powers.flatMap { [$0 - 1, $0, $0 + 1] } + [.max, 1 << 63, 1 << 63 - 1]
    for value in edges + (0..<1000).map({ _ in random.next() >> random.below(64) }) {
      var out = bytes("x")
      appendDecimalDigits(value, to: &out)
      appendInt64(Int64(bitPattern: value), to: &out)
      appendInt64(0 &- Int64(bitPattern: value), to: &out)
      #expect(text(out) == "x\(value)\(Int64(bitPattern: value))\(0 &- Int64(bitPattern: value))")
    }
  }

  @Test func timestampsAreFormattedFieldByField() throws {
    var random = SeededRandom(seed: 3)
    for _ in 0..<500 {
      let fields = [10_000, 12, 28, 24, 60, 60, 1_000_000].map { Int(random.below($0)) }
      let day = try #require(DateTime(year: fields[0], month: fields[1] + 1, day: fields[2] + 1))
      let second = (fields[3] * 60 + fields[4]) * 60 + fields[5]
      let time = DateTime(microseconds: day.microseconds + Int64(second * 1_000_000 + fields[6]))
      func padded(_ value: Int, _ width: Int = 2) -> String { String("00000\(value)".suffix(width)) }
      var out: [UInt8] = []
      time.appendText(to: &out)
      #expect(
        text(out) == "\(padded(fields[0], 4))-\(padded(fields[1] + 1))-\(padded(fields[2] + 1))T\(padded(fields[3])):"
          + "\(padded(fields[4])):\(padded(fields[5])).\(padded(fields[6], 6))Z")
      #expect(try out.withBytes { try DateTime.parse($0) } == time)
    }
  }

  @Test func aStringIsEscapedLikeItsBytesOneByOne() throws {
    var random = SeededRandom(seed: 4)
    func quoted(_ bytes: [UInt8]) -> [UInt8] {
      var out: [UInt8] = []
      bytes.withBytes { appendJSONString($0, to: &out) }
      return out
    }
    for count in 0..<300 {
      let original = bytes(text(randomBytes(&random, count: count % 50)))
      let model = original.flatMap {
        $0 < 0x20 || $0 == 0x22 || $0 == 0x5C ? quoted([$0]).dropFirst().dropLast() : [$0]
      }
      #expect(quoted(original) == [0x22] + model + [0x22])
      #expect(try JSONValue.parse(quoted(original)) == .string(text(original)))
    }
  }

  @Test func aScannerDoesNotLookBeyondItsRange() {
    for count in 1..<40 {
      bytes("\"" + String(repeating: "a", count: count) + "\"").withBytes { json in
        var scanner = JSONScanner(json, from: 0, count: json.count - 1)
        #expect(throws: JSONError(kind: .endsEarly, offset: json.count - 1)) { try scanner.string() }
      }
      bytes(String(repeating: "1", count: 40)).withBytes { json in
        var scanner = JSONScanner(json, from: 0, count: count)
        #expect((try? scanner.number())?.count == count)
      }
    }
  }

  @Test func aRowIsPrintedLikeItsCellsOneByOne() throws {
    let table = try makeTable(everything)
    var random = SeededRandom(seed: 5)
    for round in 0..<100 {
      // Long texts exceed the space that the printer reserves.
      let texts = (0..<3).map { _ in Value.text(bytes(text(randomBytes(&random, count: Int(random.below(30)))))) }
      let long = Value.text(bytes(String(repeating: "x", count: 700 + 4 * round)))
      let time = Value.timestamp(DateTime(microseconds: Int64(random.below(1 << 55))))
      let keys: [Value] = [texts[0], .int64(Int64(bitPattern: random.next()))]
      let cells: [Value] = [
        .bool(round % 2 == 0), .int64(.min), round % 3 == 0 ? .float64(0.5) : .null, .null,
        round % 2 == 0 ? long : texts[1], .null, time, .null, .null, texts[2],
      ]
      let columns = round % 4 == 0 ? Array((0..<12).shuffled(using: &random).prefix(round % 13)) : nil
      let members = (columns ?? Array(0..<12)).map { index in
        var (member, cell) = (bytes("\"\(table.columnName(index))\":"), [UInt8]())
        let value = (keys + cells)[index]
        guard let type = value.type else { return text(member) + "null" }
        value.appendCell(to: &cell)
        cell.withBytes { appendJSON(type, cell: $0, to: &member) }
        return text(member)
      }
      var out: [UInt8] = []
      withBytes(table.key(keys), table.row(cells)) { table.appendJSON(key: $0, row: $1, columns: columns, to: &out) }
      #expect(text(out) == "{" + members.joined(separator: ",") + "}")
    }
  }

  /// A row that follows its table's name is parsed in passing. One that precedes the name is delimited first.
  @Test(arguments: [
    #"{"v":"a","n":1}"#, #" { "n" : 1 , "\u0076" : "a" }"#, #"{"k":"x","v":"a"}"#, #"{"k":"y","v":"a"}"#, #"{"n":1}"#,
    #"{"v":1}"#, #"{"v":"a","w":1}"#, "[]",
  ])
  func theOrderOfAnOperationsMembersDoesNotMatter(row: String) throws {
    let catalog = Catalog(only: try makeTable(simple))
    func encode(_ members: [String]) -> Result<[UInt8], Rejection> {
      var writer = CommandWriter()
      let others = #"{"op":"put","table":"simple","key":"o","row":{"v":"o"}}"#
      let json = bytes(#"{"operations":[\#(others),{\#(members.joined(separator: ","))},\#(others)]}"#)
      let error = rejection { () throws(Rejection) in
        try json.withBytes { (json) throws(Rejection) in try writer.batch(json: json, catalog: catalog) }
      }
      return error.map { .failure($0) } ?? .success(writer.bytes)
    }
    for kind in ["put", "patch", "delete"] {
      for key in [#""x""#, "1"] {
        let members = [#""row":\#(row)"#, #""op":"\#(kind)""#, #""key":\#(key)"#, #""if_match":"7""#]
        #expect(encode([#""table":"simple""#] + members) == encode(members + [#""table":"simple""#]))
      }
    }
  }
}
