import FSEncoding

/// Writes names and keys into URLs (Docs/API.md, sections 2 and 3; Docs/Decisions/0037).
///
/// A *path key* is the form that KeyText.swift parses: the values of a key, each percent-encoded, joined by commas.
/// Nodes pass keys in this form, also those that a URL's path cannot carry.
package enum URLText {
  /// Percent-encodes all but the unreserved characters of RFC 3986. The result is valid in a path segment and in a
  /// query.
  package static func encoded(_ text: String) -> String { Percent.encode(text.utf8) }

  /// Whether a path key is written with this byte unescaped. `+` and `:` keep timestamps readable.
  package static func isPlainInKey(_ byte: UInt8) -> Bool {
    Percent.isUnreserved(byte) || byte == UInt8(ascii: "+") || byte == UInt8(ascii: ":")
  }

  /// Returns `/v1/tables/{table}` with the name percent-encoded.
  package static func tablePath(_ table: String) -> String { "/v1/tables/" + encoded(table) }

  /// The path of a bookmark in release 1.1, which later releases serve too.
  package static func subscriptionPath(_ name: String) -> String { "/v1/subscriptions/" + encoded(name) }

  /// Returns the path and query of the DELETE request that drops a table.
  package static func dropTarget(_ table: String) -> String { tablePath(table) + "?confirm=" + encoded(table) }

  /// Returns the path and query of a row in a form that normalization does not change: `…/rows/{key}` where that is
  /// safe, and otherwise `…/row?key=JSON`.
  package static func rowTarget(table: String, pathKey: [UInt8]) -> [UInt8] {
    var out: [UInt8] = []
    out.reserveCapacity(32 + table.utf8.count + pathKey.count)
    append("/v1/tables/", to: &out)
    Percent.append(table.utf8, to: &out)
    pathKey.withBytes { key in
      if isSafeInPath(key) {
        append("/rows/", to: &out)
        out.append(contentsOf: key)
      } else {
        append("/row?key=", to: &out)
        Percent.append(json(pathKey: key), to: &out)
      }
    }
    return out
  }

  /// Whether a path segment is empty, `.` or `..`, also with `%2E` for a dot. Clients and proxies remove or merge such
  /// segments (RFC 3986, section 5.2.4).
  package static func isEmptyOrDotSegment(_ segment: UnsafeRawBufferPointer) -> Bool {
    var offset = 0
    for _ in 0..<2 where offset < segment.count {
      if segment[offset] == UInt8(ascii: ".") {
        offset += 1
      } else if Percent.escapedByte(at: offset, in: segment) == UInt8(ascii: ".") {
        offset += 3
      } else {
        return false
      }
    }
    return offset == segment.count
  }

  /// Converts a key in JSON, which is a scalar or an array of scalars, to a path key. Returns nil for any other input.
  package static func pathKey(json: [UInt8]) -> [UInt8]? {
    guard let parsed = try? JSONValue.parse(json) else { return nil }
    let values = if case .array(let elements) = parsed { elements } else { [parsed] }
    var key: [UInt8] = []
    for (position, value) in values.enumerated() {
      if position > 0 { key.append(UInt8(ascii: ",")) }
      switch value {
      case .string(let text): Percent.append(text.utf8, to: &key)
      case .number, .bool: Percent.append(value.bytes, to: &key)
      case .null, .array, .object: return nil
      }
    }
    return values.isEmpty ? nil : key
  }

  /// Converts a path key to JSON. Every value becomes a string, which the `key` parameter accepts for a column of any
  /// type.
  package static func json(pathKey: UnsafeRawBufferPointer) -> [UInt8] {
    let values = pathKey.split(separator: UInt8(ascii: ","), omittingEmptySubsequences: false).map { part in
      let decoded = Percent.decode(UnsafeRawBufferPointer(rebasing: part)) ?? Array(part)
      return JSONValue.string(String(decoding: decoded, as: UTF8.self))
    }
    return values.count == 1 ? values[0].bytes : JSONValue.array(values).bytes
  }

  /// A proxy that decodes the path treats an escaped slash or backslash as a separator, and can then resolve it to
  /// another row.
  private static func isSafeInPath(_ key: UnsafeRawBufferPointer) -> Bool {
    for (offset, byte) in key.enumerated() where !Percent.isUnreserved(byte) {
      switch byte {
      case UInt8(ascii: ","), UInt8(ascii: "+"), UInt8(ascii: ":"), UInt8(ascii: "="), UInt8(ascii: "@"): continue
      default:
        guard let escaped = Percent.escapedByte(at: offset, in: key) else { return false }
        if escaped == UInt8(ascii: "/") || escaped == UInt8(ascii: "\\") { return false }
      }
    }
    return !isEmptyOrDotSegment(key)
  }
}
