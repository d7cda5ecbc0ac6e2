import FSPrimitives
import FSSQLTypes

/// Generates ordinary values and those at the limits of their types and of typed vectors.
struct RandomValues {
  var random: SeededRandom

  init(seed: UInt64) { random = SeededRandom(seed: seed) }

  mutating func number(in range: ClosedRange<Int>) -> Int { Int.random(in: range, using: &random) }
  mutating func pick<Element>(_ choices: [Element]) -> Element { choices[number(in: 0...choices.count - 1)] }

  /// Returns a value of a type, or sometimes null. Only some values are at a limit, and none unless `hasLimits`.
  mutating func value(of type: SQLType, hasLimits: Bool) -> Datum {
    if random.chance(1, outOf: 10) { return .null }
    return hasLimits && random.chance(1, outOf: 3) ? limit(of: type) : ordinary(of: type)
  }

  private mutating func ordinary(of type: SQLType) -> Datum {
    switch type {
    case .bool: .bool(random.chance(1, outOf: 2))
    case .numeric: .numeric(Numeric(number(in: -40...40) * pick([1, 5, 10, 100]), scale: number(in: 0...3)))
    case .float4, .float8: .float(Double(number(in: -12...12)) / 4)
    case .date: .int(Int64(number(in: -800_000...20_000)))
    case .timestamp, .timestamptz: .int(Int64(number(in: -800_000...20_000)) * Microseconds.day + pick([0, 1, -1]))
    case .text, .varchar: .bytes(text())
    case .bpchar: .padded(text() + [UInt8](repeating: 0x20, count: pick([0, 1, 9])))
    default: .int(Int64(number(in: -6...12)))
    }
  }

  private mutating func limit(of type: SQLType) -> Datum {
    let words: [Int64] = [.min, .min + 1, .max, -1, 0, 1 << 31, 1 << 32, 1 << 53 + 1, 999_999_999_999_999_999, 99_995]
    let doubles: [Double] = [-0.0, .nan, -.nan, .infinity, -.infinity, 1e308, -1e308, 1e-308, .leastNonzeroMagnitude]
    switch type {
    case .int2: return .int(pick([-32_768, 32_767, -1, 0]))
    case .int4: return .int(pick([-2_147_483_648, 2_147_483_647, -1, 0, 65_536]))
    case .int8: return .int(pick(words))
    case .numeric:
      let number = Numeric(pick(words), scale: pick([0, 1, 3, 9, 17, 18, 19]))
      return .numeric(pick([number, number, number, number * number, .nan]))
    case .float8: return .float(pick(doubles))
    case .date: return .int(pick([.min, .max, -2_451_545, 2_145_031_948, 106_751_982, 106_751_983]))
    case .timestamp, .timestamptz: return .int(pick([.min, .max, -211_813_488_000_000_000, 9_223_371_331_199_999_999]))
    case .text, .varchar: return .bytes([UInt8](repeating: 0x61, count: pick([0, 7, 8, 16, 17, 255, 256, 257])))
    default: return ordinary(of: type)
    }
  }

  /// The alphabet is small, so that strings often match.
  mutating func text(from alphabet: [String] = ["a", "a", "b", " ", "é", "%"]) -> [UInt8] {
    let length = pick([0, 1, 2, 3, 9, 40])
    return (0..<length).flatMap { _ in Array(pick(alphabet).utf8) }
  }
}
