import FSPrimitives
import FSTables

/// Finds the elements whose key ranges contain some keys. Ranges may overlap and repeat.
///
/// It is an interval tree (Cormen et al., Introduction to Algorithms, section 14.3), balanced as a treap. An insertion and a removal
/// take O(log n) expected time, and a search for one key takes that time for each result.
struct RangeIndex<Element> {
  /// Identifies an element in the index.
  final class Entry {
    fileprivate let range: KeyRange
    fileprivate let element: Element
    /// Orders entries with the same lower bound.
    fileprivate let number: UInt64
    /// Random, so that no choice of ranges makes the tree deep.
    fileprivate let priority: UInt64
    fileprivate var left: Entry?
    fileprivate var right: Entry?
    /// The greatest upper bound in the subtree.
    fileprivate var reach: [UInt8]

    fileprivate init(_ element: Element, _ range: KeyRange, number: UInt64, priority: UInt64) {
      self.priority = priority
      self.element = element
      self.range = range
      self.number = number
      reach = range.upper
    }

    fileprivate func precedes(_ other: Entry) -> Bool {
      range.lower == other.range.lower
        ? number < other.number : range.lower.lexicographicallyPrecedes(other.range.lower)
    }

    fileprivate func updateReach() {
      reach = range.upper
      if let left, reach.lexicographicallyPrecedes(left.reach) { reach = left.reach }
      if let right, reach.lexicographicallyPrecedes(right.reach) { reach = right.reach }
    }
  }

  private var root: Entry?
  private var lastNumber: UInt64 = 0
  private var random: SeededRandom
  private(set) var count = 0

  init(seed: UInt64) { random = SeededRandom(seed: seed) }

  mutating func insert(_ element: Element, for range: KeyRange) -> Entry {
    lastNumber += 1
    count += 1
    let entry = Entry(element, range, number: lastNumber, priority: random.next())
    let (before, after) = Self.split(root, at: entry)
    root = Self.join(Self.join(before, entry), after)
    return entry
  }

  /// The entry must be in this index.
  mutating func remove(_ entry: Entry) {
    count -= 1
    root = Self.removing(entry, from: root)
  }

  /// All elements, in the order of their lower bounds.
  var elements: [Element] {
    var all: [Element] = []
    func collect(_ tree: Entry?) {
      guard let tree else { return }
      collect(tree.left)
      all.append(tree.element)
      collect(tree.right)
    }
    collect(root)
    return all
  }

  /// Calls `body` once for each element whose range contains some of the ascending `keys`, with the positions of those keys.
  func forEach(containing keys: [[UInt8]], _ body: (Element, Range<Int>) -> Void) {
    Self.search(root, keys, keys.indices, body)
  }

  private static func search(
    _ tree: Entry?, _ keys: [[UInt8]], _ positions: Range<Int>, _ body: (Element, Range<Int>) -> Void
  ) {
    guard let tree else { return }
    let end = position(of: tree.reach, in: keys, positions)
    guard positions.lowerBound < end else { return }
    search(tree.left, keys, positions.lowerBound..<end, body)
    let first = position(of: tree.range.lower, in: keys, positions.lowerBound..<end)
    let last = position(of: tree.range.upper, in: keys, first..<end)
    if first < last { body(tree.element, first..<last) }
    search(tree.right, keys, first..<end, body)
  }

  /// Returns the first of the positions whose key is not less than `bound`, or their end.
  private static func position(of bound: [UInt8], in keys: [[UInt8]], _ positions: Range<Int>) -> Int {
    var low = positions.lowerBound
    var high = positions.upperBound
    while low < high {
      let middle = (low + high) / 2
      if keys[middle].lexicographicallyPrecedes(bound) { low = middle + 1 } else { high = middle }
    }
    return low
  }

  private static func split(_ tree: Entry?, at entry: Entry) -> (before: Entry?, after: Entry?) {
    guard let tree else { return (nil, nil) }
    defer { tree.updateReach() }
    if tree.precedes(entry) {
      let parts = split(tree.right, at: entry)
      tree.right = parts.before
      return (tree, parts.after)
    }
    let parts = split(tree.left, at: entry)
    tree.left = parts.after
    return (parts.before, tree)
  }

  /// All entries of `first` must precede those of `second`.
  private static func join(_ first: Entry?, _ second: Entry?) -> Entry? {
    guard let first else { return second }
    guard let second else { return first }
    if first.priority > second.priority {
      first.right = join(first.right, second)
      first.updateReach()
      return first
    }
    second.left = join(first, second.left)
    second.updateReach()
    return second
  }

  private static func removing(_ entry: Entry, from tree: Entry?) -> Entry? {
    guard let tree else { preconditionFailure("an entry is removed from the index that has it") }
    if tree === entry { return join(tree.left.take(), tree.right.take()) }
    if entry.precedes(tree) {
      tree.left = removing(entry, from: tree.left)
    } else {
      tree.right = removing(entry, from: tree.right)
    }
    tree.updateReach()
    return tree
  }
}
