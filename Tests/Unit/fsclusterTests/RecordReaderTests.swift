import FSPrimitives
import Foundation
import Testing

@testable import FSAdmin
@testable import FSImport
@testable import fscluster

/// Calls `body` with the path of a temporary file that holds `bytes`.
func withFile<T>(_ bytes: [UInt8], _ body: (String) throws -> T) throws -> T {
  let path = NSTemporaryDirectory() + "fscluster-test-" + UUID().uuidString
  try Data(bytes).write(to: URL(fileURLWithPath: path))
  defer { unlink(path) }
  return try body(path)
}

func records(
  _ text: String, _ format: FileFormat, fieldCount: Int? = nil, readBytes: Int = 1 << 20
) throws -> [SourceRecord] {
  try withFile(Array(text.utf8)) { path in
    let descriptor = open(path, O_RDONLY)
    defer { close(descriptor) }
    var reader = try RecordReader(descriptor: descriptor, dialect: Dialect(format), readBytes: readBytes)
    reader.fieldCount = fieldCount
    var (all, record) = ([SourceRecord](), SourceRecord())
    while try reader.read(into: &record) == .record { all.append(record) }
    return all
  }
}

@Suite struct RecordReaderTests {
  /// `LINE: field|field` for each record, with `!` before a malformed one and `∅` for null.
  private func read(_ text: String, _ format: FileFormat = .csv, fieldCount: Int? = nil) throws -> [String] {
    try records(text, format, fieldCount: fieldCount).map { record in
      let fields = record.fields.map { $0.isNull ? "∅" : String(decoding: record.content[$0.range], as: UTF8.self) }
      let body = fields.isEmpty ? String(decoding: record.bytes, as: UTF8.self) : fields.joined(separator: "|")
      return "\(record.error == nil ? "" : "!")\(record.line): \(body)"
    }
  }

  @Test func csvFieldsArePlainQuotedOrNull() throws {
    #expect(
      try read("a,\"b,c\",\"say \"\"hi\"\"\",,\"\"\r\n\n\"x\ny\",\nz") == [
        "1: a|b,c|say \"hi\"|∅|", "3: x\ny|∅", "5: z",
      ])
  }

  @Test func aQuoteInsideAFieldIsData() throws {
    #expect(try read("1,12\" pipe\n2,bolt\n3,6\"\n") == ["1: 1|12\" pipe", "2: 2|bolt", "3: 3|6\""])
  }

  @Test func anUnclosedQuoteCostsOneLine() throws {
    #expect(try read("\"open\nb\nc") == ["!1: \"open", "2: b", "3: c"])
    #expect(try read("\"open\nb\n6\" pipe\n") == ["!1: \"open", "2: b", "3: 6\" pipe"])
    #expect(try read("1,\"a,x\n2,b,y\n3,c,6\"\n", fieldCount: 3) == ["!1: 1,\"a,x", "2: 2|b|y", "3: 3|c|6\""])
  }

  @Test func validQuotesAroundWhatLooksLikeRowsAreFlagged() throws {
    #expect(try records("1,\"a\n2,b\"\n3,\"c\nd\"\n", .csv, fieldCount: 2).map(\.mayHideRows) == [true, false])
  }

  @Test func anEmptyLineIsARowOnlyInAFileOfOneColumn() throws {
    #expect(try read("a\n\nb\n", .postgresText, fieldCount: 1) == ["1: a", "2: ", "3: b"])
    #expect(try read("{}\r\n \n\"a\n{}", .ndjson) == ["1: {}", "3: \"a", "4: {}"])
  }

  @Test func backslashEscapesDependOnTheFormat() throws {
    #expect(try read(#"\101\x42\v\Z\\N"# + "\t\\N\r\n", .postgresText) == ["1: AB\u{B}Z\\N|∅"])
    #expect(try read("\\01\\Z\\\tx\\\ny\t\"z\r\nend\\", .mysql) == ["1: \u{0}1\u{1A}\tx\ny|\"z\r", "!3: end\\"])
  }

  @Test func aJSONArrayIsSplitIntoItsObjects() throws {
    #expect(
      try read("\u{FEFF} [{\"a\":\"}\\\"\"},\n{\n},{}]\n", .json) == ["1: {\"a\":\"}\\\"\"}", "2: {\n}", "3: {}"])
    #expect(try read("{}\n{}\n", .json).count == 2)
  }

  @Test(arguments: ["[{}", "[{},", "[{},{", "[{\"a\n\":1}]", "[{},7]"]) func aBrokenJSONArrayEndsTheImport(text: String)
  {
    #expect(throws: CommandError.self) { try read(text, .json) }
  }

  @Test func anOversizedLineIsRejectedAndTheNextIsRead() throws {
    let long = String(repeating: "x", count: RecordReader.recordBytesMax + (3 << 20))
    #expect(try read("first\n\(long)\nlast\n", .ndjson) == ["1: first", "!2: \(long.prefix(200))", "3: last"])
  }

  @Test(arguments: [FileFormat.csv, .postgresText, .mysqlCSV, .ndjson])
  func recordsDoNotDependOnHowTheInputArrives(format: FileFormat) throws {
    var random = SeededRandom(seed: 1)
    let fragments = ["a", ",", "\t", "\"", "\"\"", "\\", "\\x4", "1", "\r", "\n", "\n"]
    for _ in 0..<100 {
      let text = (0..<30).map { _ in fragments[Int(random.below(UInt64(fragments.count)))] }.joined()
      #expect(
        try records(text, format, fieldCount: 2, readBytes: 1) == records(text, format, fieldCount: 2),
        "\(text.debugDescription)")
    }
  }

  @Test func ambiguousOptionsAreRejected() {
    for delimiter in ["", "ab", "\"", "\n", "é"] {
      #expect(throws: CommandError.self) { try Dialect(.csv, delimiter: delimiter) }
    }
    #expect(throws: CommandError.self) { try Dialect(.csv, null: "a,b") }
    #expect(throws: CommandError.self) { try Dialect(.ndjson, null: "x") }
  }
}
