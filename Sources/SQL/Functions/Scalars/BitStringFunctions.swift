import FSSQLTypes

/// The functions and operators of bit strings (PostgreSQL's manual, section 9.6).
enum BitStringFunctions {
  static func add(to table: inout FunctionTable) {
    addLogic(to: &table)
    // A datum has one byte for each bit, so the functions of `bytea` have the right results.
    for name in ["||", "length", "substring", "overlay"] {
      let type: SQLType = name == "||" ? .varbit : .bit
      func replaced(_ other: SQLType) -> SQLType { other == .bytea ? type : other }
      for function in table.named(name)
      where function.parameters.first == .bytea && !function.parameters.contains(.name) {
        table.add(name, function.parameters.map(replaced), replaced(function.result), body: function.body)
      }
    }
    table.add("bit_length", [.bit], .int4) { .integer($0[0].bytes.count) }
    table.add("octet_length", [.bit], .int4) { .integer(($0[0].bytes.count + 7) / 8) }
    table.add("bit_count", [.bit], .int8) { .integer($0[0].bytes.count { $0 != BitString.zero }) }
    table.add("position", [.bit, .bit], .int4) { call in
      guard !call[0].bytes.isEmpty, let offset = call[0].bytes.find(call[1].bytes) else { return .int(0) }
      return .integer(offset + 1)
    }
    table.add("get_bit", [.bit, .int4], .int4) { .integer($0[0].bytes[try index($0)] - BitString.zero) }
    table.add("set_bit", [.bit, .int4, .int4], .bit) { call in
      var digits = call[0].bytes
      let position = try index(call)
      guard (0...1).contains(call[2].int) else { throw SQLError.invalidParameter("new bit must be 0 or 1") }
      digits[position] = BitString.zero + UInt8(call[2].int)
      return .bytes(digits)
    }
  }

  private static func addLogic(to table: inout FunctionTable) {
    func add(_ symbol: String, aggregate: String, _ operation: @escaping @Sendable (UInt8, UInt8) -> UInt8) {
      @Sendable func combine(_ a: Datum, _ b: Datum) throws -> Datum {
        guard a.bytes.count == b.bytes.count else {
          throw SQLError(.stringDataLengthMismatch, "cannot apply \(symbol) to bit strings of different sizes")
        }
        return .bytes(zip(a.bytes, b.bytes).map { operation($0, $1) | BitString.zero })
      }
      table.add(symbol, [.bit, .bit], .bit) { try combine($0[0], $0[1]) }
      table.addReduction(aggregate, .bit, combine)
    }
    add("&", aggregate: "bit_and") { $0 & $1 }
    add("|", aggregate: "bit_or") { $0 | $1 }
    add("#", aggregate: "bit_xor") { $0 ^ $1 }
    table.add("~", [.bit], .bit) { .bytes($0[0].bytes.map { $0 ^ 1 }) }
    table.add("<<", [.bit, .int4], .bit) { shiftLeft($0[0].bytes, by: $0[1].index) }
    table.add(">>", [.bit, .int4], .bit) { shiftLeft($0[0].bytes, by: -$0[1].index) }
  }

  private static func shiftLeft(_ digits: [UInt8], by distance: Int) -> Datum {
    let sources = distance..<distance + digits.count
    return .bytes(sources.map { digits.indices.contains($0) ? digits[$0] : BitString.zero })
  }

  private static func index(_ call: Call) throws -> Int {
    guard call[0].bytes.indices.contains(call[1].index) else {
      throw SQLError(
        .arraySubscriptError, "bit index \(call[1].int) out of valid range (0..\(call[0].bytes.count - 1))")
    }
    return call[1].index
  }
}
