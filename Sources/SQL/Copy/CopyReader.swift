import FSEncoding

/// Parses the data of COPY FROM into batches. The chunks from the client need not end with rows.
final class CopyReader {
  private let options: CopyOptions
  private let table: String
  private let columns: [ColumnDescriptor]
  private let ids: [ColumnID]
  private unowned let client: any SessionClient
  private let session: SessionState
  private let isNeverNull: [Bool]
  private let isNullIfQuoted: [Bool]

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
    (self.options, self.table, self.columns, self.ids, self.client, self.session) = (
      options, table, columns, ids, client, session
    )
    isNeverNull = try options.columns(columns.map(\.name), forcedBy: "force_not_null")
    isNullIfQuoted = try options.columns(columns.map(\.name), forcedBy: "force_null")
    try client.beginCopy(isInput: true, isBinary: options.format == .binary, columnCount: columns.count)
  }

  func read(wanted: Int) throws -> Batch? {
    var (rows, bytes) = ([[Datum]](), 0)
    do {
      while !isFinished, rows.count < wanted, bytes < Self.batchBytesMax {
        (line, rowBytes) = (line + 1, 0)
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

  /// Returns nil at the end of the input.
  private func peek() throws -> UInt8? {
    while offset == chunk.count {
      guard hasMoreChunks, let next = try client.receiveCopyData() else {
        hasMoreChunks = false
        return nil
      }
      try SQLLimits.checkLength(rowBytes)
      (chunk, offset) = (next, 0)
    }
    return chunk[offset]
  }

  private func take() throws -> UInt8? {
    guard let byte = try peek() else { return nil }
    (offset, rowBytes) = (offset + 1, rowBytes + 1)
    return byte
  }

  private func take(if matches: (UInt8) -> Bool) throws -> UInt8? { try peek().map(matches) == true ? try take() : nil }

  // MARK: - Text and CSV

  /// Returns nil at the end of the data.
  private func textFields() throws -> [[UInt8]?]? {
    guard try peek() != nil else { return nil }
    var (fields, raw, value) = ([[UInt8]?](), [UInt8](), [UInt8]())
    while true {
      let byte = try take()
      if let byte, byte != options.delimiter, byte != 10, byte != 13 {
        raw.append(byte)
        if options.format == .text, byte.is("\\") {
          guard let next = try take() else { continue }
          raw.append(next)
          value.append(try unescape(next))
        } else if options.format == .csv, byte == options.quote {
          try takeQuoted(into: &value)
        } else {
          value.append(byte)
        }
        continue
      }
      let endsRow = byte != options.delimiter
      if byte == 13 { _ = try take { $0 == 10 } }
      if endsRow, fields.isEmpty, raw == [0x5C, 0x2E] { return nil }
      let (position, isHeader) = (fields.count, line == 1 && options.hasHeader)
      if position < columns.count {
        let isNull = raw == options.null ? !isNeverNull[position] : isNullIfQuoted[position] && value == options.null
        fields.append(isNull ? nil : value)
      } else if !isHeader, !columns.isEmpty || !raw.isEmpty {
        throw Self.badFormat("extra data after last expected column")
      }
      if endsRow { return fields }
      raw.removeAll(keepingCapacity: true)
      value = []
    }
  }

  /// Decodes the escape sequence that starts with this byte after a backslash.
  private func unescape(_ first: UInt8) throws -> UInt8 {
    let (radix, digitsMax): (UInt8, Int) = first.is("x") ? (16, 2) : (8, first &- 0x30 < 8 ? 2 : 0)
    var (code, count) = (first.is("x") ? 0 : first &- 0x30, 0)
    while count < digitsMax, let digit = try take(if: { Hex.value($0) ?? radix < radix }).flatMap(Hex.value) {
      (code, count) = (code &* radix &+ digit, count + 1)
    }
    if count > 0 || radix == 8 && digitsMax > 0 { return code }
    return Self.controlLetters.firstIndex(of: first).map { UInt8($0 + 8) } ?? first
  }

  private func takeQuoted(into value: inout [UInt8]) throws {
    while true {
      guard let byte = try take() else { throw Self.badFormat("unterminated CSV quoted field") }
      if byte == options.escape, let next = try take(if: { $0 == options.quote || $0 == options.escape }) {
        value.append(next)
      } else if byte == options.quote {
        return
      } else {
        value.append(byte)
      }
    }
  }

  // MARK: - Binary

  private func take(count: Int) throws -> [UInt8] {
    try SQLLimits.checkLength(count)
    var bytes: [UInt8] = []
    while bytes.count < count {
      guard try peek() != nil else { throw Self.badFormat("unexpected EOF in COPY data") }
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
    guard try peek() != nil, case let count = try number(Int16.self), count != -1 else { return nil }
    guard count == columns.count else { throw Self.badFormat("row field count is \(count), expected \(columns.count)") }
    return try columns.map { _ in
      let length = try number(Int32.self)
      guard length >= -1 else { throw Self.badFormat("invalid field size") }
      return length == -1 ? nil : try take(count: length)
    }
  }
}
