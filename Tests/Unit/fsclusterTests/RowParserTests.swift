import FSEncoding
import FSSchema
import FSTables
import Testing

@testable import FSAdmin
@testable import FSImport
@testable import fscluster

/// A table from `name:type` pairs, with `?` after a nullable type. The first column is the key.
func makeTable(_ columns: String...) throws -> Table {
  let described = columns.map { column in
    let parts = column.split(separator: ":").map(String.init)
    return TableShape.Column(name: parts[0], type: parts[1].filter { $0 != "?" }, nullable: column.hasSuffix("?"))
  }
  let shape = TableShape(name: "t", columns: described, primaryKey: [described[0].name])
  return Table(try TableDescription.parse(Array(Console.json(shape).utf8)))
}

@Suite struct RowParserTests {
  private func parser(
    _ table: Table, _ format: FileFormat, header: [String]?, _ options: ConversionOptions = .init()
  ) throws -> RowParser {
    try RowParser(table: table, dialect: Dialect(format), header: header.map { ColumnNames($0) }, options: options)
  }

  /// The JSON that is sent for one value; nil if its row is rejected.
  private func convert(
    _ text: String, _ type: String, _ format: FileFormat = .csv, _ options: ConversionOptions = .init()
  ) throws -> String? {
    var parser = try parser(
      makeTable("k:int64", "v:" + type), format, header: format == .csv ? ["k", "v"] : nil, options)
    let record = try records(format == .csv ? "1,\(text)" : #"{"k":1,"v":\#(text)}"#, format)[0]
    var (operations, keys) = ([UInt8](), [UInt8]())
    guard (try? parser.parse(record, operations: &operations, keys: &keys)) != nil else {
      #expect(operations.isEmpty && keys.isEmpty)
      return nil
    }
    return operations.withBytes { JSONPart($0)["row"]?["v"].map { String(decoding: $0.text, as: UTF8.self) } }
  }

  @Test(arguments: [
    ("", "int64?", "null"), ("", "text?", "null"), ("\"\"", "text?", "\"\""), ("", "text", "\"\""),
    (" 7 ", "int64", "7"), ("7.0", "int64", "7"), ("1e3", "int64", "1000"),
    ("-9223372036854775808", "int64", "-9223372036854775808"), (".5", "float64", "0.5"),
    ("0.10000000000000001", "float64", "0.1"), ("9007199254740992", "float64", "9007199254740992.0"),
    ("5e-324", "float64", "5e-324"), ("12.50", "decimal", "\"12.50\""), ("T", "bool", "true"),
    ("\\x00ff", "bytes", "\"AP8=\""), ("\"\"\"a\"\"\"", "json", "\"a\""),
    ("2024-02-29 23:00-0130", "timestamp", "\"2024-03-01T00:30:00.000000Z\""),
    ("1969-12-31T23:59:59.999999000 UTC", "timestamp", "\"1969-12-31T23:59:59.999999Z\""),
  ])
  func exactConversions(text: String, type: String, expected: String) throws {
    #expect(try convert(text, type) == expected)
  }

  @Test(arguments: [
    ("007", "int64", "7"), ("+49", "decimal", "\"+49\""), ("9007199254740993", "float64", "9007199254740992.0"),
    ("0.1234567890123456789", "float64", "0.12345678901234568"), ("1e-999", "float64", "0.0"),
    ("2024-03-01T10:00:00.1234567Z", "timestamp", "\"2024-03-01T10:00:00.123456Z\""),
  ])
  func conversionsThatNeedTheLossyOption(text: String, type: String, expected: String) throws {
    #expect(try convert(text, type) == nil)
    #expect(try convert(text, type, .csv, .init(isLossy: true)) == expected)
  }

  @Test(arguments: [
    ("", "int64"), ("\"\"", "int64?"), ("1.5", "int64"), ("9223372036854775808", "int64"), ("1e", "int64"),
    ("1e999", "float64"), ("NaN", "float64"), ("1e38", "decimal"), ("maybe", "bool"), ("null", "json?"), ("{", "json"),
    ("DEADBEEF", "bytes"), ("\\xabc", "bytes"), ("1", "uuid"), ("2023-02-29", "timestamp"), ("infinity", "timestamp"),
    ("0000-00-00 00:00:00", "timestamp"), ("0044-03-15 00:00:00+00 BC", "timestamp"),
    ("9999-12-31 23:00:00-02", "timestamp"), ("a,b", "text"),
  ])
  func valuesThatAreAlwaysRejected(text: String, type: String) throws {
    #expect(try convert(text, type, .csv, .init(isLossy: true)) == nil)
  }

  @Test func jsonValuesKeepTheirTypes() throws {
    #expect(try convert("12.50", "decimal", .ndjson) == "\"12.50\"")
    #expect(try convert("\"AP8=\"", "bytes", .ndjson) == "\"AP8=\"")
    #expect(try convert("[1.10]", "json", .ndjson) == "[1.10]")
    for (text, type) in [("1", "text"), ("\"1\"", "int64"), ("01", "json"), ("[1}", "json"), ("null", "text")] {
      #expect(try convert(text, type, .ndjson) == nil, "\(text)")
    }
    #expect(try convert("-2.4999999999999998868e-07", "float64", .sqliteJSON) == "-2.5e-07")
    #expect(try convert("9007199254740993", "float64", .sqliteJSON) == nil)
  }

  @Test(arguments: ["{", "[1]", "7", "{}", #"{"k":null}"#, #"{"k":1,"K":1}"#, #"{"k":1,"x":1}"#, #"{"k":1}}"#])
  func malformedJSONRowsAreRejected(text: String) throws {
    var parser = try parser(makeTable("k:int64"), .ndjson, header: nil)
    let record = try records(text, .ndjson)[0]
    var (operations, keys) = ([UInt8](), [UInt8]())
    #expect(throws: RowError.self) { try parser.parse(record, operations: &operations, keys: &keys) }
  }

  @Test(arguments: [["k", "nonsense"], ["k", "K"], ["a_b"], ["k", "A B"]])
  func aHeaderThatDoesNotFitIsRejected(header: [String]) throws {
    let table = try makeTable("k:int64", "a_b:text?", "ab:text?")
    #expect(throws: CommandError.self) { try parser(table, .csv, header: header) }
    _ = try parser(table, .csv, header: ["K", "ab", "a_b"])
  }

  @Test(arguments: [("v", "never generates a primary key", "\\copy"), ("k", "is not nullable", "a default")])
  func aMissingColumnIsExplained(present: String, reason: String, remedy: String) throws {
    let table = try makeTable("k:int64", "v:text")
    let error = #expect(throws: CommandError.self) { try parser(table, .csv, header: [present]) }
    #expect(error?.message.hasSuffix(reason) == true)
    #expect(error?.next?.contains(remedy) == true)
  }

  /// Selecting a zone changes the environment of the process, so Tests/api/operations/test_import.py tests the offsets.
  @Test func onlyZoneFilesAreNamedZones() {
    for name in ["Europe/Berlin", "America/Argentina/Salta", "Etc/GMT+2"] { #expect(ProcessTimeZone.exists(name)) }
    for name in [
      "CET", "America/Argentina", "Europe//Berlin", "Europe/../UTC", "right/Europe/Berlin", "/etc/localtime",
    ] {
      #expect(!ProcessTimeZone.exists(name))
    }
  }

  @Test func timeZoneAbbreviationsAreRejected() throws {
    for name in ["IST", "Europe/Nowhere", "+5", ""] { #expect(throws: CommandError.self) { try SourceTimeZone(name) } }
    let options = ConversionOptions(timeZone: try SourceTimeZone("+05:30"))
    #expect(try convert("2024-03-01", "timestamp", .csv, options) == "\"2024-02-29T18:30:00.000000Z\"")
  }
}

@Suite struct SchemaInferenceTests {
  private func infer(_ values: String, _ format: FileFormat, key: String = "k") throws -> ColumnType {
    let lines = values.split(separator: " ").map { format == .csv ? "1,\($0)" : #"{"k":1,"v":\#($0)}"# }
    var inference = SchemaInference(
      format: format, header: format == .csv ? ColumnNames(["k", "v"]) : nil, options: .init())
    for record in try records(lines.joined(separator: "\n"), format) { try inference.add(record) }
    return try inference.schema(key: ColumnNames([key])).columns[1].type
  }

  @Test(arguments: [
    ("1 -9223372036854775808", ColumnType.int64), ("1 9223372036854775808", .decimal), ("1 2.5", .decimal),
    ("1.0 2.5", .float64), ("0 1e+100 2.5e-07", .float64), ("1 1.0", .text), ("1.1 1.10", .text), ("1 007", .text),
    ("1 +1", .text), ("0 -0", .text), ("1 12e3", .text), ("1 \"2\"", .text), ("1e+100 9007199254740993", .text),
    ("1 100000000000000000000000000000000000001", .text), ("true false", .bool), ("t f", .bool), ("f f", .text),
    ("true TRUE", .text), ("2024-03-01T10:00:00+02", .timestamp), ("2024-03-01T10:00:00", .text), ("2024-03-01", .text),
    ("2024-03-01T10:00:00.0000001Z", .text), ("\\x00 \\x", .bytes), ("123e4567-e89b-12d3-a456-426614174000", .uuid),
    ("123E4567-E89B-12D3-A456-426614174000", .text),
  ])
  func csv(values: String, expected: ColumnType) throws { #expect(try infer(values, .csv) == expected) }

  @Test(arguments: [
    ("1 null", ColumnType.int64), ("1 2.5 3.0 -0.0", .float64), ("0.5 9007199254740993", .decimal),
    ("0.1234567890123456789", .decimal), ("1.10", .json), ("-0", .json), ("1e999", .json), ("1 \"1\"", .json),
    ("\"1\"", .text), ("null", .text), ("true", .bool), ("[1]", .json), ("1 nonsense", .int64),
  ])
  func json(values: String, expected: ColumnType) throws { #expect(try infer(values, .ndjson) == expected) }

  @Test func aKeyMustExistAndHaveAKeyType() throws {
    #expect(try infer("1.5", .ndjson, key: "v") == .decimal)
    #expect(throws: CommandError.self) { try infer("1", .ndjson, key: "other") }
    #expect(throws: CommandError.self) { try infer("[1]", .ndjson, key: "v") }
  }
}
