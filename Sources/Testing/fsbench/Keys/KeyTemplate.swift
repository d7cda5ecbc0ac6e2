import FSPrimitives

/// The keys of a run: numbers encoded in 16 bytes, so that byte order matches numeric order.
enum Key {
  static let prefix = "key-"
  private static let digits = 12
  static let byteCount = 16
  /// The placeholder number in templates, larger than any real key.
  static let mark: UInt64 = 999_999_999_999
  /// The maximum number of keys. One more would collide with the placeholder or need more digits.
  static let countMax = Int(mark)

  /// The size of a key plus its value.
  static let rowByteCount = byteCount + value(text(0)).utf8.count

  static func text(_ number: UInt64) -> String {
    let digits = String(number)
    return prefix + String(repeating: "0", count: max(0, Key.digits - digits.count)) + digits
  }

  /// Returns a key's 100-byte value. It starts with the key, so that a misplaced value is detected.
  static func value(_ key: String) -> String { key + String(repeating: "v", count: 84) }

  /// Overwrites the digits of an existing key.
  static func write(_ number: UInt64, at key: UnsafeMutableRawPointer) {
    var rest = number
    var place = byteCount - 1
    while place >= byteCount - digits {
      key.storeBytes(of: UInt8(truncatingIfNeeded: 48 + rest % 10), toByteOffset: place, as: UInt8.self)
      rest /= 10
      place -= 1
    }
  }
}

/// A byte string that contains a key one or more times. It is built once, and each request overwrites only the key's
/// digits.
///
///     let row = KeyTemplate { key in #"{"key":"\#(key)","value":"\#(Key.value(key))"}"# }
///     row.bytes(for: 17)
final class KeyTemplate {
  private let content: UnsafeMutableRawBufferPointer
  private let places: [Int]

  init(bytes make: (_ key: String) -> [UInt8]) {
    let mark = Key.text(Key.mark)
    let made = make(mark)
    content = .allocate(byteCount: made.count, alignment: 16)
    content.copyBytes(from: made)
    places = made.indices.filter { made[$0...].starts(with: mark.utf8) }
    precondition(!places.isEmpty, "a template has a key in it")
  }

  convenience init(_ make: (_ key: String) -> String) { self.init(bytes: { Array(make($0).utf8) }) }

  deinit { content.deallocate() }

  /// Valid until the next call.
  func bytes(for key: UInt64) -> UnsafeRawBufferPointer {
    guard let base = content.baseAddress else { return UnsafeRawBufferPointer(content) }
    for place in places { Key.write(key, at: base + place) }
    return UnsafeRawBufferPointer(content)
  }
}

/// The sequence of items that a load requests.
enum Items {
  /// Uniformly random items below `count`.
  case random(SeededRandom, count: UInt64)
  /// Consecutive items, starting at the given number.
  case sequence(UInt64)
  /// A separate sequence for each connection.
  case routed(ItemRoutes)
  /// The number of the connection. With one stream per connection, it identifies a client.
  case connection

  mutating func next(on connection: Int = 0) -> UInt64 {
    switch self {
    case .routed(let routes): return routes.next(on: connection)
    case .connection: return UInt64(connection)
    case .random(var generator, let count):
      let item = generator.below(count)
      self = .random(generator, count: count)
      return item
    case .sequence(let item):
      self = .sequence(item + 1)
      return item
    }
  }
}

/// Splits keys into equal groups, one per bulk-load request. The last group may be smaller.
struct KeyGroups {
  var keys: UInt64
  var size: UInt64

  var count: Int { Int((keys + size - 1) / size) }
  func range(_ group: UInt64) -> Range<UInt64> { group * size..<min(keys, (group + 1) * size) }
}
