import FSEncoding
import FSSQLTypes
import FSVectors

// The kernels of text. None depends on a collation, so those that map case decline all but ASCII.
// They decline results longer than `SQLLimits.typedValueBytesMax`.

extension ScalarKernel {
  static func forText(_ name: String, _ parameters: [SQLType]) -> ScalarKernel? {
    guard parameters[0] == .text || parameters[0] == .bpchar else { return nil }
    switch name {
    case "~~", "!~~": return matching(isNegated: name == "!~~")
    case "~~*", "!~~*": return matchingAnyCase(isNegated: name == "!~~*")
    case "lower", "upper":
      return ScalarKernel { operands, result, _ in
        mapCase(of: operands[0], from: name == "lower" ? "A" : "a", into: result)
      }
    case "length", "char_length", "character_length": return parameters.count == 1 ? length : nil
    case "substr", "substring": return parameters.dropFirst().allSatisfy { $0 == .int4 } ? substring : nil
    case "||": return parameters == [.text, .text] ? concatenation : nil
    default: return nil
    }
  }

  private static func matching(isNegated: Bool) -> ScalarKernel {
    ScalarKernel { operands, result, work in
      guard operands[1].constantWord != nil, let pattern = LikeKernel(pattern: operands[1].bytes(at: 0)) else {
        return false
      }
      work.charge(work: operands[0].count * pattern.stepsPerByteMax)
      pattern.apply(operands[0], isNegated: isNegated, into: result)
      return true
    }
  }

  private static func matchingAnyCase(isNegated: Bool) -> ScalarKernel {
    ScalarKernel { operands, result, context in
      let lowered = ColumnVector()
      guard let written = operands[1].constantBytes, written.withBytes({ $0.isPlainASCII }),
        let pattern = written.lowercasedText.withBytes({ LikeKernel(pattern: $0) }),
        mapCase(of: operands[0], from: "A", into: lowered)
      else { return false }
      context.charge(work: operands[0].count * pattern.stepsPerByteMax)
      withExtendedLifetime(lowered) { pattern.apply(lowered.view, isNegated: isNegated, into: result) }
      return true
    }
  }

  /// Changes the case of the 26 letters that start at `first`. Returns false unless all the text is ASCII.
  private static func mapCase(of text: ColumnView, from first: Unicode.Scalar, into result: ColumnVector) -> Bool {
    let first = UInt8(ascii: first)
    result.begin(.bytes)
    for row in 0..<text.count {
      guard !text.isNull(at: row) else {
        result.appendNull()
        continue
      }
      let bytes = text.bytes(at: row)
      guard bytes.isPlainASCII else { return false }
      let (start, offset) = result.extendArena(by: bytes.count)
      let target = UnsafeMutableRawBufferPointer(start: start, count: bytes.count)
      for index in 0..<bytes.count { target[index] = bytes[index] ^ (bytes[index] &- first < 26 ? 0x20 : 0) }
      result.append(word: ByteSpan.word(offset: offset, length: bytes.count))
    }
    return true
  }

  /// The casts between text and exact numbers. They decline a text that is not in the usual form.
  static func forNumberText(from source: SQLType, to target: SQLType) -> ScalarKernel? {
    if source.isInteger, target == .text || target == .varchar {
      return ScalarKernel { operands, result, _ in
        operands[0].mapToText(into: result) { row, out in
          appendInt64(operands[0].word(at: row), to: &out)
          return true
        }
      }
    }
    guard source == .text || source == .varchar, target.isInteger || target == .numeric else { return nil }
    return ScalarKernel { operands, result, _ in
      let text = operands[0]
      guard target.isInteger else { return text.mapToDecimal(into: result) { Numeric(canonical: text.bytes(at: $0)) } }
      return text.map(to: .integer, into: result) { (word: Int64) -> Int64? in
        TextFormat.plainInteger(
          UnsafeRawBufferPointer(start: text.arena + ByteSpan.offset(word), count: ByteSpan.length(word)), as: target)
      }
    }
  }

