// Appends JSON to a byte buffer.

/// Appends `text`, valid UTF-8, as a JSON string with its quotes. Only quote, backslash and control characters are
/// escaped.
package func appendJSONString(_ text: UnsafeRawBufferPointer, to out: inout [UInt8]) {
  var isPlain = false
  out.appendFields(bytesMax: text.count + 2) { isPlain = $0.writeJSONString(ifPlain: text) }
  if !isPlain { appendJSONString(escaping: text, to: &out) }
}

/// Whether the text has a quote, a backslash or a control character.
@inlinable @inline(__always) package func needsJSONEscapes(_ text: UnsafeRawBufferPointer) -> Bool {
  text.firstOffset(from: 0, to: text.count, where: needEscapes) < text.count
}

extension FieldWriter {
  /// Writes `text` in quotes. Returns false, and writes nothing, if it needs escapes.
  @inlinable @inline(__always) package mutating func writeJSONString(ifPlain text: UnsafeRawBufferPointer) -> Bool {
    guard !needsJSONEscapes(text) else { return false }
    write(UInt8(ascii: "\""))
    writeBytes(text)
    write(UInt8(ascii: "\""))
    return true
  }
}

@inline(never) private func appendJSONString(escaping text: UnsafeRawBufferPointer, to out: inout [UInt8]) {
  out.append(UInt8(ascii: "\""))
  var run = 0
  while case let special = text.firstOffset(from: run, to: text.count, where: needEscapes), special < text.count {
    out.appendBytes(text.part(run, special - run))
    appendEscaped(text[special], to: &out)
    run = special + 1
  }
  out.appendBytes(text.rest(run))
  out.append(UInt8(ascii: "\""))
}

/// Marks quotes, backslashes and control characters.
@inlinable @inline(__always) func needEscapes(_ bytes: ByteBlock) -> ByteBlock.Matches {
  bytes.within(0...0x1F) | quotesAndBackslashes(bytes)
}

package func appendJSONString(_ text: String, to out: inout [UInt8]) {
  var copy = text
  copy.withUTF8 { appendJSONString(UnsafeRawBufferPointer($0), to: &out) }
}

/// Appends `bytes` as a JSON string. Returns false, and appends nothing, if they are not valid UTF-8.
package func appendJSONString(validating bytes: UnsafeRawBufferPointer, to out: inout [UInt8]) -> Bool {
  guard isUTF8(bytes) else { return false }
  appendJSONString(bytes, to: &out)
  return true
}

private func appendEscaped(_ byte: UInt8, to out: inout [UInt8]) {
  out.append(UInt8(ascii: "\\"))
  switch byte {
  case 0x08: out.append(UInt8(ascii: "b"))
  case 0x09: out.append(UInt8(ascii: "t"))
  case 0x0A: out.append(UInt8(ascii: "n"))
  case 0x0C: out.append(UInt8(ascii: "f"))
  case 0x0D: out.append(UInt8(ascii: "r"))
  case UInt8(ascii: "\""), UInt8(ascii: "\\"): out.append(byte)
  default:
    append("u00", to: &out)
    Hex.append(byte, to: &out)
  }
}

package func append(_ text: StaticString, to out: inout [UInt8]) {
  out.appendBytes(UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
}

/// Appends the shortest text that round-trips to the same float64.
package func appendFloat64(_ value: Double, to out: inout [UInt8]) {
  precondition(value.isFinite, "a stored float64 is finite")
  out.append(contentsOf: value.description.utf8)
}
