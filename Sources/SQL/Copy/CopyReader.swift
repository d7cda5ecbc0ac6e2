import FSEncoding
import FSSQLCatalog
import FSSQLExecutor
import FSSQLSession
import FSSQLTypes

/// Parses the data of COPY FROM into batches. The chunks from the client need not end with rows.
final class CopyReader: BatchSource {
  private let options: CopyOptions
  private let table: String
  private let columns: [ColumnDescriptor]
  private let ids: [ColumnID]
  private unowned let client: any SessionClient
  private let session: SessionState
  private let isNeverNull: [Bool]
  private let isNullIfQuoted: [Bool]

  private var tokenizer: CSVTokenizer
  private var chunk: [UInt8] = []
  private var offset = 0
  private var hasMoreChunks = true
  /// The bytes of the current row so far.
  private var rowBytes = 0
  private var line = 0
  private var isFinished = false

  /// The letters that stand for the bytes 8 to 13 after a backslash.
  static let controlLetters = Array("btnvfr".utf8)
  private static let batchBytesMax = 1 << 20

  init(
    _ options: CopyOptions, table: String, columns: [ColumnDescriptor], ids: [ColumnID], _ client: any SessionClient,
    _ session: SessionState
  ) throws {
    self.options = options
    self.table = table
    self.columns = columns
    self.ids = ids
    self.client = client
    self.session = session
    isNeverNull = try options.columns(columns.map(\.name), forcedBy: "force_not_null")
    isNullIfQuoted = try options.columns(columns.map(\.name), forcedBy: "force_null")
    tokenizer = CSVTokenizer(Self.dialect(of: options))
    try client.beginCopy(isInput: true, isBinary: options.format == .binary, columnCount: columns.count)
  }

  func read(wanted: Int) throws -> Batch? {
    var rows = [[Datum]]()
    var bytes = 0
    do {
      while !isFinished, rows.count < wanted, bytes < Self.batchBytesMax {
        line = line + 1
        rowBytes = 0
        guard let fields = try options.format == .binary ? binaryFields() : textFields() else {
          // Anything after the end marker is ignored.
          while hasMoreChunks { hasMoreChunks = try client.receiveCopyData() != nil }
          isFinished = true
          break
        }
        if line == 1, options.hasHeader { continue }
        rows.append(try values(fields))
        bytes += rows[rows.count - 1].reduce(0) { $0 + $1.byteCount }
      }
    } catch var error as SQLError {
      error.context = "COPY \(table), line \(line)" + (error.context ?? "")
      throw error
    }
    return rows.isEmpty ? nil : Batch(columns: ids, rows: rows)
  }

  private func values(_ fields: [[UInt8]?]) throws -> [Datum] {
    guard fields.count >= columns.count else {
      throw Self.badFormat("missing data for column \"\(columns[fields.count].name)\"")
    }
    return try zip(fields, columns).map { field, column in
      guard let field else { return .null }
      do {
        return options.format == .binary
          ? try BinaryFormat.parse(field, as: column.type)
          : try TextFormat.parse(field.validatedText(), as: column.type, modifier: column.modifier, session)
      } catch var error as SQLError {
        error.context = ", column \(column.name)"
        throw error
      }
    }
  }

  private static func badFormat(_ message: String) -> SQLError { SQLError(.badCopyFileFormat, message) }

  // MARK: - Bytes

  /// Waits for a byte to read. Returns false at the end of the input.
  private func awaitInput() throws -> Bool {
    while offset == chunk.count, hasMoreChunks { try receiveChunk() }
    return offset < chunk.count
  }

  /// Replaces the consumed part of `chunk` with the client's next chunk, if there is one.
  private func receiveChunk() throws {
    guard let next = try client.receiveCopyData() else {
      hasMoreChunks = false
      return
    }
    try SQLLimits.checkLength(rowBytes + chunk.count - offset)
    chunk = offset == chunk.count ? next : chunk[offset...] + next
    offset = 0
  }

