import FSEncoding
import FSPrimitives

/// A map from state keys to values that can be walked in key order, and from which the newest element can be removed.
///
/// The elements are stored in one array in order of insertion, and an element's *position* is its index there. They are linked in
/// two ways. A treap (Seidel and Aragon, 1996) finds a key: it is a search tree by key and a heap by a random priority, which
/// keeps its expected depth at O(log n). A doubly linked list leads from each element to its neighbours in key order.
struct OrderedKeyMap<Value> {
  private struct Element {
    let key: [UInt8]
    /// See `Probe`.
    let head: UInt64
    var value: Value
    let priority: UInt32
    var left: Int32?
    var right: Int32?
    var previous: Int32?
    var next: Int32?
  }

  /// A key that is searched for. Its first eight bytes, as a number, decide most comparisons: they include the table.
  private struct Probe {
    let bytes: UnsafeRawBufferPointer
    let head: UInt64

    @inline(__always) init(_ key: UnsafeRawBufferPointer) {
      bytes = key
      if key.count >= 8 {
        head = key.bigEndian(0)
      } else {
        head = key.reduce(0) { $0 << 8 | UInt64($1) } << (64 - 8 * key.count)
      }
    }
  }

  /// A place that refers to a subtree.
  private enum Link {
    case root
    case left(of: Int32)
    case right(of: Int32)
  }

  private var elements: [Element] = []
  private var root: Int32?
  private var smallest: Int32?
  /// Chooses the priorities. A client that knew it could order its keys so that the tree degenerates.
  private let seed: UInt64

  /// Most transactions need no second allocation.
  private static var initialCapacity: Int { 8 }

  init(seed: UInt64) { self.seed = seed }

  var count: Int { elements.count }

  func key(at position: Int) -> [UInt8] { elements[position].key }

  subscript(position: Int) -> Value {
    @inline(__always) _read { yield elements[position].value }
    @inline(__always) _modify { yield &elements[position].value }
  }

  // MARK: Searching

  func position(of key: UnsafeRawBufferPointer) -> Int? {
    let key = Probe(key)
    var node = root
    while let current = node {
      let order = compare(Int(current), with: key)
      if order == 0 { return Int(current) }
      node = order < 0 ? elements[Int(current)].right : elements[Int(current)].left
    }
    return nil
  }

  /// Returns the positions of the largest key before `key`, and of the smallest one at or after it.
  func neighbours(of key: UnsafeRawBufferPointer) -> (before: Int?, atOrAfter: Int?) {
    let key = Probe(key)
    var before: Int?
    var atOrAfter: Int?
    var node = root
    while let current = node {
      if compare(Int(current), with: key) < 0 {
        before = Int(current)
        node = elements[Int(current)].right
      } else {
        atOrAfter = Int(current)
        node = elements[Int(current)].left
      }
    }
    return (before, atOrAfter)
  }

  /// The position of the smallest key.
  var first: Int? { smallest.map { Int($0) } }
  func next(after position: Int) -> Int? { elements[position].next.map { Int($0) } }
  func previous(before position: Int) -> Int? { elements[position].previous.map { Int($0) } }

  /// Returns a negative number, zero or a positive number if the element's key is smaller than, equal to or larger than `key`.
  func compare(_ position: Int, with key: UnsafeRawBufferPointer) -> Int {
    elements[position].key.withBytes { $0.order(key) }
  }

  @inline(__always) private func compare(_ position: Int, with key: Probe) -> Int {
    let head = elements[position].head
    return head == key.head ? compare(position, with: key.bytes) : head < key.head ? -1 : 1
  }

  // MARK: Changing

  /// Adds a key that the map does not have. Its position is the previous `count`.
  mutating func append(_ key: [UInt8], _ value: Value) {
    if elements.isEmpty { elements.reserveCapacity(Self.initialCapacity) }
    let new = Int32(elements.count)
    let mixed = foldedMultiply(seed ^ UInt64(new), 0x9e37_79b9_7f4a_7c15)
    let priority = UInt32(truncatingIfNeeded: foldedMultiply(mixed, 0xbf58_476d_1ce4_e5b9))
    key.withBytes { bytes in
      let probe = Probe(bytes)
      elements.append(Element(key: key, head: probe.head, value: value, priority: priority))
      link(new, probe)
    }
  }

  /// Follows the key's search path down to the level of its priority, and splits the subtree there into the smaller and the
  /// larger keys, which become its children. The last smaller and the last larger key on that path are its neighbours.
  private mutating func link(_ new: Int32, _ key: Probe) {
    let priority = elements[Int(new)].priority
    var previous: Int32?
    var next: Int32?
    var place = Link.root
    while let node = target(of: place), elements[Int(node)].priority >= priority {
      if compare(Int(node), with: key) < 0 {
        previous = node
        place = .right(of: node)
      } else {
        next = node
        place = .left(of: node)
      }
    }
    var rest = target(of: place)
    set(place, to: new)
    var smaller = Link.left(of: new)
    var larger = Link.right(of: new)
    while let node = rest {
      if compare(Int(node), with: key) < 0 {
        previous = node
        set(smaller, to: node)
        smaller = .right(of: node)
        rest = target(of: smaller)
      } else {
        next = node
        set(larger, to: node)
        larger = .left(of: node)
        rest = target(of: larger)
      }
    }
    set(smaller, to: nil)
    set(larger, to: nil)
    connect(previous, new)
    connect(new, next)
  }

  /// Removes the element that was added last. Its two subtrees are merged in its place, by their priorities.
  mutating func removeLast() {
    let last = elements.count - 1
    let key = elements[last].key
    var place = Link.root
    while let node = target(of: place), Int(node) != last {
      place = key.withBytes { compare(Int(node), with: $0) } < 0 ? .right(of: node) : .left(of: node)
    }
    var smaller = elements[last].left
    var larger = elements[last].right
    while let low = smaller, let high = larger {
      if elements[Int(low)].priority >= elements[Int(high)].priority {
        set(place, to: low)
        place = .right(of: low)
        smaller = target(of: place)
      } else {
        set(place, to: high)
        place = .left(of: high)
        larger = target(of: place)
      }
    }
    set(place, to: smaller ?? larger)
    connect(elements[last].previous, elements[last].next)
    elements.removeLast()
  }

  /// Keeps the elements for which `isKept` is true, in their order of insertion. It changes their positions.
  mutating func keep(where isKept: (Value) -> Bool) {
    let all = elements
    self = OrderedKeyMap(seed: seed)
    for element in all where isKept(element.value) { append(element.key, element.value) }
  }

  @inline(__always) private func target(of link: Link) -> Int32? {
    switch link {
    case .root: root
    case .left(let node): elements[Int(node)].left
    case .right(let node): elements[Int(node)].right
    }
  }

  @inline(__always) private mutating func set(_ link: Link, to target: Int32?) {
    switch link {
    case .root: root = target
    case .left(let node): elements[Int(node)].left = target
    case .right(let node): elements[Int(node)].right = target
    }
  }

  /// Makes two elements neighbours in the list. Nil stands for its start or its end.
  private mutating func connect(_ first: Int32?, _ second: Int32?) {
    if let first { elements[Int(first)].next = second } else { smallest = second }
    if let second { elements[Int(second)].previous = first }
  }
}
