import FSPrimitives

/// The data set that all engines share: random 16-byte keys, one 100-byte value and a read order.
final class Rows {
  static let keyBytes = 16
  static let valueBytes = 100
  /// The number of rows per durable write, for engines with a log.
  static let groupCount = 256

  let count: Int
  private let keys: UnsafeMutableRawBufferPointer
  private let readOrder: UnsafeMutableBufferPointer<UInt32>
  let value: UnsafeMutableRawBufferPointer

  /// - Parameter isText: Restricts keys and the value to letters and digits. A key then has 64 random bits.
  init(count: Int, seed: UInt64, isText: Bool = false) {
    self.count = count
    keys = .allocate(byteCount: count * Rows.keyBytes, alignment: 16)
    readOrder = .allocate(capacity: count)
    value = .allocate(byteCount: Rows.valueBytes, alignment: 16)
    var random = SeededRandom(seed: seed)
    for word in 0..<count * 2 { keys.storeBytes(of: random.next(), toByteOffset: word * 8, as: UInt64.self) }
    for byte in 0..<Rows.valueBytes { value[byte] = UInt8(truncatingIfNeeded: byte) }
    if isText { makeText() }
    for i in 0..<count { readOrder[i] = UInt32(i) }
    for i in stride(from: count - 1, to: 0, by: -1) { readOrder.swapAt(i, Int(random.below(UInt64(i + 1)))) }
  }

  private func makeText() {
    let digits = Array("0123456789abcdef".utf8)
    for bytes in [keys, value] {
      for i in bytes.indices { bytes[i] = digits[Int(bytes[i] & 15)] }
    }
  }

  deinit {
    keys.deallocate()
    readOrder.deallocate()
    value.deallocate()
  }

  /// Returns the key at position `index` of the insertion order.
  @inline(__always) func key(_ index: Int) -> UnsafeRawBufferPointer {
    UnsafeRawBufferPointer(rebasing: keys[index * Rows.keyBytes..<(index + 1) * Rows.keyBytes])
  }

  /// All rows in insertion order, split into groups.
  var groups: [Range<Int>] {
    stride(from: 0, to: count, by: Rows.groupCount).map { $0..<min(count, $0 + Rows.groupCount) }
  }

  /// Returns the key at position `index` of the read order, a different random permutation of all rows.
  @inline(__always) func readKey(_ index: Int) -> UnsafeRawBufferPointer { key(Int(readOrder[index])) }
}

/// An ordered map under test. Each call processes all rows, so that the measured loop contains only the engine.
protocol RowEngine: AnyObject {
  /// Whether each group of rows is durable before the next is inserted.
  var isLogged: Bool { get }
  func insert(_ rows: Rows) throws(BenchError)
  /// Prepares for reading after the inserts, for example by compacting and warming caches. Not measured.
  func settle(_ rows: Rows) throws(BenchError)
  /// Reads every row and returns a checksum of the values.
  func read(_ rows: Rows) throws(BenchError) -> UInt64
  /// Scans all rows in key order and returns their count and checksum.
  func scan() throws(BenchError) -> (rows: Int, sum: UInt64)
}

extension RowEngine {
  var isLogged: Bool { false }
  func settle(_ rows: Rows) throws(BenchError) {}
}

/// Reads the first and last word of a value, to force a real memory access.
@inline(__always) func touch(_ bytes: UnsafeRawPointer, _ count: Int) -> UInt64 {
  bytes.loadUnaligned(as: UInt64.self) &+ (bytes + (count - 8)).loadUnaligned(as: UInt64.self)
}
