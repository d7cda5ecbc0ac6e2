import FSPrimitives
import FSSQLTypes
import FSVectors

/// Numbers the distinct keys that it is given, in the order in which they first occur. A key has one value from each of several
/// vectors, and null equals null.
struct KeyTable {
  /// The distinct keys, as one vector for each of their columns.
  let vectors: [Vector]
  /// The result of the last `find` or `insert`: for each row, the number of its key, or -1 if the table does not have it.
  let numbers = Selection()
  private var hashes: [UInt64] = []
  /// Open addressing with linear probing. Each slot has a key's number, or -1. At most half are used.
  private var slots = Self.noSlots

  private static let noSlots = [Int32](repeating: -1, count: 16)
  /// Random, so that nobody can choose values that collide.
  private static let seed = UInt64.random(in: .min ... .max)

  init(width: Int) { vectors = (0..<width).map { _ in Vector() } }

  var count: Int { hashes.count }

  mutating func reset() {
    vectors.reset()
    numbers.reset()
    hashes.recycle()
    slots = Self.noSlots
  }

  static func hashes(of keys: [Vector], count: Int) -> [UInt64] {
    let seed = seed
    var hashes = [UInt64](repeating: seed, count: count)
    for vector in keys {
      for row in 0..<count {
        let word: UInt64 =
          switch vector[row] {
          case .int(let integer): UInt64(bitPattern: integer)
          case .bytes(let bytes): bytes.withUnsafeBytes { stableHash($0, seed: seed) }
          case .padded(let bytes): bytes.withoutPadding.withUnsafeBytes { stableHash($0, seed: seed) }
          default: UInt64(truncatingIfNeeded: vector[row].hashValue)
          }
        let product = (hashes[row] ^ word).multipliedFullWidth(by: 0x9E37_79B9_7F4A_7C15)
        hashes[row] = (product.high ^ product.low) &* 0xD6E8_FEB8_6659_FD93
      }
    }
    return hashes
  }

  private func matches(_ number: Int, _ keys: [Vector], _ row: Int) -> Bool {
    for column in keys.indices where vectors[column][number].order(keys[column][row]) != 0 { return false }
    return true
  }

  /// Returns the slot that has the key, or the empty one where it belongs.
  private func slot(of keys: [Vector], _ row: Int, _ hash: UInt64) -> Int {
    var slot = Int(hash >> 32) & (slots.count - 1)
    while case let number = Int(slots[slot]), number >= 0 {
      if hashes[number] == hash, matches(number, keys, row) { break }
      slot = (slot + 1) & (slots.count - 1)
    }
    return slot
  }

  /// Sets `numbers` for the first `count` rows.
  func find(_ keys: [Vector], count: Int) {
    numbers.removeAll()
    for (row, hash) in Self.hashes(of: keys, count: count).enumerated() {
      numbers.append(Int(slots[slot(of: keys, row, hash)]))
    }
  }

  /// Like `find`, but adds the keys that are new. They are charged to `memory`, each with `extraBytes`.
  mutating func insert(_ keys: [Vector], count: Int, _ memory: MemoryReservation, extraBytes: Int = 0) throws {
    var bytes = 0
    numbers.removeAll()
    for (row, hash) in Self.hashes(of: keys, count: count).enumerated() {
      let slot = slot(of: keys, row, hash)
      guard slots[slot] < 0 else {
        numbers.append(Int(slots[slot]))
        continue
      }
      numbers.append(hashes.count)
      slots[slot] = Int32(hashes.count)
      hashes.append(hash)
      bytes += 32 + extraBytes
      for column in keys.indices {
        vectors[column].append(keys[column][row])
        bytes += keys[column][row].byteCount
      }
      if 2 * hashes.count > slots.count { grow() }
    }
    try memory.add(bytes)
  }

  private mutating func grow() {
    slots = Array(repeating: -1, count: 2 * slots.count)
    for (number, hash) in hashes.enumerated() {
      var slot = Int(hash >> 32) & (slots.count - 1)
      while slots[slot] >= 0 { slot = (slot + 1) & (slots.count - 1) }
      slots[slot] = Int32(number)
    }
  }
}

extension Datum {
  /// Like `compare`, but makes no call for two integers.
  @inline(__always) func order(_ other: Datum) -> Int {
    guard case .int(let a) = self, case .int(let b) = other else { return compare(other) }
    return a < b ? -1 : a == b ? 0 : 1
  }
}
