import FSEncoding

/// Encodes values so that comparing the bytes gives their order, and equal values have equal bytes. Only
/// `KeyPrinter` reads keys.
///
/// No encoding is a prefix of another, so components can be concatenated. The first byte is 01 or FE for null, and otherwise
/// lies between them. Docs/Internals/Formats-sql.md has the layout.
package enum KeyCodec {
  package static func append(
    _ value: Datum, isDescending: Bool = false, nullsFirst: Bool = false, to out: inout [UInt8]
  ) {
    guard !value.isNull else { return out.append(nullsFirst ? 0x01 : 0xFE) }
    let start = out.count
    appendPresent(value, to: &out)
    if isDescending { invert(&out, from: start) }
  }

  package static func encode(_ value: Datum) -> [UInt8] {
    var out: [UInt8] = []
    append(value, to: &out)
    return out
  }

  /// Returns the eight bytes that stand for an encoding in a hash index or an inverted index.
  package static func hash(_ encoding: [UInt8]) -> [UInt8] {
    var out: [UInt8] = []
    out.appendBigEndian(encoding.withBytes { stableHash($0) })
    return out
  }

  private static func invert(_ out: inout [UInt8], from start: Int) {
    for index in start..<out.count { out[index] = ~out[index] }
  }

  private static func appendPresent(_ value: Datum, to out: inout [UInt8]) {
    if case .int(let integer) = value { return append(integer, to: &out) }
    out.append(0x80)
    switch value {
    case .bool(let value): out.append(value ? 2 : 1)
    case .float(let value):
      let bits = (value.isNaN ? Double.nan : value + 0).bitPattern
      out.appendBigEndian(bits >> 63 == 0 ? bits | 1 << 63 : ~bits)
    case .bytes(let bytes): append(bytes, to: &out)
    case .collated(_, let key): append(key, to: &out)
    case .caseless(let bytes): append(bytes.lowercasedText, to: &out)
    case .padded(let bytes): append(bytes.withoutPadding, to: &out)
    case .numeric(let number): append(number, to: &out)
    case .interval(let interval): out.appendBigEndian(UInt128(truncatingIfNeeded: interval.span) ^ 1 << 127)
    case .jsonb(let json): json.withView { append($0, rank: $0.documentRank, to: &out) }
    case .array(let array):
      for element in array.elements { append(element, to: &out) }
      out.append(0x01)
      guard !array.inner.isEmpty else { return append(Int64(array.lowerBound), to: &out) }
      out.append(0xFD)
      for number in array.shape { append(Int64(number), to: &out) }
    case .embedding(let embedding): embedding.appendKey(to: &out)
    case .cube(let cube): cube.appendKey(to: &out)
    case .ranges(let list): append(list, to: &out)
    case .record(let record):
      // The end stands for any number of nulls, and so sorts last. Adding a field to the type therefore changes no key.
      let count = record.values.lastIndex { !$0.isNull }.map { $0 + 1 } ?? 0
      for field in record.values.prefix(count) { append(field, to: &out) }
      out.append(0xFF)
    case .null, .int: preconditionFailure("these values have been handled")
    }
  }

  @inline(never) private static func append(_ list: RangeList, to out: inout [UInt8]) {
    for cut in list.cuts {
      if !cut.value.isNull {
        out.append(RangeList.Cut.Side.below.rawValue)
        appendPresent(cut.value, to: &out)
      }
      out.append(cut.side.rawValue)
    }
    out.append(0x01)
  }

  /// The first byte gives the sign and the number of bytes that follow.
  private static func append(_ value: Int64, to out: inout [UInt8]) {
    let count = 8 - (value < 0 ? ~value : value).leadingZeroBitCount / 8
    out.appendFields(bytesMax: 9) {
      $0.write(UInt8(value < 0 ? 0x7F - count : 0x80 + count))
      $0.write((UInt64(bitPattern: value) << (64 - 8 * count)).byteSwapped, length: count)
    }
  }

  /// 00 becomes 01 02, 01 becomes 01 03, and 01 01 ends the string. There is no zero that the table would escape again.
  private static func append(_ bytes: [UInt8], to out: inout [UInt8]) {
    let escapes = bytes.count { $0 <= 1 }
    out.appendFields(bytesMax: bytes.count + escapes + 2) { fields in
      for byte in bytes {
        if byte <= 1 { fields.write(UInt8(1)) }
        fields.write(byte <= 1 ? byte + 2 : byte)
      }
      fields.write(UInt16(0x0101))
    }
  }

  private static func append(_ number: Numeric, to out: inout [UInt8]) {
    out.append(UInt8(4 * number.kind.rawValue + 2 + (number.isFinite ? number.sign : 0)))
    guard number.isFinite, !number.isZero else { return }
    let start = out.count
    append(Int64(number.integerDigits), to: &out)
    out += number.magnitude.digits.dropLast(number.magnitude.trailingZeros) + [1]
    if number.isNegative { invert(&out, from: start) }
  }

  private static func append(_ json: JSONBView, rank: Int, to out: inout [UInt8]) {
    out.append(UInt8(rank + 2))
    switch json.kind {
    case .null: break
    case .boolean: out.append(json.isTrue ? 2 : 1)
    case .number: append(json.number, to: &out)
    case .string: append([UInt8](copying: json.payload), to: &out)
    case .array, .object:
      append(Int64(json.count), to: &out)
      for position in 0..<json.count {
        if json.kind == .object { append([UInt8](copying: json.key(at: position)), to: &out) }
        append(json[position], rank: json[position].rank, to: &out)
      }
    }
  }
}
