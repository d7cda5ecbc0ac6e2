import FSPrimitives
import FSSQLFunctions
import FSSQLSession
import FSSQLTypes
import Glibc

/// The functions that use the session's random numbers, which `setseed` makes repeatable.
enum RandomFunctions {
  static func add(to table: inout FunctionTable) {
    table.add("random", [], .float8, .volatile) { .float(fraction($0)) }
    table.add("setseed", [.float8], .void, .volatile) { call in
      guard abs(call[0].float) <= 1 else { throw SQLError.invalidParameter("the seed must be between -1 and 1") }
      call.session.seededRandom = SeededRandom(seed: call[0].float.bitPattern)
      return .bytes([])
    }
    table.addNew(addDistributions)
  }

  private static func addDistributions(to table: inout FunctionTable) {
    for type in [SQLType.int4, .int8] {
      table.add("random", [type, type], type, .volatile) { call in
        try checkBounds(call)
        let width = UInt64(truncatingIfNeeded: call[1].int &- call[0].int)
        return .int(call[0].int &+ Int64(truncatingIfNeeded: number(through: width, call)))
      }
    }
    table.add("random", [.numeric, .numeric], .numeric, .volatile) { .numeric(try numeric($0)) }
    // The transform of Box and Muller (1958).
    table.add("random_normal", [.float8, .float8], .float8, .volatile, optional: 2) { call in
      let radius: Double = (-2 * log(1 - fraction(call))).squareRoot()
      let standard: Double = radius * sin(2 * Double.pi * fraction(call))
      return .float((call.optional(0)?.float ?? 0) + (call.optional(1)?.float ?? 1) * standard)
    }
    table.add("array_shuffle", [.anyArray], .anyArray, .volatile) { call in
      try ArrayOrder.items(sample(ArrayOrder.itemCount(of: call[0].array), call), of: call[0].array)
    }
    table.add("array_sample", [.anyArray, .int4], .anyArray, .volatile) { call in
      try ArrayOrder.items(sample(Int(call[1].int), call), of: call[0].array, lowerBound: 1)
    }
  }

  private static func bits(_ call: Call) -> UInt64 { call.session.seededRandom?.next() ?? call.context.random() }

  /// At least 0, and below 1.
  private static func fraction(_ call: Call) -> Double { Double(bits(call) >> 11) * 0x1p-53 }

  /// Returns each number from 0 to `last` with the same probability. It draws as many bits as `last` has until they do not exceed it.
  private static func number(through last: UInt64, _ call: Call) -> UInt64 {
    while true {
      let candidate = bits(call) >> last.leadingZeroBitCount
      if candidate <= last { return candidate }
    }
  }

  private static func checkBounds(_ call: Call) throws {
    guard call[1] < call[0] else { return }
    throw SQLError.invalidParameter("lower bound must be less than or equal to upper bound")
  }

  /// Like `number(through:)`, in decimal digits. The result has the larger scale of the two bounds.
  private static func numeric(_ call: Call) throws -> Numeric {
    guard call[0].numeric.isFinite, call[1].numeric.isFinite else {
      throw SQLError.invalidParameter("the bounds of a random number cannot be NaN or infinity")
    }
    try checkBounds(call)
    let last = (call[1].numeric - call[0].numeric).text
    let zero = UInt8(ascii: "0")
    // The text has a fixed width, and its digits before the first significant one stay zero.
    let first = last.firstIndex { $0.isDigit && $0 != zero } ?? last.count
    var candidate = last
    repeat {
      try call.context.checkInterruptOccasionally()
      for offset in first..<last.count where last[offset].isDigit {
        candidate[offset] = zero + UInt8(number(through: offset == first ? UInt64(last[first] - zero) : 9, call))
      }
    } while last.lexicographicallyPrecedes(candidate)
    return call[0].numeric + (try Numeric(text: candidate))
  }

  /// Returns distinct positions of the first argument's items, in random order (Fisher and Yates). Throws 22023.
  private static func sample(_ count: Int, _ call: Call) throws -> [Int] {
    var positions = Array(0..<ArrayOrder.itemCount(of: call[0].array))
    guard (0...positions.count).contains(count) else {
      throw SQLError.invalidParameter("sample size must be between 0 and \(positions.count)")
    }
    for next in 0..<count {
      positions.swapAt(next, next + Int(number(through: UInt64(positions.count - 1 - next), call)))
    }
    return Array(positions.prefix(count))
  }
}
