import FSPrimitives
import FSSQLCatalog
import Foundation
import Testing

/// Earlier releases have stored descriptors with Foundation's encoder, and compare them by their bytes.
@Suite struct CatalogJSONTests {
  private struct Empty: Encodable {}

  /// It asks for its container twice.
  private struct Extended: Encodable {
    private enum Key: CodingKey { case added }

    func encode(to encoder: any Encoder) throws {
      try ["z": 1].encode(to: encoder)
      var container = encoder.container(keyedBy: Key.self)
      try container.encode(2, forKey: .added)
    }
  }

  private enum Value: Encodable {
    case nothing
    case text(String)
    case numbers(signed: Int64, unsigned: UInt64, double: Double, bytes: [UInt8])
    case others(flag: Bool?, Empty, Extended)
    case list([Value?])
    case map([String: Value])
  }

  private func text(_ random: inout SeededRandom) -> String {
    var text = random.next() % 2 == 0 ? "" : "same prefix"
    for _ in 0..<random.next() % 6 {
      let code = UInt8(random.next() % 130)
      text += code < 128 ? String(Unicode.Scalar(code)) : "\u{2028}😀"
    }
    return text
  }

  private func value(depth: Int, _ random: inout SeededRandom) -> Value {
    let bits = random.next()
    switch random.next() % (depth > 0 ? 7 : 4) {
    case 0: return .nothing
    case 1: return .text(text(&random))
    case 2:
      let doubles: [Double] = [Double(bitPattern: bits), 100, -0.0, 1e16, 0.1].filter { $0.isFinite }
      let double = doubles[Int(random.next() % UInt64(doubles.count))]
      return .numbers(signed: Int64(bitPattern: bits), unsigned: bits, double: double, bytes: [0, 255])
    case 3: return .others(flag: bits % 3 == 0 ? nil : bits % 3 == 1, Empty(), Extended())
    case 4: return .list((0..<bits % 4).map { $0 == 1 ? nil : value(depth: depth - 1, &random) })
    default:
      var members: [String: Value] = [:]
      for _ in 0..<bits % 6 {
        let name = text(&random)
        members[name] = value(depth: depth - 1, &random)
      }
      return .map(members)
    }
  }

  @Test func theBytesAreThoseOfFoundation() throws {
    let reference = JSONEncoder()
    reference.outputFormatting = .sortedKeys
    var random = SeededRandom(seed: 1)
    for _ in 0..<500 {
      let value = value(depth: 3, &random)
      let expected = Array(try reference.encode(value))
      try #require(value.json == expected, "\(String(decoding: expected, as: UTF8.self))")
    }
  }
}
