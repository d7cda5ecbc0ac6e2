/// An array for scratch data that is emptied and refilled for every row.
///
/// `Array.removeAll(keepingCapacity:)` and `append(contentsOf:)` cost about 80 instructions each, even for a few
/// elements. This type only resets its count, and overwrites the elements of earlier uses.
@usableFromInline package struct ReusableArray<Element: BitwiseCopyable & Sendable>: Sendable {
  /// Elements from `count` on are left over from earlier uses.
  @usableFromInline var storage: [Element] = []
  @usableFromInline package internal(set) var count = 0

  @inlinable package init() {}

  @inlinable package var isEmpty: Bool { count == 0 }

  @inlinable package subscript(index: Int) -> Element {
    @inline(__always) get {
      precondition(index < count, "the index must lie within the array")
      return storage[index]
    }
    @inline(__always) set {
      precondition(index < count, "the index must lie within the array")
      storage[index] = newValue
    }
  }

  @inlinable package mutating func removeAll() { count = 0 }

  @inlinable @inline(__always) package mutating func append(_ element: Element) {
    if count < storage.count { storage[count] = element } else { storage.append(element) }
    count &+= 1
  }

  /// Replaces all elements with a copy of `source`.
  @inlinable @inline(__always) package mutating func assign(_ source: UnsafeBufferPointer<Element>) {
    count = source.count
    guard count <= storage.count else { return storage = Array(source) }
    storage.withUnsafeMutableBytes { $0.copyMemory(from: UnsafeRawBufferPointer(source)) }
  }

  @inlinable @inline(__always) package mutating func assign(_ source: [Element]) {
    source.withUnsafeBufferPointer { assign($0) }
  }

  @inlinable @inline(__always) package func withElements<Result>(_ body: (UnsafeBufferPointer<Element>) -> Result)
    -> Result
  {
    storage.withUnsafeBufferPointer { body(UnsafeBufferPointer(start: $0.baseAddress, count: count)) }
  }
}

extension ReusableArray where Element == UInt8 {
  @inlinable @inline(__always) package mutating func assign(_ source: UnsafeRawBufferPointer) {
    assign(source.assumingMemoryBound(to: UInt8.self))
  }

  /// Overwrites the bytes from `offset` on.
  @inlinable @inline(__always) package mutating func overwrite(at offset: Int, with source: UnsafeRawBufferPointer) {
    precondition(offset >= 0 && source.count <= count - offset, "the range must lie within the array")
    storage.withUnsafeMutableBytes { UnsafeMutableRawBufferPointer(rebasing: $0[offset...]).copyMemory(from: source) }
  }

  @inlinable @inline(__always) package func withBytes<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
    withElements { body(UnsafeRawBufferPointer($0)) }
  }
}
