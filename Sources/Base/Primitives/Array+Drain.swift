extension Array {
  /// Passes the elements to `body` in order and leaves the array empty with its capacity intact. The elements are
  /// moved, whereas a loop followed by `removeAll` would copy and destroy each one. `body` must not access the array.
  @inlinable @inline(__always) package mutating func drain(_ body: (consuming Element) -> Void) {
    // `reverse` would also copy the elements.
    if count > 1 { withUnsafeMutableBufferPointer { for i in 0..<$0.count / 2 { $0.swapAt(i, $0.count - 1 - i) } } }
    while let element = popLast() { body(element) }
  }
}
