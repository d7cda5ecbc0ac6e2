import CFuzzer
import Glibc

@testable import FSAdmin
@testable import FSEncoding
@testable import FSImport
@testable import FSSchema
@testable import FSTables

extension FuzzTarget {
  /// Files for `fscluster import`: a line with the name of a format, then the file.
  static let importedFile = FuzzTarget(
    "imported-file", memory: MemoryBound(base: 8 << 20, perInputByte: 512)
  ) { input in
    var input = input
    let format = FileFormat(rawValue: String(decoding: input.line(), as: UTF8.self)) ?? .ndjson
    guard let dialect = try? Dialect(format) else { fatalError("every format has default options") }
    let file = FileInMemory(input.rest(), dialect)
    let records = file.records(from: nil)
    checkPositions(records, file)
    checkRows(records.map(\.record), dialect)
  }

  /// Checks that records are consecutive, have correct line numbers, and are read again by a resumed import.
  private static func checkPositions(_ records: [(record: SourceRecord, end: FilePosition)], _ file: FileInMemory) {
    var last: UInt64 = 0
    for (number, (record, end)) in records.enumerated() {
      require(end.offset > last && end.offset <= UInt64(file.bytes.count), "records follow each other in the file")
      let isInFile = (0...2).contains { ending in
        let start = Int(end.offset) - ending - record.bytes.count
        return start >= 0 && file.bytes[start..<Int(end.offset) - ending].elementsEqual(record.bytes)
      }
      require(isInFile, "a record is the file's text without its line break")
      last = end.offset
      guard number == records.count / 2 else { continue }
      require(end.line == 1 + file.bytes[..<Int(end.offset)].count { $0 == 10 }, "lines are counted exactly")
      require(
        file.records(from: end).map(\.record) == records[(number + 1)...].map(\.record),
        "a resumed import reads the same records")
    }
  }

  private static let description = """
    {"name":"t","primary_key":["k","n"],"columns":[{"name":"k","type":"text"},{"name":"n","type":"int64"},
    {"name":"b","type":"bool","nullable":true},{"name":"j","type":"json","nullable":true},
    {"name":"y","type":"bytes","nullable":true},{"name":"f","type":"float64","nullable":true},
    {"name":"d","type":"decimal","nullable":true},{"name":"t","type":"timestamp","nullable":true},
    {"name":"u","type":"uuid","nullable":true}]}
    """

  private static func checkRows(_ records: [SourceRecord], _ dialect: Dialect) {
    guard let table = (try? TableDescription.parse(utf8(description))).map({ Table($0) }) else {
      fatalError("the description is valid")
    }
    var rows = records[...]
    do throws(CommandError) {
      var header: ColumnNames?
      if dialect.format.isDelimited {
        guard let first = rows.popFirst() else { return }
        header = try ColumnNames(header: first)
      }
      var inference = SchemaInference(format: dialect.format, header: header, options: .init())
      for record in rows { try inference.add(record) }
      var parser = try RowParser(table: table, dialect: dialect, header: header, options: .init())
      for record in rows { check(record, &parser) }
    } catch { require(!error.message.isEmpty, "an error has a message") }
  }

  /// The server accepts every row that the parser accepts.
  private static func check(_ record: SourceRecord, _ parser: inout RowParser) {
    var (operation, key) = ([UInt8](), [UInt8]())
    do throws(RowError) {
      _ = try parser.parse(record, operations: &operation, keys: &key)
    } catch { return require(!error.message.isEmpty && operation.isEmpty, "a rejected row leaves only a message") }
    operation.withBytes { bytes in
      guard let row = JSONPart(bytes)["row"]?.text else { fatalError("an operation has a row") }
      var encoder = RowEncoder()
      do throws(Rejection) {
        try encoder.appendRow(parser.table, json: row, part: 0..<row.count, key: 0..<key.count, to: &key)
      } catch { require(error.code == .tooLarge, "the server accepts a parsed row") }
    }
  }
}

/// An in-memory file with a descriptor.
private final class FileInMemory {
  let bytes: [UInt8]
  private let dialect: Dialect
  private let descriptor: Int32

  init(_ bytes: [UInt8], _ dialect: Dialect) {
    self.bytes = bytes
    self.dialect = dialect
    descriptor = memfd_create("import", 0)
    require(write(descriptor, bytes, bytes.count) == bytes.count, "a file in memory takes bytes")
  }

  deinit { close(descriptor) }

  func records(from start: FilePosition?) -> [(record: SourceRecord, end: FilePosition)] {
    lseek(descriptor, 0, SEEK_SET)
    var records: [(record: SourceRecord, end: FilePosition)] = []
    do throws(CommandError) {
      var reader = try RecordReader(descriptor: descriptor, dialect: dialect, readBytes: 4096)
      reader.fieldCount = 3
      if let start { try reader.seek(to: start) }
      var record = SourceRecord()
      while try reader.read(into: &record) == .record { records.append((record, reader.position)) }
    } catch { require(!dialect.format.isDelimited, "only a broken JSON array ends the reading") }
    return records
  }
}
