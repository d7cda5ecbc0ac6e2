import FSEncoding
import FSSQLTypes

/// Finds the ends of the lines of COPY's text and CSV formats, by the rules of `CopyReadLineText` in PostgreSQL 15.
///
/// - The first line break decides whether all are LF, CR or CRLF.
/// - A line break is data after a backslash in the text format, and within quotes in CSV.
/// - `\.` before a line break ends the data. In CSV it must be the whole line.
///
/// The scanner remembers its position in an incomplete line, so a long line is scanned only once.
struct CopyLineScanner {
  struct Line {
    /// Without the line break.
    let length: Int
    /// With the line break.
    let consumed: Int
    /// Whether the data ends here. An empty last line is no row.
    let isLast: Bool
  }

  private enum LineBreak { case lineFeed, carriageReturn, both }

  /// What a special byte outside quotes means.
  private enum Step {
    case ends(Line)
    /// This many bytes belong to the line.
    case skips(Int)
    case needsInput
  }

  /// The number of the current line, from 1. It also counts the line breaks within quotes.
  private(set) var number = 1
  private let isCSV: Bool
  private let quote: UInt8
  private let escape: UInt8
  private var style: LineBreak?
  private var scanned = 0
  private var isQuoted = false

  init(_ options: CopyOptions) {
    isCSV = options.format == .csv
    quote = options.quote
    escape = options.escape
  }

  /// Continues with the next line, after the caller has consumed one.
  mutating func advance() {
    number += 1
    scanned = 0
  }

  /// Returns the line at the start of `bytes`, or nil if more input is needed. Throws 22P04.
  mutating func scan(_ bytes: UnsafeRawBufferPointer, isAtEnd: Bool) throws -> Line? {
    let special = isCSV ? quote : backslash
    while scanned < bytes.count {
      if isQuoted {
        guard skipQuoted(bytes, isAtEnd: isAtEnd) else { return nil }
        continue
      }
      let startsMarker = scanned == 0 && bytes[0] == backslash
      if !startsMarker {
        scanned = bytes.firstOffset(from: scanned, to: bytes.count) {
          $0.equal(to: lineFeed) | $0.equal(to: carriageReturn) | $0.equal(to: special)
        }
        guard scanned < bytes.count else { break }
      }
      switch try step(bytes, isAtEnd: isAtEnd) {
      case .ends(let line): return line
      case .skips(let count): scanned += count
      case .needsInput: return nil
      }
    }
    return isAtEnd ? Line(length: bytes.count, consumed: bytes.count, isLast: true) : nil
  }

  /// Returns the byte at a distance from the position, 0 after the end of the data, or nil if it has yet to arrive.
  private func peek(_ distance: Int, in bytes: UnsafeRawBufferPointer, isAtEnd: Bool) -> UInt8? {
    if scanned + distance < bytes.count { return bytes[scanned + distance] }
    return isAtEnd ? 0 : nil
  }

  /// Advances past the next special byte within quotes. Returns false if its meaning depends on further input.
  private mutating func skipQuoted(_ bytes: UnsafeRawBufferPointer, isAtEnd: Bool) -> Bool {
    let quote = quote
    let escape = escape
    let counted = style == .lineFeed ? lineFeed : carriageReturn
    scanned = bytes.firstOffset(from: scanned, to: bytes.count) {
      $0.equal(to: quote) | $0.equal(to: escape) | $0.equal(to: counted)
    }
    guard scanned < bytes.count else { return true }
    if bytes[scanned] == quote {
      // A doubled quote ends the section and starts another.
      isQuoted = false
    } else if bytes[scanned] == escape {
      guard let next = peek(1, in: bytes, isAtEnd: isAtEnd) else { return false }
      if next == quote || next == escape { scanned += 1 }
    } else {
      number += 1
    }
    scanned += 1
    return true
  }

  private mutating func step(_ bytes: UnsafeRawBufferPointer, isAtEnd: Bool) throws -> Step {
    let byte = bytes[scanned]
    if byte == lineFeed {
      guard style == nil || style == .lineFeed else { throw misplaced("newline", "\\n") }
      style = .lineFeed
      return .ends(Line(length: scanned, consumed: scanned + 1, isLast: false))
    }
    if byte == carriageReturn { return try stepAtCarriageReturn(bytes, isAtEnd: isAtEnd) }
    if isCSV, byte == quote {
      isQuoted = true
      return .skips(1)
    }
    guard let next = peek(1, in: bytes, isAtEnd: isAtEnd) else { return .needsInput }
    guard next.is(".") else { return .skips(isCSV ? 1 : 2) }
    return try stepAtEndMarker(bytes, isAtEnd: isAtEnd)
  }

  private mutating func stepAtCarriageReturn(_ bytes: UnsafeRawBufferPointer, isAtEnd: Bool) throws -> Step {
    var found = LineBreak.carriageReturn
    if style == nil || style == .both {
      guard let next = peek(1, in: bytes, isAtEnd: isAtEnd) else { return .needsInput }
      if next == lineFeed { found = .both }
    }
    guard style == nil || style == found else { throw misplaced("carriage return", "\\r") }
    style = found
    return .ends(Line(length: scanned, consumed: scanned + (found == .both ? 2 : 1), isLast: false))
  }

  /// The position is at `\.`. In CSV, these bytes are data unless a line break follows.
  private func stepAtEndMarker(_ bytes: UnsafeRawBufferPointer, isAtEnd: Bool) throws -> Step {
    let corrupt = "end-of-copy marker corrupt"
    let mismatched = "end-of-copy marker does not match previous newline style"
    var distance = 2
    if style == .both {
      guard let first = peek(distance, in: bytes, isAtEnd: isAtEnd) else { return .needsInput }
      guard first == carriageReturn else {
        if isCSV { return .skips(1) }
        throw SQLError(.badCopyFileFormat, first == lineFeed ? mismatched : corrupt)
      }
      distance += 1
    }
    guard let last = peek(distance, in: bytes, isAtEnd: isAtEnd) else { return .needsInput }
    guard last == lineFeed || last == carriageReturn else {
      if isCSV { return .skips(1) }
      throw SQLError(.badCopyFileFormat, corrupt)
    }
    guard style == nil || last == (style == .carriageReturn ? carriageReturn : lineFeed) else {
      throw SQLError(.badCopyFileFormat, mismatched)
    }
    return .ends(Line(length: scanned, consumed: scanned + distance + 1, isLast: true))
  }

  private func misplaced(_ name: String, _ sequence: String) -> SQLError {
    let form = isCSV ? "quoted CSV field" : "\"\(sequence)\""
    return SQLError(
      .badCopyFileFormat, "\(isCSV ? "unquoted" : "literal") \(name) found in data",
      hint: "Use \(form) to represent \(name).")
  }
}

var lineFeed: UInt8 { 0x0A }
var carriageReturn: UInt8 { 0x0D }
var backslash: UInt8 { 0x5C }
