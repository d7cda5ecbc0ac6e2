import FSEncoding
import FSSQLTypes

extension FunctionTable {
  /// The functions of `uuid-ossp` (RFC 4122).
  package static let uuid: FunctionTable = {
    var table = FunctionTable()
    table.add("uuid_nil", [], .uuid) { _ in .bytes([UInt8](repeating: 0, count: 16)) }
    for (name, digit) in [("dns", 0), ("url", 1), ("oid", 2), ("x500", 4)] {
      let text = Array("6ba7b81\(digit)-9dad-11d1-80b4-00c04fd430c8".utf8)
      table.add("uuid_ns_" + name, [], .uuid) { try TextFormat.parse(text, as: .uuid, $0.context) }
    }
    // The clock sequence and the node are random for each value, so sessions need not coordinate (section 4.5).
    table.add("uuid_generate_v1 uuid_generate_v1mc", [], .uuid, .volatile) { call in
      let ticks = (call.context.clockTime + UUIDFields.microsecondsFrom1582To2000) * 10
      var bytes: [UInt8] = []
      bytes.appendBigEndian(UInt32(truncatingIfNeeded: ticks))
      bytes.appendBigEndian(UInt16(truncatingIfNeeded: ticks >> 32))
      bytes.appendBigEndian(UInt16(truncatingIfNeeded: ticks >> 48))
      bytes += try Crypto.randomBytes(8)
      // A locally administered multicast address belongs to no network card.
      bytes[10] |= 3
      return .uuid(bytes, version: 1)
    }
    table.add("uuid_generate_v4", [], .uuid, .volatile) { _ in .uuid(try Crypto.randomBytes(16), version: 4) }
    for (version, algorithm) in [(UInt8(3), "md5"), (5, "sha1")] {
      table.add("uuid_generate_v\(version)", [.uuid, .text], .uuid) {
        .uuid(try Crypto.digest($0[0].bytes + $0[1].bytes, algorithm), version: version)
      }
    }
    return table
  }()
}

extension Datum {
  /// Takes the first 16 bytes, and sets the bits of the version and the variant.
  package static func uuid(_ source: [UInt8], version: UInt8) -> Datum {
    var bytes = Array(source[..<16])
    bytes[6] = bytes[6] & 0x0F | version << 4
    bytes[8] = bytes[8] & 0x3F | 0x80
    return .bytes(bytes)
  }
}
