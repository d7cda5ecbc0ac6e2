import FSEncoding

/// Copies of many keys in one buffer. Comparing them needs no reference counting, which takes longer than the comparison itself.
struct PackedKeys {
  private var bytes: [UInt8] = []
  private var ends: [Int] = []

  var count: Int { ends.count }
  /// The memory of the keys and of their `sortedPositions`, in bytes.
  var byteCount: Int { bytes.capacity + (ends.capacity + ends.count) * MemoryLayout<Int>.stride }

  /// Calls `visit` with the keys at some positions.
  func forEach(at positions: ArraySlice<Int>, _ visit: (UnsafeRawBufferPointer) -> Void) {
    withView { keys in for position in positions { visit(keys[position]) } }
  }

  mutating func append(_ key: [UInt8]) {
    bytes.append(contentsOf: key)
    ends.append(bytes.count)
  }

  /// Returns the positions of the keys in key order.
  func sortedPositions() -> [Int] {
    withView { keys in (0..<keys.ends.count).sorted { keys[$0].order(keys[$1]) < 0 } }
  }

  /// The keys must ascend.
  func position(of key: UnsafeRawBufferPointer) -> Int? {
    withView { keys in
      var low = 0
      var high = keys.ends.count
      // A new key is usually larger than all others.
      var middle = high - 1
      while low < high {
        let order = keys[middle].order(key)
        if order == 0 { return middle }
        if order < 0 { low = middle + 1 } else { high = middle }
        middle = (low + high) / 2
      }
      return nil
    }
  }

  private struct View {
    let bytes: UnsafeRawBufferPointer
    let ends: UnsafeBufferPointer<Int>

    subscript(position: Int) -> UnsafeRawBufferPointer {
      UnsafeRawBufferPointer(rebasing: bytes[(position == 0 ? 0 : ends[position - 1])..<ends[position]])
    }
  }

  @inline(__always) private func withView<Result>(_ body: (View) -> Result) -> Result {
    bytes.withUnsafeBytes { bytes in ends.withUnsafeBufferPointer { body(View(bytes: bytes, ends: $0)) } }
  }
}
