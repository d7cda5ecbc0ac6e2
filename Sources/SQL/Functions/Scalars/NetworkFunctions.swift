import FSSQLTypes

/// The functions and operators of IP and MAC addresses (PostgreSQL's manual, section 9.12).
enum NetworkFunctions {
  private static let outOfRange = SQLError(.numericValueOutOfRange, "result is out of range")

  static func add(to table: inout FunctionTable) {
    addParts(to: &table)
    addContainment(to: &table)
    addArithmetic(to: &table)
    addMACAddresses(to: &table)
  }

  private static func addParts(to table: inout FunctionTable) {
    func add(_ name: String, _ result: SQLType, _ body: @escaping @Sendable (IPAddress) -> Datum) {
      table.add(name, [.inet], result) { body(IPAddress($0[0])) }
    }
    add("abbrev", .text) { .text($0.text(forcingPrefix: false)) }
    add("host", .text) { .text($0.host) }
    add("family", .int4) { .integer($0.family) }
    add("masklen", .int4) { .integer($0.prefixLength) }
    add("network", .cidr) { $0.network.datum }
    add("broadcast", .inet) { $0.with(bits: $0.bits | $0.hostMask).datum }
    add("netmask", .inet) { $0.with(bits: ~$0.hostMask, prefixLength: $0.width).datum }
    add("hostmask", .inet) { $0.with(bits: $0.hostMask, prefixLength: $0.width).datum }
    add("~", .inet) { $0.with(bits: ~$0.bits).datum }
    table.add("abbrev", [.cidr], .text) { .text(IPAddress($0[0]).abbreviation) }
    for type in [SQLType.inet, .cidr] {
      table.add("set_masklen", [type, .int4], type) { call in
        let old = IPAddress(call[0])
        let length = call[1].index == -1 ? old.width : call[1].index
        guard (0...old.width).contains(length) else {
          throw SQLError.invalidParameter("invalid mask length: \(length)")
        }
        let new = old.with(prefixLength: length)
        return (type == .cidr ? new.network : new).datum
      }
    }
  }

  private static func addContainment(to table: inout FunctionTable) {
    func add(_ name: String, _ holds: @escaping @Sendable (IPAddress, IPAddress) -> Bool) {
      table.add(name, [.inet, .inet], .bool) { .bool(holds(IPAddress($0[0]), IPAddress($0[1]))) }
    }
    add(">>=") { $0.covers($1) }
    add("<<=") { $1.covers($0) }
    add(">>") { $0.covers($1) && !$1.covers($0) }
    add("<<") { $1.covers($0) && !$0.covers($1) }
    add("&&") { $0.covers($1) || $1.covers($0) }
    add("inet_same_family") { $0.family == $1.family }
  }

  private static func addArithmetic(to table: inout FunctionTable) {
    func add(_ name: String, _ result: SQLType, _ body: @escaping @Sendable (IPAddress, IPAddress) throws -> Datum) {
      table.add(name, [.inet, .inet], result) { call in
        let a = IPAddress(call[0])
        let b = IPAddress(call[1])
        guard a.family == b.family else {
          throw SQLError.invalidParameter("cannot combine addresses of different families")
        }
        return try body(a, b)
      }
    }
    add("&", .inet) { $0.with(bits: $0.bits & $1.bits, prefixLength: max($0.prefixLength, $1.prefixLength)).datum }
    add("|", .inet) { $0.with(bits: $0.bits | $1.bits, prefixLength: max($0.prefixLength, $1.prefixLength)).datum }
    add("-", .int8) { a, b in
      guard let difference = Int64(exactly: Int128(truncatingIfNeeded: a.bits &- b.bits)) else { throw outOfRange }
      return .int(difference)
    }
    add("inet_merge", .cidr) { a, b in
      let common: Int = (a.bits ^ b.bits).leadingZeroBitCount - (128 - a.width)
      return a.with(prefixLength: min(common, a.prefixLength, b.prefixLength)).network.datum
    }
    table.add("+", [.inet, .int8], .inet) { try shift($0[0], by: Int128($0[1].int)) }
    table.add("+", [.int8, .inet], .inet) { try shift($0[1], by: Int128($0[0].int)) }
    table.add("-", [.inet, .int8], .inet) { try shift($0[0], by: -Int128($0[1].int)) }
  }

  private static func shift(_ value: Datum, by distance: Int128) throws -> Datum {
    let old = IPAddress(value)
    let addressesAbove = old.with(bits: ~old.bits).bits
    guard distance.magnitude <= (distance < 0 ? old.bits : addressesAbove) else { throw outOfRange }
    return old.with(bits: old.bits &+ UInt128(truncatingIfNeeded: distance)).datum
  }

  private static func addMACAddresses(to table: inout FunctionTable) {
    for type in [SQLType.macaddr, .macaddr8] {
      table.add("~", [type], type) { .bytes($0[0].bytes.map { ~$0 }) }
      table.add("&", [type, type], type) { .bytes(zip($0[0].bytes, $0[1].bytes).map { $0 & $1 }) }
      table.add("|", [type, type], type) { .bytes(zip($0[0].bytes, $0[1].bytes).map { $0 | $1 }) }
      table.add("trunc", [type], type) { call in
        var octets = call[0].bytes
        for position in 3..<octets.count { octets[position] = 0 }
        return .bytes(octets)
      }
    }
    table.add("macaddr8_set7bit", [.macaddr8], .macaddr8) { call in
      var octets = call[0].bytes
      octets[0] |= 2
      return .bytes(octets)
    }
  }
}
