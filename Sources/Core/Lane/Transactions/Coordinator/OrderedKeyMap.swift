import FSEncoding

/// A map from state keys to values that can be walked in key order, and that knows its newest element.
///
/// The elements are stored in the slots of an array. An element's *position* is the index of its slot, and is valid until the
/// element is removed. They are linked in three ways. A treap (Seidel and Aragon, 1996) finds a key: it is a search tree by key and
/// a heap by a random priority, which keeps its expected depth at O(log n). Two doubly linked lists lead from each element to its
/// neighbours in key order and in order of insertion.
///
/// A search starts where the previous one has ended. Finding or adding keys in ascending order therefore takes constant expected
/// time for each, and so does every removal.
struct OrderedKeyMap<Value> {
  private struct Element {
    var key: [UInt8]
    var value: Value
  }

  /// The place of an element in the tree and in the lists. It holds no reference, so it is read and changed without reference counting.
  private struct TreeNode {
    /// See `Probe`.
    let head: UInt64
    let priority: UInt32
    var parent: Int32?
    var left: Int32?
    var right: Int32?
    var previous: Int32?
    /// In an unused slot, the next unused one.
    var next: Int32?
    var older: Int32?
    var newer: Int32?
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

  /// The place of a key that the map does not have. It is valid until the map changes.
  struct Gap {
    fileprivate let head: UInt64
    fileprivate let previous: Int32?
    fileprivate let changeCount: Int
  }

  enum Place {
    case element(position: Int)
    case gap(Gap)
  }

  /// A place that refers to a subtree.
  private enum Link {
    case root
    case left(of: Int32)
    case right(of: Int32)
  }

  /// Both have one item for each slot.
  private var elements: [Element] = []
  private var nodes: [TreeNode] = []
  private var root: Int32?
  private var smallest: Int32?
  private var latest: Int32?
  private var unused: Int32?
  /// The element with the largest key that is not above the key of the last search.
  private var recent: Int32?
  private(set) var count = 0
  /// The number of additions and removals so far.
  private var changeCount = 0
  /// Chooses the priorities, and changes with each one. A client that knew it could order its keys so that the tree degenerates.
  private var seed: UInt64

  /// Most transactions need no second allocation.
  private static var initialCapacity: Int { 8 }
  /// A search of a smaller map starts at the root, which is as fast.
  private static var resumingCountMin: Int { 16 }

  init(seed: UInt64) { self.seed = seed }

  func key(at position: Int) -> [UInt8] { elements[position].key }

  subscript(position: Int) -> Value {
    @inline(__always) _read { yield elements[position].value }
    @inline(__always) _modify { yield &elements[position].value }
  }

  // MARK: Searching

  /// Returns the position of a key, and notes where the search has ended.
  mutating func find(_ key: UnsafeRawBufferPointer) -> Int? {
    search(Probe(key)) ? recent.map { Int($0) } : nil
  }

  /// Like `find`, but also returns the place of a missing key, so that adding it needs no second search.
  mutating func locate(_ key: UnsafeRawBufferPointer) -> Place {
    let probe = Probe(key)
    if search(probe), let recent { return .element(position: Int(recent)) }
    return .gap(Gap(head: probe.head, previous: recent, changeCount: changeCount))
  }

