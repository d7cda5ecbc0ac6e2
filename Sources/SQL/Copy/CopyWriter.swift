import FSEncoding
import FSSQLExecutor
import FSSQLSession
import FSSQLTypes

/// Sends the rows of COPY TO.
struct CopyWriter {
  private let options: CopyOptions
  private let client: any SessionClient
  private let session: SessionState

  init(_ options: CopyOptions, _ client: any SessionClient, _ session: SessionState) {
    self.options = options
    self.client = client
    self.session = session
  }

  /// Returns the number of rows.
  func write(_ started: StatementResult) throws -> Int {
    guard let columns = started.columns else {
      throw SQLError(.featureNotSupported, "COPY query must have a RETURNING clause")
    }
    let isQuoted = try options.columns(columns.map(\.name), forcedBy: "force_quote")
    try client.beginCopy(isInput: false, isBinary: options.format == .binary, columnCount: columns.count)
    if options.hasHeader {
      try client.sendCopyData(line(columns.map { Array($0.name.utf8) }, isQuoted: columns.map { _ in false }))
    }
    // Drivers expect the binary header in one message with the first row.
    var result = started
    var count = 0
    var header = options.format == .binary ? CopyOptions.binaryHeader : []
    while let batch = try result.next(Batch.sizeMax) {
      for row in (0..<batch.count).lazy.map(batch.vectors.row) {
        guard options.format == .binary else {
          try client.sendCopyData(
            line(TextFormat.formatAll(row, as: columns.map(\.type), session), isQuoted: isQuoted))
          continue
        }
        header.appendBigEndian(Int16(columns.count))
        for (value, column) in zip(row, columns) {
          try BinaryFormat.appendSized(value, as: column.type, to: &header)
          try SQLLimits.checkLength(header.count)
        }
        try client.sendCopyData(header)
        header = []
      }
      count += batch.count
    }
    if options.format == .binary { try client.sendCopyData(header + [0xFF, 0xFF]) }
    try client.endCopyOutput()
    return count
  }

  private func line(_ fields: [[UInt8]?], isQuoted: [Bool]) -> [UInt8] {
    let texts = zip(fields, isQuoted).map { field, isQuoted -> [UInt8] in
      guard let field else { return options.null }
      return options.format == .text
        ? escaped(field) : quoted(field, always: isQuoted || fields.count == 1 && field == [0x5C, 0x2E])
    }
    return Array(texts.joined(separator: [options.delimiter])) + [10]
  }

  private func escaped(_ field: [UInt8]) -> [UInt8] {
    var out: [UInt8] = []
    for byte in field {
      let isControl = (8...13).contains(byte)
      if isControl || byte.is("\\") || byte == options.delimiter { out.append(0x5C) }
      out.append(isControl ? CopyReader.controlLetters[Int(byte) - 8] : byte)
    }
    return out
  }

  private func quoted(_ field: [UInt8], always: Bool) -> [UInt8] {
    guard
      always || field == options.null
        || field.contains(where: { $0 == options.delimiter || $0 == options.quote || $0 == 10 || $0 == 13 })
    else { return field }
    return [options.quote]
      + field.flatMap { $0 == options.quote || $0 == options.escape ? [options.escape, $0] : [$0] } + [options.quote]
  }
}
