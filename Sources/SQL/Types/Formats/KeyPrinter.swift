import FSEncoding

/// Turns the components that `KeyCodec` has encoded back into text, for messages and listings. Times are shown in UTC.
///
/// The boundary of a shard may end within a component. It then stands for the lowest key that starts with it, so the missing bytes
/// count as zeros. Any bytes are accepted.
package struct KeyPrinter {
  private var rest: ArraySlice<UInt8>
  /// FF while the bytes are inverted, as in a descending column or a negative number.
  private var mask: UInt8 = 0

  package init(_ components: [UInt8]) { rest = components[...] }

  package var isAtEnd: Bool { rest.isEmpty }

  /// Returns the text of the next component; base64url for a `bytea`. Returns nil for an array, a document or an invalid value,
  /// after which no further component can be read.
  package mutating func next(_ type: SQLType, isDescending: Bool = false) -> [UInt8]? {
    if rest.first == 0x01 || rest.first == 0xFE {
      rest.removeFirst()
      return Array("null".utf8)
    }
    mask = isDescending ? 0xFF : 0
    if type.isInteger || type.isOID || type.isEnum || [.date, .time, .timestamp, .timestamptz].contains(type) {
      return integer().flatMap { Self.text($0, as: type) }
    }
    if type.isUnordered { return integer().map { Array(String($0).utf8) } }
    if type == .money { return integer().map(Money.text) }
    guard byte() == 0x80 else { return nil }
    switch type {
    case .bool: return Array("\(byte() >= 2)".utf8)
    case .text, .varchar, .bpchar, .name, .byte: return string()
    case .bytea: return Base64.url.encode(string())
    case .numeric: return number()?.text
    case .uuid:
      let bytes = string() + [UInt8](repeating: mask, count: 16)
      return Array([0..<4, 4..<6, 6..<8, 8..<10, 10..<16].map { Hex.encode(bytes[$0]) }.joined(separator: "-").utf8)
    case .float4, .float8:
      let bits = UInt64(word(bytes: 8))
      return FloatText.format(Double(bitPattern: bits >> 63 == 1 ? bits ^ 1 << 63 : ~bits), as: type, extraDigits: 1)
    case .interval:
      let span = Int128(truncatingIfNeeded: word(bytes: 16) ^ 1 << 127)
      let (days, time) = span.quotientAndRemainder(dividingBy: Int128(Microseconds.day))
      return (try? Interval(months: 0, days: days, microseconds: time)).map {
        IntervalText.format($0, style: .postgres)
      }
    default: return SpecialScalars.text(ofKey: string(), as: type)
    }
  }

  private static func text(_ value: Int64, as type: SQLType) -> [UInt8]? {
    switch type {
    case .date, .timestamp, .timestamptz:
      let days = type == .date ? value : value / Microseconds.day
      guard (-2_451_545...100_000_000).contains(days) || value == .min || value == .max else { return nil }
      return DateTimeText.format(value, as: type, in: .utc, style: DateStyle())
    case .time:
      guard (0...Microseconds.day).contains(value) else { return nil }
      var text: [UInt8] = []
      DateTimeText.appendTime(UInt64(value), to: &text)
      return text
    default:
      guard let labels = type.enumeration?.descriptor.labels else { return Array(String(value).utf8) }
      return labels.first { $0.rank >= value }.map { Array($0.name.utf8) }
    }
  }

  private mutating func byte() -> UInt8 { (rest.popFirst() ?? 0) ^ mask }

  private mutating func word(bytes: Int, above high: UInt128 = 0) -> UInt128 {
    (0..<bytes).reduce(high) { word, _ in word << 8 | UInt128(byte()) }
  }

  private mutating func integer() -> Int64? {
    let first = Int(byte())
    let isNegative = first < 0x80
    let count = isNegative ? 0x7F - first : first - 0x80
    return count <= 8 ? Int64(truncatingIfNeeded: word(bytes: count, above: isNegative ? .max : 0)) : nil
  }

  private mutating func string() -> [UInt8] {
    var bytes: [UInt8] = []
    while !isAtEnd {
      var next = byte()
      if next == 1 {
        next = byte() &- 2
        if next > 1 { break }
      }
      bytes.append(next)
    }
    return bytes
  }

  private mutating func number() -> Numeric? {
    let (rank, remainder) = Int(byte()).quotientAndRemainder(dividingBy: 4)
    guard let kind = Numeric.Kind(rawValue: rank) else { return nil }
    let sign = remainder - 2
    guard kind == .finite, sign != 0 else { return Numeric(kind: kind) }
    if sign < 0 { mask = ~mask }
    guard let exponent = integer(), exponent.magnitude <= 1_000 else { return nil }
    var text = Array((sign < 0 ? "-0." : "0.").utf8)
    while !isAtEnd, case let digit = byte(), digit != 1 { text.append(digit) }
    return try? Numeric(text: text + "e\(exponent)".utf8)
  }
}
