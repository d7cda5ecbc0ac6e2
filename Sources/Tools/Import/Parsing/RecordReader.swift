import FSAdmin
import Glibc

/// Splits a stream into records.
///
/// **Invariants.** Every byte of the input belongs to exactly one record, except for line breaks, empty lines, a byte order mark
/// and the punctuation of a JSON array. A malformed delimited record costs only its first line: reading continues on the next one.
package struct RecordReader {
  package enum Result {
    case record, end
    /// A pipe has no complete record yet.
    case pending
  }

  /// Fits the largest row and key of the API, even if JSON escapes every byte with six.
  static let recordBytesMax = 8 << 20
  private static let byteOrderMark: [UInt8] = [0xEF, 0xBB, 0xBF]

  package let dialect: Dialect
  /// The number of fields in a row, once the header is known.
  var fieldCount: Int?
  /// Where the next record starts.
  package private(set) var position = FilePosition()

  private let descriptor: Int32
  private let readBytes: Int
  private var buffer: [UInt8] = []
  /// The index in `buffer` of `position`.
  private var start = 0
  private var isAtEnd = false
  private var isJSONArray = false
  private var isArrayClosed = false

  /// Reads from the start of a stream, at most `readBytes` at a time. Does not close `descriptor`.
  init(descriptor: Int32, dialect: Dialect, readBytes: Int = 256 << 10) throws(CommandError) {
    self.descriptor = descriptor
    self.dialect = dialect
    self.readBytes = readBytes
    while buffer.count < Self.byteOrderMark.count, !isAtEnd { try fill() }
    if buffer.starts(with: Self.byteOrderMark) { consume(Self.byteOrderMark.count) }
    guard dialect.format == .json || dialect.format == .sqliteJSON else { return }
    while !skip(while: ASCII.isWhitespace), !isAtEnd { try fill() }
    isJSONArray = start < buffer.count && buffer[start] == UInt8(ascii: "[")
  }

  /// Continues at an earlier value of `position`. The stream must be a regular file.
  package mutating func seek(to position: FilePosition) throws(CommandError) {
    guard lseek(descriptor, off_t(clamping: position.offset), SEEK_SET) >= 0 else {
      throw .usage("the input cannot be read a second time")
    }
    self.position = position
    (buffer, start, isAtEnd, isArrayClosed) = ([], 0, false, false)
  }

  /// Fills `record` with the next record. Returns `pending` only if `mayBlock` is false. Throws if the rest cannot be read.
  package mutating func read(into record: inout SourceRecord, mayBlock: Bool = true) throws(CommandError) -> Result {
    while true {
      if skipSeparators() {
        if try take(into: &record) {
          if isBlank(record) { continue }
          return .record
        }
      } else if isAtEnd {
        guard !isJSONArray || isArrayClosed else {
          throw .failed("the JSON array is not closed: the file is truncated")
        }
        return .end
      }
      var request = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
      guard mayBlock || poll(&request, 1, 0) != 0 else { return .pending }
      try fill()
    }
  }

  /// In a file with one column, an empty line is a row.
  private func isBlank(_ record: SourceRecord) -> Bool {
    guard record.error == nil else { return false }
    return dialect.format.isDelimited
      ? record.bytes.isEmpty && fieldCount != 1 : record.bytes.allSatisfy(ASCII.isWhitespace)
  }

  /// Returns whether the buffer holds the start of a record.
  private mutating func skipSeparators() -> Bool {
    guard isJSONArray else { return start < buffer.count }
    var isClosed = isArrayClosed
    defer { isArrayClosed = isClosed }
    return skip { byte in
      if !ASCII.isWhitespace(byte) { isClosed = byte == UInt8(ascii: "]") }
      return ASCII.isWhitespace(byte) || isClosed || byte == ASCII.comma || byte == UInt8(ascii: "[")
    }
  }

  /// Returns whether the buffer holds a byte that was not skipped.
  private mutating func skip(while isSkipped: (UInt8) -> Bool) -> Bool {
    consume((buffer[start...].firstIndex { !isSkipped($0) } ?? buffer.count) - start)
    return start < buffer.count
  }

  /// Returns false if more input is needed.
  private mutating func take(into record: inout SourceRecord) throws(CommandError) -> Bool {
    (record.line, record.error, record.mayHideRows) = (position.line, nil, false)
    let isWindowFull = buffer.count - start > Self.recordBytesMax
    var scan = buffer.withBytes { all in
      let window = all.slice(start..<min(all.count, start + Self.recordBytesMax))
      return self.scan(window, isAtEnd: isAtEnd && !isWindowFull, into: &record)
    }
    if scan == .incomplete, isWindowFull {
      let hint = dialect.hasQuotes ? ", or opens a quote that is not closed" : ""
      scan = .malformed("the row is longer than \(Self.recordBytesMax >> 20) MiB\(hint)")
    }
    switch scan {
    case .incomplete: return false
    case .malformed(let reason):
      guard !isJSONArray else { throw .failed("line \(record.line): \(reason); the rest of the array cannot be read") }
      return try takeLine(into: &record, error: reason)
    case .complete(let length, let consumed):
      copy(length, into: &record)
      record.lineCount = 1 + lineBreaks(in: length)
      record.mayHideRows = record.lineCount > 1 && linesLookLikeRows(record)
      if record.mayHideRows, record.fields.count != fieldCount {
        return try takeLine(into: &record, error: "a field opens a quote that is not closed on this line")
      }
      advance(consumed, lines: record.lineCount - (consumed > length ? 0 : 1))
      return true
    }
  }

  private func scan(_ bytes: Bytes, isAtEnd: Bool, into record: inout SourceRecord) -> RecordScan {
    if isJSONArray { return Self.scanElement(bytes, isAtEnd: isAtEnd) }
    if dialect.format.isDelimited {
      var scanner = DelimitedScanner(dialect, bytes: bytes, isAtEnd: isAtEnd)
      return scanner.scan(into: &record)
    }
    guard let end = Self.firstLineFeed(in: bytes) else {
      return isAtEnd ? .complete(length: bytes.count, consumed: bytes.count) : .incomplete
    }
    return .complete(length: end > 0 && bytes[end - 1] == ASCII.carriageReturn ? end - 1 : end, consumed: end + 1)
  }

  /// Finds the end of an object by its braces. The row parser validates it.
  private static func scanElement(_ bytes: Bytes, isAtEnd: Bool) -> RecordScan {
    guard bytes[0] == UInt8(ascii: "{") else { return .malformed("an element of the array is not an object") }
    var (index, depth, isInString) = (0, 0, false)
    while index < bytes.count {
      switch Unicode.Scalar(bytes[index]) {
      case "\"": isInString.toggle()
      case "\\": index += 1
      case "\n" where isInString: return .malformed("a JSON string is not closed")
      case "{" where !isInString: depth += 1
      case "}" where !isInString: depth -= 1
      default: break
      }
      index += 1
      if depth == 0 { return .complete(length: index, consumed: index) }
    }
    return isAtEnd ? .malformed("a JSON object is not closed") : .incomplete
  }

  private func linesLookLikeRows(_ record: SourceRecord) -> Bool {
    guard dialect.format == .csv, let fieldCount, fieldCount > 1 else { return false }
    return record.bytes.split(separator: ASCII.lineFeed, omittingEmptySubsequences: false).allSatisfy { line in
      line.count { $0 == dialect.delimiter } == fieldCount - 1
    }
  }

  /// Makes a malformed record of one line. Returns false if more input is needed.
  private mutating func takeLine(into record: inout SourceRecord, error: String) throws(CommandError) -> Bool {
    var end = nextLineFeed()
    let length = end ?? buffer.count - start
    let isOversized = length > Self.recordBytesMax
    guard end != nil || isAtEnd || isOversized else { return false }
    copy(isOversized ? 200 : length, into: &record)
    (record.error, record.lineCount, record.mayHideRows, record.fields, record.content) = (error, 1, false, [], [])
    while end == nil, !isAtEnd {
      advance(buffer.count - start, lines: 0)
      try fill()
      end = nextLineFeed()
    }
    advance(end.map { $0 + 1 } ?? buffer.count - start, lines: end == nil ? 0 : 1)
    return true
  }

  // MARK: The buffer

  private static func firstLineFeed(in bytes: Bytes) -> Int? {
    guard let base = bytes.baseAddress, let found = memchr(base, Int32(ASCII.lineFeed), bytes.count) else { return nil }
    return UnsafeRawPointer(found) - base
  }

  private func nextLineFeed() -> Int? { buffer.withBytes { Self.firstLineFeed(in: $0.slice(start..<$0.count)) } }

  private func lineBreaks(in count: Int) -> Int {
    buffer.withBytes { bytes in
      var (from, lines) = (start, 0)
      while let index = Self.firstLineFeed(in: bytes.slice(from..<start + count)) {
        (from, lines) = (from + index + 1, lines + 1)
      }
      return lines
    }
  }

  private func copy(_ count: Int, into record: inout SourceRecord) {
    record.bytes.removeAll(keepingCapacity: true)
    buffer.withBytes { record.bytes.append(contentsOf: $0.slice(start..<start + count)) }
  }

  private mutating func consume(_ count: Int) { advance(count, lines: lineBreaks(in: count)) }

  private mutating func advance(_ count: Int, lines: Int) {
    start += count
    position.offset += UInt64(count)
    position.line += lines
  }

  private mutating func fill() throws(CommandError) {
    buffer.removeSubrange(..<start)
    start = 0
    let (count, code) = withUnsafeTemporaryAllocation(of: UInt8.self, capacity: readBytes) { scratch in
      let (count, code) = (Glibc.read(descriptor, scratch.baseAddress, scratch.count), errno)
      buffer.append(contentsOf: UnsafeBufferPointer(rebasing: scratch[..<max(count, 0)]))
      return (count, code)
    }
    guard count >= 0 || code == EINTR else {
      throw .failed("cannot read the input: \(String(cString: strerror(code)))")
    }
    isAtEnd = count == 0
  }
}
