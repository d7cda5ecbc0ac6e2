import FSEncoding
import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLTypes

/// Sends the rows of COPY TO, each in a message of its own.
///
/// Values are formatted straight into one reused line. Only a value that turns out to need escapes or quotes is copied again.
struct CopyWriter {
  private let options: CopyOptions
  private let client: any SessionClient
  private let progress: CopyProgress
  private let context: any TypeContext
  private var line: [UInt8] = []
  private var sentBytes = 0

  /// A larger line is freed after it has been sent.
  private static var retainedBytesMax: Int { 1 << 20 }

  init(_ options: CopyOptions, _ client: any SessionClient, _ progress: CopyProgress, _ context: any TypeContext) {
    self.options = options
    self.client = client
    self.progress = progress
    self.context = context
  }

  /// Returns the number of rows. `table` is nil for a query.
  mutating func write(_ started: StatementResult, of table: TableDescriptor?) throws -> Int {
    guard let columns = started.columns else {
      throw SQLError(.featureNotSupported, "COPY query must have a RETURNING clause")
    }
    let isBinary = options.format == .binary
    let isQuoted = try options.columns(columns.map(\.name), of: table, forcedBy: "force_quote")
    try client.beginCopy(isInput: false, isBinary: isBinary, columnCount: columns.count)
    if options.header != .absent { try sendHeader(columns) }
    // Drivers expect the binary header in one message with the first row.
    if isBinary { line = CopyOptions.binarySignature + [UInt8](repeating: 0, count: 8) }
    var result = started
    var count = 0
    while let rows = try result.nextRows(Batch.sizeMax, columns: columns, formats: isBinary ? .binary : .text, context)
    {
      for row in 0..<rows.count {
        if isBinary {
          line.appendBigEndian(Int16(columns.count))
          if let transcoder = options.transcoder {
            try rows.appendSized(row: row, to: &line, bytesMax: SQLLimits.messageBytesMax, transcoder)
          } else {
            try rows.appendSized(row: row, to: &line, bytesMax: SQLLimits.messageBytesMax)
          }
        } else {
          try appendLine(row, of: rows, isQuoted: isQuoted)
        }
        try send()
      }
      count += rows.count
      progress.update(bytes: sentBytes, rows: count)
    }
    if isBinary {
      line.appendBigEndian(Int16(-1))
      try send()
    }
    try client.endCopyOutput()
    return count
  }

  private mutating func send() throws {
    if let transcoder = options.transcoder, options.format != .binary { line = try transcoder.convert(line, .encoding) }
    try client.sendCopyData(line)
    sentBytes += line.count
    line.removeAll(keepingCapacity: line.count <= Self.retainedBytesMax)
  }

  private mutating func sendHeader(_ columns: [ResultColumn]) throws {
    for (position, column) in columns.enumerated() {
      if position > 0 { line.append(options.delimiter) }
      let start = line.count
      line += column.name.utf8
      protectField(from: start, isQuoted: false, isAlone: columns.count == 1)
    }
    line.append(lineFeed)
    try send()
  }

  private mutating func appendLine(_ row: Int, of rows: ResultRows, isQuoted: [Bool]) throws {
    for column in isQuoted.indices {
      if column > 0 { line.append(options.delimiter) }
      guard !rows.isNull(row: row, column: column) else {
        options.null.withBytes { line.appendBytes($0) }
        continue
      }
      let start = line.count
      try rows.append(row: row, column: column, to: &line)
      protectField(from: start, isQuoted: isQuoted[column], isAlone: isQuoted.count == 1)
      guard line.count <= SQLLimits.messageBytesMax else {
        throw SQLError(.programLimitExceeded, "a row of COPY data is longer than \(SQLLimits.messageBytesMax) bytes")
      }
    }
    // Only typed storage can hold such text. A client would drop the rest of the line, and join it with the next.
    guard line.withBytes({ $0.offset(of: 0, from: 0) == $0.count }) else {
      throw SQLError(
        .characterNotInRepertoire, "cannot copy a row whose text contains the character U+0000",
        hint: "Change the row, or export the table with fscluster export.")
    }
    line.append(lineFeed)
  }

  /// Escapes or quotes the value at the end of the line, if that is necessary.
  private mutating func protectField(from start: Int, isQuoted: Bool, isAlone: Bool) {
    let isCSV = options.format == .csv
    let isNeeded = line.withBytes { bytes in
      let field = bytes.rest(start)
      return isCSV ? isQuoted || needsQuotes(field, isAlone: isAlone) : nextEscape(in: field, from: 0) < field.count
    }
    guard isNeeded else { return }
    let value = Array(line[start...])
    line.removeLast(value.count)
    value.withBytes { if isCSV { appendQuoted($0) } else { appendEscaped($0) } }
  }

  // MARK: - Text

  /// The bytes 8 to 13 are written as a backslash and a letter.
  private func nextEscape(in field: UnsafeRawBufferPointer, from start: Int) -> Int {
    let delimiter = options.delimiter
    return field.firstOffset(from: start, to: field.count) { block in
      block.within(8...13) | block.equal(to: backslash) | block.equal(to: delimiter)
    }
  }

  private mutating func appendEscaped(_ field: UnsafeRawBufferPointer) {
    let letters: StaticString = "btnvfr"
    var start = 0
    while case let stop = nextEscape(in: field, from: start), stop < field.count {
      let byte = field[stop]
      line.appendFields(bytesMax: stop - start + 2) { fields in
        fields.writeBytes(field.part(start, stop - start))
        fields.write(backslash)
        fields.write(byte &- 8 < 6 ? letters.utf8Start[Int(byte) - 8] : byte)
      }
      start = stop + 1
    }
    line.appendBytes(field.rest(start))
  }

  // MARK: - CSV

  /// Without quotes, the value would be read as null, as the end marker, or as more than one field.
  private func needsQuotes(_ field: UnsafeRawBufferPointer, isAlone: Bool) -> Bool {
    if isAlone && field.equals("\\.") || options.null.withBytes({ field.equals($0) }) { return true }
    let delimiter = options.delimiter
    let quote = options.quote
    let stop = field.firstOffset(from: 0, to: field.count) { block in
      let breaks = block.equal(to: lineFeed) | block.equal(to: carriageReturn)
      return breaks | block.equal(to: delimiter) | block.equal(to: quote)
    }
    return stop < field.count
  }

  private mutating func appendQuoted(_ field: UnsafeRawBufferPointer) {
    let quote = options.quote
    let escape = options.escape
    line.append(quote)
    var start = 0
    while start < field.count {
      let stop = field.firstOffset(from: start, to: field.count) { $0.equal(to: quote) | $0.equal(to: escape) }
      line.appendBytes(field.part(start, stop - start))
      if stop < field.count { line += [escape, field[stop]] }
      start = stop + 1
    }
    line.append(quote)
  }
}
