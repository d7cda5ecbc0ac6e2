/// A growable list of plain values, for loops that fill it through a pointer. An empty list has no buffer.
struct TrivialList<Element: BitwiseCopyable>: ~Copyable {
  private var buffer: UnsafeMutablePointer<Element>?
  private var capacity = 0
  private(set) var count = 0

  /// `reset` keeps a buffer of up to this many elements, so that short statements allocate nothing.
  private static var retainedCapacityMax: Int { 16 }

  init() {}

  deinit { buffer?.deallocate() }

  /// Valid until the list grows. It is aligned, but cannot be read, while the list has no buffer.
  @inline(__always) var base: UnsafeMutablePointer<Element> {
    buffer ?? UnsafeMutablePointer<Element>(bitPattern: MemoryLayout<Element>.alignment).unsafelyUnwrapped
  }

  subscript(index: Int) -> Element {
    @inline(__always) get {
      precondition(index >= 0 && index < count, "the list has the element")
      return base[index]
    }
    @inline(__always) set {
      precondition(index >= 0 && index < count, "the list has the element")
      base[index] = newValue
    }
  }

  /// Changes the number of elements. New ones are not initialized.
  @inline(__always) mutating func resize(to total: Int) {
    if total > capacity { grow(to: total) }
    count = total
  }

  /// Appends copies of a value until the list has `total` elements.
  mutating func fill(to total: Int, with value: Element) {
    let start = count
    guard total > start else { return }
    resize(to: total)
    (base + start).initialize(repeating: value, count: total - start)
  }

  @inline(__always) mutating func append(_ value: Element) {
    resize(to: count + 1)
    base[count - 1] = value
  }

  @inline(__always) mutating func popLast() -> Element? {
    guard count > 0 else { return nil }
    count -= 1
    return base[count]
  }

  /// Removes all elements, and frees a large buffer.
  mutating func reset() {
    count = 0
    guard capacity > Self.retainedCapacityMax else { return }
    buffer?.deallocate()
    buffer = nil
    capacity = 0
  }

  @inline(never) private mutating func grow(to total: Int) {
    capacity = max(total, 2 * capacity, Self.retainedCapacityMax / 2)
    let larger = UnsafeMutablePointer<Element>.allocate(capacity: capacity)
    if let buffer {
      larger.moveInitialize(from: buffer, count: count)
      buffer.deallocate()
    }
    buffer = larger
  }
}
