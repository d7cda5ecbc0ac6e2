/// A sorted map whose copies share their structure. Copying it takes constant time. A lookup or a change takes O(log n), also
/// while older copies exist, where an `Array` or a `Dictionary` would copy all its elements.
///
/// It is a B+tree whose nodes are values made of arrays, so the arrays' copy-on-write duplicates only the path from the root to
/// the changed leaf (*path copying*; Driscoll et al., "Making Data Structures Persistent"). A full node is split in half. Nodes
/// are never merged, and an empty one is removed, as in PostgreSQL's B-trees.
///
/// Invariants:
/// - All leaves have the same depth, and only the root can be empty.
/// - In a branch, the keys of child `i` are at most `keys[i]`, and those of child `i + 1` are greater.
@usableFromInline package struct SortedMap<Key: Comparable & Sendable, Value> {
  /// A leaf has a value for each key. A branch has no values, and one more child than keys.
  @usableFromInline struct TreeNode {
    @usableFromInline var keys: [Key] = []
    @usableFromInline var values: [Value] = []
    @usableFromInline var children: [TreeNode] = []
  }

  @usableFromInline var root = TreeNode()
  @usableFromInline var entryCount = 0

  package init() {}

  @inlinable package var count: Int { entryCount }
  @inlinable package var isEmpty: Bool { count == 0 }

  /// Assigning nil removes the key.
  @usableFromInline package subscript(key: Key) -> Value? {
    @inlinable @inline(__always) get { root.value(for: key) }
    @inlinable set { if let newValue { set(newValue, for: key) } else { remove(key) } }
  }

  @inlinable @inline(__always) package func contains(_ key: Key) -> Bool {
    root.children.isEmpty ? root.indexInLeaf(of: key) != nil : root.valueInBranch(for: key) != nil
  }

  /// The value of the lowest key.
  package var first: Value? { root.first }
  /// The value of the highest key.
  package var last: Value? { root.last }

  /// All values in the order of their keys. It takes O(n).
  package var values: [Value] {
    var all: [Value] = []
    all.reserveCapacity(count)
    root.appendValues(to: &all)
    return all
  }

  /// Returns up to `limit` values in the order of their keys, from the first key that is at least `start`, for as long as the keys
  /// satisfy `isWanted`. A nil `start` is the lowest key.
  @inlinable package func values(from start: Key?, limit: Int = .max, while isWanted: (Key) -> Bool = { _ in true })
    -> [Value]
  {
    var found: [Value] = []
    _ = root.visit(from: start) { key, value in
      guard found.count < limit, isWanted(key) else { return false }
      found.append(value)
      return true
    }
    return found
  }

  @inlinable @inline(never) mutating func set(_ value: Value, for key: Key) {
    if root.set(value, for: key) { entryCount += 1 }
    guard root.isOverfull else { return }
    splitRoot()
  }

  @usableFromInline mutating func splitRoot() {
    let (separator, right) = root.split()
    root = TreeNode(keys: [separator], children: [root, right])
  }

  @inlinable @inline(never) mutating func remove(_ key: Key) {
    guard contains(key) else { return }
    root.remove(key)
    entryCount -= 1
    while root.children.count == 1 { root = root.children[0] }
  }
}

extension SortedMap: Sendable where Value: Sendable {}
extension SortedMap.TreeNode: Sendable where Value: Sendable {}

extension SortedMap.TreeNode {
  @inlinable static var keysMax: Int { 64 }

  @inlinable var isOverfull: Bool { keys.count > Self.keysMax }
  fileprivate var first: Value? { children.isEmpty ? values.first : children[0].first }
  fileprivate var last: Value? { children.isEmpty ? values.last : children[children.count - 1].last }

  /// Returns the index of the first key that is at least `key`. In a branch, that is the index of the key's child.
  @inlinable @inline(__always) func position(of key: Key) -> Int { keys.partition { !($0 < key) } }

  @inlinable @inline(__always) func indexInLeaf(of key: Key) -> Int? {
    let index = position(of: key)
    return index < keys.count && keys[index] == key ? index : nil
  }

  @inlinable @inline(__always) func value(for key: Key) -> Value? {
    guard children.isEmpty else { return valueInBranch(for: key) }
    guard let index = indexInLeaf(of: key) else { return nil }
    return values[index]
  }

  @inlinable @inline(never) func valueInBranch(for key: Key) -> Value? { children[position(of: key)].value(for: key) }

  fileprivate func appendValues(to all: inout [Value]) {
    all += values
    for child in children { child.appendValues(to: &all) }
  }

  /// Calls `body` for the entries from `start` on. Returns false as soon as `body` does.
  @inlinable func visit(from start: Key?, _ body: (Key, Value) -> Bool) -> Bool {
    let low = start.map { position(of: $0) } ?? 0
    if children.isEmpty { return (low..<keys.count).allSatisfy { body(keys[$0], values[$0]) } }
    return (low..<children.count).allSatisfy { children[$0].visit(from: $0 == low ? start : nil, body) }
  }

  /// Returns whether the key is new. The caller splits this node if it has become overfull.
  @inlinable mutating func set(_ value: Value, for key: Key) -> Bool {
    let index = position(of: key)
    guard children.isEmpty else {
      let isNew = children[index].set(value, for: key)
      if children[index].isOverfull {
        let (separator, right) = children[index].split()
        keys.insert(separator, at: index)
        children.insert(right, at: index + 1)
      }
      return isNew
    }
    if index < keys.count, keys[index] == key {
      values[index] = value
      return false
    }
    keys.insert(key, at: index)
    values.insert(value, at: index)
    return true
  }

  /// Moves the upper half to a new node. Both halves get new arrays, so that neither keeps unused capacity.
  @usableFromInline mutating func split() -> (separator: Key, right: Self) {
    let half = keys.count / 2
    let separator = keys[half - 1]
    var right = Self(keys: Array(keys[half...]))
    if children.isEmpty {
      right.values = Array(values[half...])
      self = Self(keys: Array(keys[..<half]), values: Array(values[..<half]))
    } else {
      right.children = Array(children[half...])
      self = Self(keys: Array(keys[..<(half - 1)]), children: Array(children[..<half]))
    }
    return (separator, right)
  }

  /// Removes a key that exists.
  @inlinable mutating func remove(_ key: Key) {
    let index = position(of: key)
    guard !children.isEmpty else {
      keys.remove(at: index)
      values.remove(at: index)
      return
    }
    children[index].remove(key)
    guard children[index].values.isEmpty, children[index].children.isEmpty else { return }
    children.remove(at: index)
    if !keys.isEmpty { keys.remove(at: min(index, keys.count - 1)) }
  }
}
