import FSEncoding
import FSSQLExecutor
import FSSQLStorage
import FSSQLTypes

/// Splits COPY's binary format into fields, which stay where they are in the input. Numbers are big-endian.
///
///     header    signature | flags (4) | length (4) | that many bytes, which are ignored
///     row       number of fields (2) | for each field: length (4), or -1 for null | that many bytes
///     trailer   -1 (2)
final class BinaryCopyDecoder: CopyDecoder {
  private enum State {
    case header
    case headerExtension(remaining: Int)
    case rows
    case afterTrailer
  }

  private let input: CopyInput
  private let locator: CopyLocator
  private let width: Int
  private var state = State.header
  private(set) var line = 1

  init(_ input: CopyInput, _ locator: CopyLocator) {
    self.input = input
    self.locator = locator
    width = locator.columns.count
  }

  func decode(into batch: inout FieldBatch, rowsMax: Int) throws -> Bool {
    guard try skipHeader() else { return true }
    while batch.count < rowsMax {
      let bytes = input.bytes
      // Like PostgreSQL, this accepts data without a trailer.
      guard bytes.count >= 2 else { return !input.isAtEnd }
      let count = Int(bytes.bigEndian(0, as: Int16.self))
      guard count != -1 else {
        input.consume(2)
        state = .afterTrailer
        return false
      }
      guard count == width else {
        throw locator.locate(Self.badFormat("row field count is \(count), expected \(width)"), line: line)
      }
      let first = batch.fields.count
      batch.origins.append(FieldBatch.Origin(line: line, text: nil))
      guard let length = try appendFields(bytes, to: &batch.fields) else {
        batch.origins.removeLast()
        batch.fields.removeLast(batch.fields.count - first)
        return true
      }
      input.consume(length)
      batch.count += 1
      line += 1
    }
    return true
  }

  func finish() throws {
    guard case .afterTrailer = state else { return }
    while input.bytes.isEmpty, !input.isAtEnd { try input.receive() }
    guard input.bytes.isEmpty else { throw Self.badFormat("received copy data after EOF marker") }
  }

  private static func badFormat(_ message: String) -> SQLError { SQLError(.badCopyFileFormat, message) }

  /// Returns false if more input is needed.
  private func skipHeader() throws -> Bool {
    if case .header = state {
      let length = CopyOptions.binarySignature.count + 8
      guard input.bytes.count >= length || input.isAtEnd else { return false }
      state = .headerExtension(remaining: try Self.extensionLength(in: input.bytes))
      input.consume(length)
    }
    guard case .headerExtension(let remaining) = state else { return true }
    let count = min(remaining, input.bytes.count)
    input.consume(count)
    guard count == remaining else {
      guard !input.isAtEnd else { throw Self.badFormat("invalid COPY file header (wrong length)") }
      state = .headerExtension(remaining: remaining - count)
      return false
    }
    state = .rows
    return true
  }

  private static func extensionLength(in header: UnsafeRawBufferPointer) throws -> Int {
    guard header.starts(with: CopyOptions.binarySignature) else {
      throw badFormat("COPY file signature not recognized")
    }
    let rest = header.rest(CopyOptions.binarySignature.count)
    guard rest.count >= 4 else { throw badFormat("invalid COPY file header (missing flags)") }
    let criticalFlags = rest.bigEndian(0, as: UInt16.self)
    guard criticalFlags & 1 == 0 else { throw badFormat("invalid COPY file header (WITH OIDS)") }
    guard criticalFlags == 0 else { throw badFormat("unrecognized critical flags in COPY file header") }
    guard rest.count >= 8, case let length = rest.bigEndian(4, as: Int32.self), length >= 0 else {
      throw badFormat("invalid COPY file header (missing length)")
    }
    return Int(length)
  }

  /// Appends the fields of the row at the start of `bytes`, and returns its length. Returns nil if more input is needed.
  private func appendFields(_ bytes: UnsafeRawBufferPointer, to fields: inout [UnsafeRawBufferPointer?]) throws -> Int?
  {
    var offset = 2
    for column in 0..<width {
      guard offset + 4 <= bytes.count else { return try incomplete(column) }
      let length = Int(bytes.bigEndian(offset, as: Int32.self))
      offset += 4
      guard length >= -1 else { throw locator.locate(Self.badFormat("invalid field size"), line: line, column: column) }
      guard offset + length <= bytes.count else { return try incomplete(column) }
      fields.append(length == -1 ? nil : bytes.part(offset, length))
      offset += max(length, 0)
    }
    return offset
  }

  private func incomplete(_ column: Int) throws -> Int? {
    guard input.isAtEnd else { return nil }
    throw locator.locate(Self.badFormat("unexpected EOF in COPY data"), line: line, column: column)
  }
}