  /// Returns the kernel of a cast from text to a type other than the exact numbers. It accepts only the usual spellings.
  static func forParsing(_ source: SQLType, as target: SQLType) -> ScalarKernel? {
    func parsing(to type: VectorType, _ parse: @escaping @Sendable (UnsafeRawBufferPointer) -> Int64?) -> ScalarKernel {
      ScalarKernel { operands, result, _ in
        let text = operands[0]
        return text.map(to: type, into: result) { parse(text.bytes(ofWord: $0)) }
      }
    }
    guard source == .text || source == .varchar else { return nil }
    switch target {
    case .bool: return parsing(to: .boolean) { CanonicalText.boolean($0).map { $0 ? 1 : 0 } }
    case .float8: return parsing(to: .float) { CanonicalText.float($0, isSingle: false)?.word }
    case .date: return parsing(to: .integer) { CanonicalText.date($0) }
    case .timestamp, .timestamptz:
      let hasZone = target == .timestamptz
      return parsing(to: .integer) { CanonicalText.timestamp($0, hasZone: hasZone, fractionDigitsMax: 6) }
    default: return nil
    }
  }

  private static var length: ScalarKernel {
    ScalarKernel { operands, result, _ in
      let text = operands[0]
      return text.map(to: .integer, into: result) { (word: Int64) -> Int64? in
        let start = text.arena + ByteSpan.offset(word)
        return Int64(UnsafeRawBufferPointer(start: start, count: text.significantLength(of: word)).characterCount)
      }
    }
  }

  private static var substring: ScalarKernel {
    ScalarKernel { operands, result, _ in
      let text = operands[0]
      let starts = operands[1]
      let counts = operands.count > 2 ? operands[2] : nil
      result.begin(.bytes)
      for row in 0..<text.count {
        guard !text.isNull(at: row), !starts.isNull(at: row), counts?.isNull(at: row) != true else {
          result.appendNull()
          continue
        }
        let bytes = text.bytes(at: row)
        let before = Int(starts.word(at: row)) - 1
        let first = offset(in: bytes, after: before, from: 0)
        var end = bytes.count
        if let count = counts?.word(at: row) {
          guard count >= 0 else { return false }
          end = offset(in: bytes, after: Int(count) + min(before, 0), from: first)
        }
        result.append(bytes: UnsafeRawBufferPointer(rebasing: bytes[first..<end]))
      }
      return true
    }
  }

  /// Returns the offset that lies some characters after `start`, or the end of the text.
  private static func offset(in text: UnsafeRawBufferPointer, after characters: Int, from start: Int) -> Int {
    var offset = start
    var remaining = characters
    while remaining > 0, offset < text.count {
      offset += 1
      while offset < text.count, !text[offset].startsCharacter { offset += 1 }
      remaining -= 1
    }
    return offset
  }

  private static var concatenation: ScalarKernel {
    ScalarKernel { operands, result, _ in
      let left = operands[0]
      let right = operands[1]
      result.begin(.bytes)
      for row in 0..<left.count {
        if left.isNull(at: row) || right.isNull(at: row) {
          result.appendNull()
        } else if !append(left.bytes(at: row), right.bytes(at: row), to: result) {
          return false
        }
      }
      return true
    }
  }

  /// Declines a value that would have to be truncated.
  static func forTextCast(from source: SQLType, to target: SQLType, modifier: Int32) -> ScalarKernel {
    let length = modifier < 0 ? nil : Int(modifier) - 4
    let pads = target == .bpchar && length != nil
    let spaces = [UInt8](repeating: 0x20, count: pads ? SQLLimits.typedValueBytesMax : 0)
    return ScalarKernel { operands, result, _ in
      let text = operands[0]
      result.begin(target == .bpchar ? .padded : .bytes)
      return spaces.withUnsafeBytes { (spaces: UnsafeRawBufferPointer) -> Bool in
        for row in 0..<text.count {
          guard !text.isNull(at: row) else {
            result.appendNull()
            continue
          }
          let bytes = source == target ? text.bytes(at: row) : text.unpaddedBytes(at: row)
          var padding = 0
          if let length, pads || bytes.count > length {
            let missing = length - bytes.characterCount
            guard missing >= 0 else { return false }
            if pads { padding = missing }
          }
          guard padding <= spaces.count,
            append(bytes, UnsafeRawBufferPointer(rebasing: spaces[..<padding]), to: result)
          else { return false }
        }
        return true
      }
    }
  }

  /// Appends one string that consists of two parts. Returns false if it is too long.
  private static func append(_ first: UnsafeRawBufferPointer, _ second: UnsafeRawBufferPointer, to result: ColumnVector)
    -> Bool
  {
    let length = first.count + second.count
    guard length <= SQLLimits.typedValueBytesMax else { return false }
    let (start, offset) = result.extendArena(by: length)
    if let source = first.baseAddress { ByteSpan.copy(from: source, to: start, count: first.count) }
    if let source = second.baseAddress { ByteSpan.copy(from: source, to: start + first.count, count: second.count) }
    result.append(word: ByteSpan.word(offset: offset, length: length))
    return true
  }
}
