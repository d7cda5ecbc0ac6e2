import FSEncoding
import FSVectors

/// The instructions of a scan program that read `jsonb` where it lies (Docs/Decisions/0373).
///
/// A column of *parts* has the words of strings in the block's arena, each of which should be the encoding of a value. Navigating
/// copies nothing. As with any kernel, false means that some row has no exact result, and damaged bytes are one reason for that.
enum DocumentKernels {
  /// A longer text has no result. This bounds the memory of the registers.
  private static var textBytesMax: Int { 1 << 10 }
  /// Searching a longer document for a pattern can take too long for the lane.
  private static var searchedBytesMax: Int { 16 << 10 }

  /// Finds the documents in some cells. The result has their words, as integers. Declines the text form, and large values.
  static func load(_ cells: CellColumn, _ rows: Rows, into result: ColumnVector) -> Bool {
    result.begin(.integer)
    guard cells.appendWords(rows, to: result) else { return false }
    let view = result.view
    for row in 0..<view.count where !view.isNull(at: row) {
      guard let document = StoredCell.document(cells.bytes(at: rows[row])) else { return false }
      result.set(word: word(of: document, in: cells.arena), at: row)
    }
    return true
  }

  /// Computes `member`, `element` or `step`. The result has the words of parts, as integers.
  static func navigate(
    _ opcode: ScanProgram.Opcode, _ parts: ColumnView, _ steps: ColumnView, into result: ColumnVector
  ) -> Bool {
    guard opcode == .element ? steps.type == .integer : steps.type == .bytes else { return false }
    let words = result.overwrite(.integer, count: parts.count)
    do throws(DocumentPart.Damage) {
      for row in 0..<parts.count {
        var found: DocumentPart?
        if !parts.isNull(at: row), !steps.isNull(at: row) {
          let part = try DocumentPart(parts.bytes(at: row))
          switch opcode {
          case .member: found = try part.member(steps.bytes(at: row))
          case .element: found = try part.element(Int(steps.word(at: row)))
          default: found = try part.following(steps.bytes(at: row))
          }
        }
        if let found { words[row] = word(of: found.bytes, in: parts.arena) } else { result.setNull(at: row) }
      }
    } catch { return false }
    return true
  }

  @inline(__always) private static func word(of bytes: UnsafeRawBufferPointer, in arena: UnsafeRawPointer) -> Int64 {
    ByteSpan.word(offset: (bytes.baseAddress ?? arena) - arena, length: bytes.count)
  }

  /// Computes `text`, or with `isLiteral` the opcode `literal`. A container would have to be printed, and has no result.
  static func text(of parts: ColumnView, isLiteral: Bool, into result: ColumnVector) -> Bool {
    result.begin(.bytes)
    for row in 0..<parts.count {
      guard !parts.isNull(at: row) else {
        result.appendNull()
        continue
      }
      guard let part = try? DocumentPart(parts.bytes(at: row)), part.payload.count <= textBytesMax else { return false }
      switch part.kind {
      case .string where !isLiteral, .number: result.append(bytes: part.payload)
      case .null where !isLiteral && part.payload.isEmpty: result.appendNull()
      case .boolean where part.payload.count == 1 && part.payload[0] <= 1:
        let text: StaticString = part.payload[0] == 1 ? "true" : "false"
        result.append(bytes: UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
      default: return false
      }
    }
    return true
  }

  static func hasKey(_ parts: ColumnView, _ keys: ColumnView, into result: ColumnVector) -> Bool {
    keys.type == .bytes
      && parts.combine(keys, to: .boolean, into: result) { part, key in
        (try? DocumentPart(parts.bytes(ofWord: part)).has(keys.bytes(ofWord: key))).map { $0 ? 1 : 0 }
      }
  }

  /// The pattern is a cell, or nil for null.
  static func contain(_ parts: ColumnView, _ pattern: [UInt8]?, into result: ColumnVector) -> Bool {
    guard let pattern else {
      result.begin(.boolean)
      result.appendNulls(count: parts.count)
      return true
    }
    return pattern.withBytes { cell in
      guard let wanted = try? StoredCell.document(cell).map({ try DocumentPart($0) }) else { return false }
      return parts.map(to: .boolean, into: result) { part in
        guard ByteSpan.length(part) <= searchedBytesMax else { return nil }
        return (try? DocumentPart(parts.bytes(ofWord: part)).contains(wanted) { _ in }).map { $0 ? 1 : 0 }
      }
    }
  }

  /// Computes `parseInteger`, `parseDecimal` or `parseBoolean`. Only the usual spellings have a result.
  static func parse(_ opcode: ScanProgram.Opcode, _ texts: ColumnView, into result: ColumnVector) -> Bool {
    guard texts.type == .bytes else { return false }
    switch opcode {
    case .parseInteger: return texts.map(to: .integer, into: result) { Int64(decimal: texts.bytes(ofWord: $0)) }
    case .parseBoolean:
      return texts.map(to: .boolean, into: result) { word in
        let text = texts.bytes(ofWord: word)
        return text.equals("true") ? 1 : text.equals("false") ? 0 : nil
      }
    default:
      result.begin(.decimal)
      for row in 0..<texts.count {
        guard !texts.isNull(at: row) else {
          result.appendNull()
          continue
        }
        guard let (coefficient, scale) = shortDecimal(texts.bytes(at: row)),
          result.append(coefficient: coefficient, scale: scale)
        else { return false }
      }
      return true
    }
  }
}
