// Order-preserving key encoding: comparing encoded keys with memcmp gives the order of their values.
//
// A key is the concatenation of its components. Each component is self-delimiting, so a composite key sorts by its
// first component, then by its second, and a prefix of components is a prefix of bytes.
//
//     bool, uuid         1, 16 bytes, unchanged
//     int64, timestamp   8 bytes, big-endian, sign bit flipped
//     text, bytes        each 00 becomes 00 FF; then 00 01.   "a\0b" → 61 00 FF 62 00 01
//     decimal            01 negative, 02 zero, 03 positive. If nonzero: E + 64, where the number is
//                        0.d1d2d3… × 10^E, then two digits per byte as 2 × pair + 1, the last one as 2 × pair;
//                        all complemented if negative.        12.5 → 03 42 19 64

import FSEncoding

private let terminator: UInt8 = 0x01
private let escapedZero: UInt8 = 0xFF
private let decimalNegative: UInt8 = 1
private let decimalZero: UInt8 = 2
private let decimalPositive: UInt8 = 3
private let decimalExponentBias = 64

/// Appends the component for a cell.
func appendKeyComponent(_ type: ColumnType, cell: UnsafeRawBufferPointer, to out: inout [UInt8]) {
  switch type {
  case .bool, .uuid: out.append(contentsOf: cell)
  case .int64, .timestamp: out.appendBigEndian(cell.littleEndian(0, as: UInt64.self) ^ (1 << 63))
  case .text, .bytes:
    appendEscaped(cell, to: &out)
    out.appendBigEndian(UInt16(terminator))
  case .decimal: appendDecimalComponent(cell, to: &out)
  case .float64, .json: preconditionFailure("float64 and json cannot be key columns")
  }
}

/// Appends text or bytes without the terminator. The result is a prefix of every key component that starts with `cell`.
func appendEscaped(_ cell: UnsafeRawBufferPointer, to out: inout [UInt8]) {
  var run = 0
  while case let zero = cell.offset(of: 0, from: run), zero < cell.count {
    out.appendBytes(cell.part(run, zero + 1 - run))
    out.append(escapedZero)
    run = zero + 1
  }
  out.appendBytes(cell.rest(run))
}

private func appendDecimalComponent(_ cell: UnsafeRawBufferPointer, to out: inout [UInt8]) {
  guard let value = Decimal(cell: cell) else { preconditionFailure("a decimal cell is valid") }
  guard value.coefficient != 0 else { return out.append(decimalZero) }
  let negative = value.coefficient < 0
  let mask: UInt8 = negative ? 0xFF : 0
  var buffer = InlineArray<40, UInt8>(repeating: 0)
  let all = value.digits(&buffer)
  var last = 40
  while buffer[last - 1] == 0 { last -= 1 }
  out.append(negative ? decimalNegative : decimalPositive)
  out.append(UInt8(all - Int(value.scale) + decimalExponentBias) ^ mask)
  var position = 40 - all
  while position < last {
    let second = position + 1 < last ? buffer[position + 1] : 0
    let pair = (buffer[position] * 10 + second) * 2
    position += 2
    out.append((position < last ? pair + 1 : pair) ^ mask)
  }
}

/// Returns the end offset of the component at `start`, or nil if it is malformed.
func keyComponentEnd(_ type: ColumnType, _ key: UnsafeRawBufferPointer, from start: Int) -> Int? {
  switch type {
  case .bool: return start < key.count && key[start] <= 1 ? start + 1 : nil
  case .uuid: return start + 16 <= key.count ? start + 16 : nil
  case .int64, .timestamp: return start + 8 <= key.count ? start + 8 : nil
  case .text, .bytes:
    var offset = start
    while case let zero = key.offset(of: 0, from: offset), zero + 1 < key.count {
      guard key[zero + 1] == escapedZero else { return key[zero + 1] == terminator ? zero + 2 : nil }
      offset = zero + 2
    }
    return nil
  case .decimal: return decimalComponentEnd(key, from: start)
  case .float64, .json: return nil
  }
}

private func decimalComponentEnd(_ key: UnsafeRawBufferPointer, from start: Int) -> Int? {
  guard start < key.count else { return nil }
  if key[start] == decimalZero { return start + 1 }
  guard key[start] == decimalNegative || key[start] == decimalPositive else { return nil }
  let mask: UInt8 = key[start] == decimalNegative ? 0xFF : 0
  var offset = start + 2
  while offset < key.count {
    offset += 1
    if (key[offset - 1] ^ mask) & 1 == 0 { return offset }
  }
  return nil
}

