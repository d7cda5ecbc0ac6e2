import FSEncoding
import Glibc

/// An `inet` or `cidr` value: an address and the length of its network's prefix.
///
/// Values sort by family, network, prefix length and address, and the datum has these four fields in that order.
package struct IPAddress {
  /// The bits of an address: 32 or 128.
  package let width: Int
  package let bits: UInt128
  package let prefixLength: Int

  /// Bits beyond the width are dropped.
  private init(width: Int, bits: UInt128, prefixLength: Int) {
    self.width = width
    self.bits = bits & (UInt128.max >> (128 - width))
    self.prefixLength = prefixLength
  }

  private init(octets: ArraySlice<UInt8>, prefixLength: Int) {
    var bits: UInt128 = 0
    for octet in octets { bits = bits << 8 | UInt128(octet) }
    self.init(width: 8 * octets.count, bits: bits, prefixLength: prefixLength)
  }

  package init(_ value: Datum) {
    let bytes = value.bytes
    let middle = bytes.count / 2
    self.init(octets: bytes[(middle + 1)...], prefixLength: Int(bytes[middle]))
  }

  package var datum: Datum {
    var bytes: [UInt8] = [UInt8(family)]
    bytes += network.octets
    bytes.append(UInt8(prefixLength))
    return .bytes(bytes + octets)
  }

  static func isEncoding(_ bytes: [UInt8]) -> Bool { bytes.count == 10 || bytes.count == 34 }

  package var family: Int { width == 32 ? 4 : 6 }
  package var hostMask: UInt128 { UInt128.max >> (128 - width + prefixLength) }
  package var network: IPAddress { with(bits: bits & ~hostMask) }
  private var octets: [UInt8] { withUnsafeBytes(of: bits.bigEndian) { Array($0.suffix(width / 8)) } }

  package func with(bits: UInt128? = nil, prefixLength: Int? = nil) -> IPAddress {
    IPAddress(width: width, bits: bits ?? self.bits, prefixLength: prefixLength ?? self.prefixLength)
  }

  /// Whether the other network is this one or lies within it.
  package func covers(_ other: IPAddress) -> Bool {
    width == other.width && prefixLength <= other.prefixLength && bits ^ other.bits <= hostMask
  }

  // MARK: Input

  /// Throws 22P02.
  package init(text: [UInt8], as type: SQLType) throws {
    let parts = text.split(separator: UInt8(ascii: "/"), maxSplits: 1, omittingEmptySubsequences: false)
    let written: Int? = parts.count == 2 ? Self.decimal(parts[1]).map { Int($0) } : nil
    let address: IPAddress? =
      text.contains(UInt8(ascii: ":"))
      ? Self.version6(parts[0], prefixLength: written) : Self.version4(parts[0], prefixLength: written, as: type)
    guard let address, address.prefixLength <= address.width, parts.count == 1 || written != nil else {
      throw SQLError.invalidText(type, text)
    }
    guard type != .cidr || address.bits == address.network.bits else {
      throw SQLError(
        .invalidTextRepresentation, "invalid cidr value: \"\(String(utf8: text))\"",
        detail: "The bits after the prefix must be zero.")
    }
    self = address
  }

  private static func decimal(_ text: ArraySlice<UInt8>) -> UInt8? {
    text.allSatisfy(\.isDigit) ? UInt8(String(utf8: text)) : nil
  }

  private static func version6(_ text: ArraySlice<UInt8>, prefixLength: Int?) -> IPAddress? {
    var octets = [UInt8](repeating: 0, count: 16)
    guard inet_pton(AF_INET6, String(utf8: text), &octets) == 1 else { return nil }
    return IPAddress(octets: octets[...], prefixLength: prefixLength ?? 128)
  }

  /// Trailing octets can be left out, but for `inet` only those after the prefix.
  private static func version4(_ text: ArraySlice<UInt8>, prefixLength: Int?, as type: SQLType) -> IPAddress? {
    var octets: [UInt8]
    if type == .cidr, text.prefix(2).map(\.lowercased).elementsEqual("0x".utf8) {
      var digits = Array(text.dropFirst(2))
      if digits.count % 2 == 1 { digits.append(UInt8(ascii: "0")) }
      octets = Hex.decode(digits) ?? []
    } else {
      var fields = text.split(separator: UInt8(ascii: "."), maxSplits: 4, omittingEmptySubsequences: false)
      if type == .inet, fields.last?.isEmpty == true { fields.removeLast() }
      octets = fields.compactMap(decimal)
      guard octets.count == fields.count else { return nil }
    }
    guard (1...4).contains(octets.count) else { return nil }
    let length = prefixLength ?? (type == .cidr ? classfulPrefixLength(octets) : 32)
    guard type == .cidr || length / 8 <= octets.count else { return nil }
    octets += repeatElement(0, count: 4 - octets.count)
    return IPAddress(octets: octets[...], prefixLength: length)
  }

  /// The prefix of the address's historical class, widened to include all octets that were written.
  private static func classfulPrefixLength(_ octets: [UInt8]) -> Int {
    guard octets != [224] else { return 4 }
    let byLeadingOnes: [Int] = [8, 16, 24, 8, 32]
    return max(byLeadingOnes[min((~octets[0]).leadingZeroBitCount, 4)], 8 * octets.count)
  }

  init(from reader: inout BinaryReader, as type: SQLType) throws {
    let bytes = reader.readRest()
    guard bytes.count == 8 || bytes.count == 20 else { throw BinaryReader.invalid }
    self.init(octets: bytes[4...], prefixLength: Int(bytes[1]))
    guard bytes[0] == binaryFamily, Int(bytes[3]) == width / 8, prefixLength <= width,
      type != .cidr || bits == network.bits
    else { throw BinaryReader.invalid }
  }

  // MARK: Output

  private var binaryFamily: UInt8 { width == 32 ? 2 : 3 }

  func appendBinary(as type: SQLType, to out: inout [UInt8]) {
    let header: [UInt8] = [binaryFamily, UInt8(prefixLength), type == .cidr ? 1 : 0, UInt8(width / 8)]
    out += header + octets
  }

  /// The address without its prefix length.
  package var host: String {
    var text = [CChar](repeating: 0, count: Int(INET6_ADDRSTRLEN))
    _ = inet_ntop(width == 32 ? AF_INET : AF_INET6, octets, &text, socklen_t(INET6_ADDRSTRLEN))
    return String(utf8: text.prefix { $0 != 0 }.map { UInt8($0) })
  }

  package func text(forcingPrefix: Bool) -> String {
    forcingPrefix || prefixLength < width ? "\(host)/\(prefixLength)" : host
  }

  /// The network without the octets or groups that follow its prefix.
  package var abbreviation: String {
    let octetsAfterPrefix = (width - prefixLength) / 8
    guard !host.contains(".") else {
      return host.split(separator: ".").dropLast(min(octetsAfterPrefix, 3)).joined(separator: ".") + "/\(prefixLength)"
    }
    let count = max(8 - octetsAfterPrefix / 2, 2)
    let groups: [UInt16] = (0..<count).map { (index: Int) in UInt16(truncatingIfNeeded: bits >> (112 - 16 * index)) }
    var zeros = count..<count
    for start in groups.indices {
      let run = groups[start...].prefix { $0 == 0 }.indices
      if run.count > zeros.count { zeros = run }
    }
    func text(_ part: ArraySlice<UInt16>) -> String { part.map { String($0, radix: 16) }.joined(separator: ":") }
    let gap = zeros.isEmpty ? "" : "::"
    return "\(text(groups[..<zeros.lowerBound]))\(gap)\(text(groups[zeros.upperBound...]))/\(prefixLength)"
  }
}
