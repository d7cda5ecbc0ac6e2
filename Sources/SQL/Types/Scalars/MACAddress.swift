import FSEncoding

/// `macaddr` and `macaddr8`, whose datums are their six or eight octets.
enum MACAddress {
  /// The octets in the middle of an EUI-64 that was made from an EUI-48.
  private static let filler: [UInt8] = [0xFF, 0xFE]

  /// Throws 22P02 or 22003.
  static func parse(_ text: [UInt8], as type: SQLType) throws -> [UInt8] {
    let separator = text.first(where: ":-.".utf8.contains) ?? UInt8(ascii: ":")
    let groups = text.trimmed.split(separator: separator, maxSplits: 8, omittingEmptySubsequences: false)
    var octets: [UInt8]?
    if type == .macaddr {
      octets = try sixOctets(groups, separator: separator)
    } else if groups.allSatisfy({ !$0.isEmpty && $0.count % 2 == 0 }) {
      octets = Hex.decode(groups.joined()).map(widened)
    }
    guard let octets, octets.count == Int(type.length) else { throw SQLError.invalidText(type, text) }
    return octets
  }

  /// The groups have equal lengths, except that a single octet needs no leading zero.
  private static func sixOctets(_ groups: [ArraySlice<UInt8>], separator: UInt8) throws -> [UInt8]? {
    guard !separator.is(groups.count == 3 ? ":" : "."), groups.count <= 3 || groups.count == 6 else { return nil }
    guard groups.count == 6 else {
      return groups.allSatisfy { $0.count == groups[0].count } ? Hex.decode(groups.joined()) : nil
    }
    return try groups.compactMap { Int(String(utf8: $0), radix: 16) }.map { (number: Int) -> UInt8 in
      guard let octet = UInt8(exactly: number) else {
        throw SQLError(.numericValueOutOfRange, "an octet of a macaddr value is out of range")
      }
      return octet
    }
  }

  static func text(_ octets: [UInt8]) -> [UInt8] { Array(octets.map { Hex.encode([$0]) }.joined(separator: ":").utf8) }

  /// Turns six octets into eight, and leaves any other number unchanged.
  static func widened(_ octets: [UInt8]) -> [UInt8] {
    var wide = octets
    if octets.count == 6 { wide.insert(contentsOf: filler, at: 3) }
    return wide
  }

  /// Throws 22003.
  static func narrowed(_ octets: [UInt8]) throws -> [UInt8] {
    guard octets[3..<5].elementsEqual(filler) else {
      throw SQLError(
        .numericValueOutOfRange, "macaddr8 data out of range to convert to macaddr",
        hint: "The fourth and fifth octets must be FF and FE.")
    }
    var narrow = octets
    narrow.removeSubrange(3..<5)
    return narrow
  }
}
