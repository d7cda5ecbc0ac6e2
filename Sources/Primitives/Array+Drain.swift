extension Array {
  /// Hands out the elements in order, and is empty then with the same capacity. They are moved, where a loop copies each and
  /// `removeAll` destroys it. `body` must not look at the array.
  @inlinable @inline(__always) package mutating func drain(_ body: (consuming Element) -> Void) {
    // `reverse` would copy them, too.
    if count > 1 { withUnsafeMutableBufferPointer { for i in 0..<$0.count / 2 { $0.swapAt(i, $0.count - 1 - i) } } }
    while let element = popLast() { body(element) }
  }
}