  /// Sets `recent`, and returns whether that element has the key.
  private mutating func search(_ key: Probe) -> Bool {
    if count >= Self.resumingCountMin, let start = recent, case let order = compare(Int(start), with: key), order <= 0 {
      guard order < 0, let next = nodes[Int(start)].next else { return order == 0 }
      let nextOrder = compare(Int(next), with: key)
      if nextOrder > 0 { return false }
      if nextOrder == 0 {
        recent = next
        return true
      }
    }
    recent = nil
    var node = root
    while let current = node {
      let order = compare(Int(current), with: key)
      if order <= 0 { recent = current }
      if order == 0 { return true }
      node = order < 0 ? nodes[Int(current)].right : nodes[Int(current)].left
    }
    return false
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
        node = nodes[Int(current)].right
      } else {
        atOrAfter = Int(current)
        node = nodes[Int(current)].left
      }
    }
    return (before, atOrAfter)
  }

  /// The position of the smallest key.
  var first: Int? { smallest.map { Int($0) } }
  /// The position of the element that was added last.
  var newest: Int? { latest.map { Int($0) } }
  func next(after position: Int) -> Int? { nodes[position].next.map { Int($0) } }
  func previous(before position: Int) -> Int? { nodes[position].previous.map { Int($0) } }

  /// Returns a negative number, zero or a positive number if the element's key is smaller than, equal to or larger than `key`.
  func compare(_ position: Int, with key: UnsafeRawBufferPointer) -> Int {
    elements[position].key.withBytes { $0.order(key) }
  }

  @inline(__always) private func compare(_ position: Int, with key: Probe) -> Int {
    let head = nodes[position].head
    return head == key.head ? compare(position, with: key.bytes) : head < key.head ? -1 : 1
  }

  // MARK: Changing

  /// Adds the key for which `locate` has returned a gap.
  ///
  /// The element becomes a leaf of the tree. Of two neighbours in key order, one is an ancestor of the other, and the lower one has
  /// no child on the side that faces it. Rotations then lift the element to the level of its priority.
  mutating func insert(_ key: consuming [UInt8], _ value: consuming Value, at gap: Gap) {
    precondition(gap.changeCount == changeCount, "a gap is used before the map changes")
    let previous = gap.previous
    let next = if let previous { nodes[Int(previous)].next } else { smallest }
    let priority = nextPriority()
    let new = takeSlot(for: Element(key: key, value: value), TreeNode(head: gap.head, priority: priority))
    if let previous, nodes[Int(previous)].right == nil {
      set(.right(of: previous), to: new)
    } else {
      set(next.map { Link.left(of: $0) } ?? .root, to: new)
    }
    while let parent = nodes[Int(new)].parent, nodes[Int(parent)].priority < priority {
      rotate(new, above: parent)
    }
    connectByKey(previous, new)
    connectByKey(new, next)
    connectByAge(latest, new)
    latest = new
    recent = new
    count += 1
    changeCount += 1
  }

  private mutating func nextPriority() -> UInt32 {
    seed &+= 1
    let mixed = foldedMultiply(seed, 0x9e37_79b9_7f4a_7c15)
    return UInt32(truncatingIfNeeded: foldedMultiply(mixed, 0xbf58_476d_1ce4_e5b9))
  }

  @inline(__always) private mutating func takeSlot(for element: consuming Element, _ node: TreeNode) -> Int32 {
    if let slot = unused {
      unused = nodes[Int(slot)].next
      elements[Int(slot)] = element
      nodes[Int(slot)] = node
      return slot
    }
    if elements.isEmpty {
      elements.reserveCapacity(Self.initialCapacity)
      nodes.reserveCapacity(Self.initialCapacity)
    }
    elements.append(element)
    nodes.append(node)
    return Int32(elements.count - 1)
  }

  /// Exchanges the levels of a node and its parent. The subtree whose keys lie between theirs passes to the parent.
  private mutating func rotate(_ node: Int32, above parent: Int32) {
    let place = link(to: parent)
    if nodes[Int(parent)].left == node {
      set(.left(of: parent), to: nodes[Int(node)].right)
      set(.right(of: node), to: parent)
    } else {
      set(.right(of: parent), to: nodes[Int(node)].left)
      set(.left(of: node), to: parent)
    }
    set(place, to: node)
  }

  /// Removes an element. Its two subtrees are merged in its place, by their priorities. The value is released only when the slot
  /// is used again.
  mutating func remove(at position: Int) {
    let removed = Int32(position)
    var place = link(to: removed)
    var smaller = nodes[position].left
    var larger = nodes[position].right
    while let low = smaller, let high = larger {
      if nodes[Int(low)].priority >= nodes[Int(high)].priority {
        set(place, to: low)
        place = .right(of: low)
        smaller = nodes[Int(low)].right
      } else {
        set(place, to: high)
        place = .left(of: high)
        larger = nodes[Int(high)].left
      }
    }
    set(place, to: smaller ?? larger)
    if recent == removed { recent = nodes[position].previous }
    connectByKey(nodes[position].previous, nodes[position].next)
    connectByAge(nodes[position].older, nodes[position].newer)
    elements[position].key = []
    nodes[position].next = unused
    unused = removed
    count -= 1
    changeCount += 1
  }

  @inline(__always) private func link(to node: Int32) -> Link {
    guard let parent = nodes[Int(node)].parent else { return .root }
    return nodes[Int(parent)].left == node ? .left(of: parent) : .right(of: parent)
  }

  @inline(__always) private mutating func set(_ link: Link, to target: Int32?) {
    var parent: Int32?
    switch link {
    case .root: root = target
    case .left(let node):
      nodes[Int(node)].left = target
      parent = node
    case .right(let node):
      nodes[Int(node)].right = target
      parent = node
    }
    if let target { nodes[Int(target)].parent = parent }
  }

  /// Makes two elements neighbours in key order. Nil stands for the start or the end of the list.
  private mutating func connectByKey(_ first: Int32?, _ second: Int32?) {
    if let first { nodes[Int(first)].next = second } else { smallest = second }
    if let second { nodes[Int(second)].previous = first }
  }

  private mutating func connectByAge(_ older: Int32?, _ newer: Int32?) {
    if let older { nodes[Int(older)].newer = newer }
    if let newer { nodes[Int(newer)].older = older } else { latest = older }
  }
}
