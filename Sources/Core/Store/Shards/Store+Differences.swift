// The differences between two pinned trees of one store.
//
// A page is never changed after its epoch, and a pinned page is never reused. So two pinned trees that point to the same
// page have the same rows below it, and only the other leaves need to be read:
//
//     old    [ a │ b │ c │ d ]        a and d are shared, and are skipped
//     new    [ a │ e │ d ]            e is merged with b, and then with c
//
// The birth epochs of the new tree alone would not be enough. An unchanged leaf inherits the range of a deleted
// neighbour, and `moveRange` brings in old pages from another tree.

extension Store {
  /// The leaves to read ahead after a miss, and the number of a parent's children among which they are sought.
  private static let differenceReadAhead = (leaves: 8, children: 128)

  /// Reports the rows from `position` on that differ between two trees, in key order. One call reads at most one leaf of each.
  ///
  /// A large value whose pages were moved is reported although it is equal.
  ///
  /// - Parameter position: The first key to examine. It advances past everything that was reported, also if a page is missing.
  /// - Parameter visit: Gets a key and its value in `new`, or nil if only `old` has the key. Both are valid during the call,
  ///   which must not use the store. It returns whether to continue.
  /// - Returns: False if the trees have no further differences.
  /// - Throws: The page to load before the next call. `takeReadAhead` returns others that will be needed.
  package func visitDifferences(
    from old: PinnedTree, to new: PinnedTree, at position: inout [UInt8],
    _ visit: (UnsafeRawBufferPointer, UnsafeRawBufferPointer?) -> Bool
  ) throws(PageMissing) -> Bool {
    var (before, after) = (Subtree(old.tree.pointee), Subtree(new.tree.pointee))
    /// The exclusive end of the keys that both subtrees cover, or nil at the end of the trees.
    var end: [UInt8]?
    while max(before.level, after.level) > 0, !before.isShared(with: after) {
      let level = max(before.level, after.level)
      var (left, right) = (try branch(of: before, at: level, position), try branch(of: after, at: level, position))
      if let start = Branch.skipShared(&left, &right, before: end) { position = start }
      left?.descend(into: &before, narrowing: &end)
      right?.descend(into: &after, narrowing: &end)
    }
    if !before.isShared(with: after) {
      let leaves: (old: Page?, new: Page?)
      do throws(PageMissing) { leaves = (try leaf(of: before), try leaf(of: after)) } catch {
        noteReadAhead(from: before, unlessIn: after)
        noteReadAhead(from: after, unlessIn: before)
        throw error
      }
      guard try merge(leaves.old, leaves.new, at: &position, before: end, visit) else { return true }
    }
    guard let end else { return false }
    position = end
    return true
  }

  /// Returns the subtree's top page with the child that covers `key`, or nil if the subtree is lower than `level`.
  private func branch(of subtree: Subtree, at level: Int, _ key: [UInt8]) throws(PageMissing) -> Branch? {
    guard subtree.level == level else { return nil }
    let page = try access(subtree.pointer, .tree, level: UInt8(level))
    return Branch(page: page, slot: key.withUnsafeBytes { page.childIndex($0) })
  }

  private func leaf(of subtree: Subtree) throws(PageMissing) -> Page? {
    subtree.pointer.isNone ? nil : try access(subtree.pointer, .tree, level: 0)
  }

  /// Saves the missing leaves from `leaf` on that the other tree does not share.
  private func noteReadAhead(from leaf: Subtree, unlessIn other: Subtree) {
    guard let parent = leaf.parent else { return }
    var left = Self.differenceReadAhead.leaves
    for slot in parent.slot..<min(parent.page.count, parent.slot + Self.differenceReadAhead.children) where left > 0 {
      let child = parent.page.child(slot)
      if slot > parent.slot, let page = other.parent?.page,
        page.child(page.childIndex(parent.page.key(slot))).isSamePage(as: child)
      {
        continue
      }
      left -= 1
      if resident(child, .tree, level: 0) == nil { noteReadAhead(PageMissing(pointer: child, kind: .tree, level: 0)) }
    }
  }

