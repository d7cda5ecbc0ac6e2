import FSAdmin
import FSEncoding
import FSSchema
import FSTables
import FoundationEssentials

/// Formats a shard boundary like a key in a URL path. `Table.appendPath` accepts only whole keys, but a boundary may
/// end anywhere. From a decimal or a truncated fixed-width value onward, the encoding (Docs/Internals/Formats-tables.md) is shown
/// in hex.
enum BoundText {
  static func text(_ bound: [UInt8], types: [String]) -> String {
    var rest = bound[...]
    var values: [String] = []
    for type in types {
      guard !rest.isEmpty, let value = take(type, from: &rest) else { break }
      values.append(value)
    }
    if !rest.isEmpty { values.append("0x" + Hex.encode(rest)) }
    return values.joined(separator: ",")
  }

  private static func take(_ type: String, from rest: inout ArraySlice<UInt8>) -> String? {
    switch type {
    case "bool": return rest.removeFirst() == 0 ? "false" : "true"
    case "int64" where rest.count >= 8: return String(takeNumber(&rest))
    case "timestamp" where rest.count >= 8: return time(microseconds: takeNumber(&rest))
    case "uuid" where rest.count >= 16:
      return [4, 2, 2, 2, 6].map { Hex.encode(take($0, &rest)) }.joined(separator: "-")
    case "text", "bytes":
      let bytes = takeEscaped(&rest)
      if type == "text" { return URLText.encoded(String(decoding: bytes, as: UTF8.self)) }
      return String(decoding: Base64.url.encode(bytes), as: UTF8.self)
    default: return nil
    }
  }

  private static func take(_ count: Int, _ rest: inout ArraySlice<UInt8>) -> ArraySlice<UInt8> {
    defer { rest.removeFirst(count) }
    return rest.prefix(count)
  }

  private static func takeNumber(_ rest: inout ArraySlice<UInt8>) -> Int64 {
    take(8, &rest).reduce(Int64(0)) { $0 << 8 | Int64($1) } ^ Int64.min
  }

  private static func takeEscaped(_ rest: inout ArraySlice<UInt8>) -> [UInt8] {
    var bytes: [UInt8] = []
    while let byte = rest.popFirst(), byte != 0 || rest.popFirst() == 0xFF { bytes.append(byte) }
    return bytes
  }

  private static func time(microseconds: Int64) -> String {
    let (seconds, fraction) = microseconds.quotientAndRemainder(dividingBy: 1_000_000)
    let whole = Date(timeIntervalSince1970: Double(fraction < 0 ? seconds - 1 : seconds)).ISO8601Format()
    return String(whole.dropLast()) + String(printf: ".%06ldZ", fraction < 0 ? fraction + 1_000_000 : fraction)
  }
}