/// Decodes a complete component and appends its cell. Returns false if the component is malformed or not canonical.
func appendCell(_ type: ColumnType, keyComponent: UnsafeRawBufferPointer, to out: inout [UInt8]) -> Bool {
  let start = out.count
  switch type {
  case .bool, .uuid: out.append(contentsOf: keyComponent)
  case .int64, .timestamp: out.appendLittleEndian(keyComponent.bigEndian(0, as: UInt64.self) ^ (1 << 63))
  case .text, .bytes: appendUnescaped(keyComponent.part(0, keyComponent.count - 2), to: &out)
  case .decimal: guard appendDecimalCell(keyComponent, to: &out) else { return false }
  case .float64, .json: return false
  }
  return out.withBytes { isValidCell(type, $0.rest(start)) }
}

func appendUnescaped(_ escaped: UnsafeRawBufferPointer, to out: inout [UInt8]) {
  var run = 0
  var offset = 0
  while offset < escaped.count {
    if escaped[offset] == 0 {
      out.append(contentsOf: escaped.part(run, offset + 1 - run))
      offset += 2
      run = offset
    } else {
      offset += 1
    }
  }
  out.append(contentsOf: escaped.rest(min(run, escaped.count)))
}

private func appendDecimalCell(_ component: UnsafeRawBufferPointer, to out: inout [UInt8]) -> Bool {
  if component[0] == decimalZero {
    appendDecimal(magnitude: 0, negative: false, exponent: 0, digits: 0, to: &out)
    return true
  }
  let negative = component[0] == decimalNegative
  let mask: UInt8 = negative ? 0xFF : 0
  guard component.count >= 3, component.count <= 2 + 19 else { return false }
  var magnitude: UInt128 = 0
  for i in 2..<component.count {
    let pair = (component[i] ^ mask) / 2
    guard pair < 100 else { return false }
    magnitude = magnitude * 100 + UInt128(pair)
  }
  var digits = (component.count - 2) * 2
  if magnitude % 10 == 0 {
    magnitude /= 10
    digits -= 1
  }
  let first = (component[2] ^ mask) / 2
  guard magnitude % 10 != 0, first >= 10 else { return false }
  let exponent = Int(component[1] ^ mask) - decimalExponentBias - digits
  return appendDecimal(magnitude: magnitude, negative: negative, exponent: exponent, digits: digits, to: &out)
}

@discardableResult
private func appendDecimal(
  magnitude: UInt128, negative: Bool, exponent: Int, digits: Int, to out: inout [UInt8]
) -> Bool {
  do throws(Mismatch) {
    try Decimal.make(magnitude: magnitude, negative: negative, exponent: exponent, digits: digits).appendCell(to: &out)
    return true
  } catch { return false }
}

/// Decodes the component of an int64 or a timestamp.
@inline(__always) func int64(keyComponent: UnsafeRawBufferPointer) -> Int64 {
  Int64(bitPattern: keyComponent.bigEndian(0, as: UInt64.self) ^ (1 << 63))
}

/// Appends the component as JSON, directly from the key where possible.
package func appendJSON(_ type: ColumnType, keyComponent: UnsafeRawBufferPointer, to out: inout [UInt8]) {
  switch type {
  case .int64:
    appendInt64(int64(keyComponent: keyComponent), to: &out)
  case .text where !keyComponent.part(0, keyComponent.count - 2).containsByte(0):
    appendJSONString(keyComponent.part(0, keyComponent.count - 2), to: &out)
  default:
    var cell: [UInt8] = []
    guard appendCell(type, keyComponent: keyComponent, to: &cell) else {
      preconditionFailure("a stored key must be valid")
    }
    cell.withBytes { appendJSON(type, cell: $0, to: &out) }
  }
}

/// Returns the smallest byte string greater than every string that starts with `prefix`. Returns an empty array,
/// meaning unbounded, if there is none.
package func prefixEnd(_ prefix: [UInt8]) -> [UInt8] {
  var end = prefix
  while let last = end.popLast() {
    guard last < 0xFF else { continue }
    end.append(last + 1)
    return end
  }
  return []
}
