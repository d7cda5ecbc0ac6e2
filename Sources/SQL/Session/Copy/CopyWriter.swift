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
  private let escaper: CopyEscaper
  private var line: [UInt8] = []
  private var sentBytes = 0

  /// A larger line is freed after it has been sent.
  private static var retainedBytesMax: Int { 1 << 20 }

  init(_ options: CopyOptions, _ client: any SessionClient, _ progress: CopyProgress, _ context: any TypeContext) {
    self.options = options
    self.client = client
    self.progress = progress
    self.context = context
    escaper = CopyEscaper(options)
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
      try escaper.protect(&line, from: start, isQuoted: false, isAlone: columns.count == 1)
    }
    line.append(lineFeed)
    try send()
  }

  private mutating func appendLine(_ row: Int, of rows: ResultRows, isQuoted: [Bool]) throws {
    for column in isQuoted.indices {
      if column > 0 { line.append(options.delimiter) }
      let start = line.count
      guard try rows.append(row: row, column: column, to: &line) else {
        options.null.withBytes { line.appendBytes($0) }
        continue
      }
      try escaper.protect(&line, from: start, isQuoted: isQuoted[column], isAlone: isQuoted.count == 1)
      guard line.count <= SQLLimits.messageBytesMax else {
        throw SQLError(.programLimitExceeded, "a row of COPY data is longer than \(SQLLimits.messageBytesMax) bytes")
      }
    }
    line.append(lineFeed)
  }
}