  /// Reports the differences between two leaves in `position..<end`. Returns false if `visit` has stopped it.
  private func merge(
    _ old: Page?, _ new: Page?, at position: inout [UInt8], before end: [UInt8]?,
    _ visit: (UnsafeRawBufferPointer, UnsafeRawBufferPointer?) -> Bool
  ) throws(PageMissing) -> Bool {
    var olds = Records(of: old, from: position, before: end)
    var news = Records(of: new, from: position, before: end)
    while true {
      let key: UnsafeRawBufferPointer
      var value: UnsafeRawBufferPointer?
      if let deleted = olds.first, news.first.map({ compareBytes(self.key(of: deleted), self.key(of: $0)) < 0 }) ?? true
      {
        key = self.key(of: deleted)
        olds.removeFirst()
      } else if let record = news.first {
        news.removeFirst()
        if let replaced = olds.first, compareBytes(self.key(of: replaced), self.key(of: record)) == 0 {
          olds.removeFirst()
          if haveSameValue(replaced, record) { continue }
        }
        key = self.key(of: record)
        value = try self.value(of: record.page, record.slot)
      } else {
        return true
      }
      position.setToSuccessor(of: key)
      guard visit(key, value) else { return false }
    }
  }

  private func key(of record: Records.Record) -> UnsafeRawBufferPointer { key(of: record.page, record.slot) }

  /// Overflow pages never change, so equal lists of them have equal values.
  private func haveSameValue(_ one: Records.Record, _ other: Records.Record) -> Bool {
    one.page.isOverflow(one.slot) == other.page.isOverflow(other.slot)
      && compareBytes(stored(of: one.page, one.slot), stored(of: other.page, other.slot)) == 0
  }
}

/// The page that a descent has reached in one tree. An empty tree has level 0 and no page.
private struct Subtree {
  var pointer: PagePointer
  var level: Int
  var parent: Branch?

  init(_ tree: Tree) {
    pointer = tree.root
    level = max(0, Int(tree.height) - 1)
  }

  func isShared(with other: Subtree) -> Bool { pointer.isSamePage(as: other.pointer) }
}

/// An inner page and one of its children.
private struct Branch {
  let page: Page
  var slot: Int

  /// The lower bound of the next child.
  var separator: UnsafeRawBufferPointer? { slot + 1 < page.count ? page.key(slot + 1) : nil }

  /// Advances both branches past the children that they share. Returns the key at which they then begin, if they have moved.
  static func skipShared(_ left: inout Branch?, _ right: inout Branch?, before end: [UInt8]?) -> [UInt8]? {
    guard var first = left, var second = right else { return nil }
    var start: UnsafeRawBufferPointer?
    while first.page.child(first.slot).isSamePage(as: second.page.child(second.slot)), let key = first.separator,
      let other = second.separator, compareBytes(key, other) == 0, key.precedes(end)
    {
      start = key
      first.slot += 1
      second.slot += 1
    }
    (left, right) = (first, second)
    return start.map { Array($0) }
  }

  func descend(into subtree: inout Subtree, narrowing end: inout [UInt8]?) {
    if let separator, separator.precedes(end) { end = Array(separator) }
    subtree.pointer = page.child(slot)
    subtree.level -= 1
    subtree.parent = self
  }
}

/// The records of a leaf within a range of keys.
private struct Records {
  struct Record {
    let page: Page
    let slot: Int
  }

  private let page: Page?
  private var slots = 0..<0

  init(of page: Page?, from start: [UInt8], before end: [UInt8]?) {
    self.page = page
    guard let page else { return }
    slots = start.withUnsafeBytes { page.find($0).index }..<(end?.withUnsafeBytes { page.find($0).index } ?? page.count)
  }

  var first: Record? {
    guard let page, let slot = slots.first else { return nil }
    return Record(page: page, slot: slot)
  }

  mutating func removeFirst() { slots = slots.dropFirst() }
}

extension PagePointer {
  /// Ignores the checksum, which a pointer lacks until its own page is sealed.
  fileprivate func isSamePage(as other: PagePointer) -> Bool { page == other.page && birth == other.birth }
}

extension UnsafeRawBufferPointer {
  /// Returns whether this key is before `end`. Nil is after all keys.
  package func precedes(_ end: [UInt8]?) -> Bool { end?.withUnsafeBytes { compareBytes(self, $0) < 0 } ?? true }
}

extension [UInt8] {
  /// Makes this the first possible key after `key`, reusing the buffer.
  package mutating func setToSuccessor(of key: UnsafeRawBufferPointer) {
    removeAll(keepingCapacity: true)
    append(contentsOf: key)
    append(0)
  }
}