  // MARK: - Text and CSV

  private static func dialect(of options: CopyOptions) -> CSVDialect {
    let isCSV = options.format == .csv
    return CSVDialect(
      delimiter: options.delimiter,
      quoting: isCSV ? CSVDialect.Quoting(quote: options.quote, escape: options.escape, start: .anywhere) : nil,
      backslashEscapes: isCSV ? nil : .postgres, lineBreaks: .any)
  }

  /// Returns nil at the end of the data.
  private func textFields() throws -> [[UInt8]?]? {
    guard try awaitInput() else { return nil }
    var fields: [[UInt8]?] = []
    var raw: [UInt8] = []
    while true {
      var value: [UInt8] = []
      raw.removeAll(keepingCapacity: true)
      let endsRow = try readField(into: &value, raw: &raw)
      if endsRow, fields.isEmpty, raw == [0x5C, 0x2E] { return nil }
      let position = fields.count
      let isHeader = line == 1 && options.hasHeader
      if position < columns.count {
        let isNull = raw == options.null ? !isNeverNull[position] : isNullIfQuoted[position] && value == options.null
        fields.append(isNull ? nil : value)
      } else if !isHeader, !columns.isEmpty || !raw.isEmpty {
        throw Self.badFormat("extra data after last expected column")
      }
      if endsRow { return fields }
    }
  }

  /// Reads a field and its terminator, and returns whether the field is the last of its row.
  ///
  /// `raw` is the spelling that is compared with the null string and the end marker. It has only the opening quote of
  /// a quoted section, and only the first two bytes of a backslash sequence.
  private func readField(into value: inout [UInt8], raw: inout [UInt8]) throws -> Bool {
    while true {
      let start = offset
      let token = chunk.withUnsafeBytes { tokenizer.next(in: $0, at: &offset, isAtEnd: !hasMoreChunks) }
      rowBytes += offset - start
      switch token {
      case .text(let range):
        value += chunk[range]
        raw += chunk[range]
      case .quotedText(let range): value += chunk[range]
      case .escaped(let byte):
        value.append(byte)
        raw += chunk[start..<start + 2]
      case .openingQuote, .unfinishedEscape: raw.append(chunk[start])
      case .closingQuote: break
      case .delimiter: return false
      case .lineBreak, .end: return true
      case .incomplete: try receiveChunk()
      case .unclosedQuote: throw Self.badFormat("unterminated CSV quoted field")
      }
    }
  }

  // MARK: - Binary

  private func take(count: Int) throws -> [UInt8] {
    try SQLLimits.checkLength(count)
    var bytes: [UInt8] = []
    while bytes.count < count {
      guard try awaitInput() else { throw Self.badFormat("unexpected EOF in COPY data") }
      let part = chunk[offset...].prefix(count - bytes.count)
      bytes += part
      (offset, rowBytes) = (offset + part.count, rowBytes + part.count)
    }
    return bytes
  }

  private func number<Number: FixedWidthInteger>(_: Number.Type) throws -> Int {
    Int(try take(count: MemoryLayout<Number>.size).withUnsafeBytes { $0.bigEndian(0, as: Number.self) })
  }

  private func binaryFields() throws -> [[UInt8]?]? {
    if line == 1 {
      guard try take(count: 13) == Array(CopyOptions.binaryHeader[..<13]) else {
        throw Self.badFormat("COPY file signature not recognized")
      }
      _ = try number(UInt16.self)
      _ = try take(count: number(UInt32.self))
    }
    guard try awaitInput(), case let count = try number(Int16.self), count != -1 else { return nil }
    guard count == columns.count else { throw Self.badFormat("row field count is \(count), expected \(columns.count)") }
    return try columns.map { _ in
      let length = try number(Int32.self)
      guard length >= -1 else { throw Self.badFormat("invalid field size") }
      return length == -1 ? nil : try take(count: length)
    }
  }
}
