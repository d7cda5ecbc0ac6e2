// Inserting a key: descend while making each page dirty, insert the record, and split full pages from the bottom up.

import FSPrimitives

extension Store {
  /// Stores `value` under `key`. Requires `prepareWrite`. The bytes must not point into the store.
  package func put(_ shard: ShardID, _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
    precondition(key.count <= StoreLimits.keyCountMax, "a key is within its limit")
    precondition(value.count <= StoreLimits.valueCountMax, "a value is within its limit")
    let state = preparedShard(shard)
    touch(state)
    put(state.pointee.tree, key, value)
  }

  func put(_ tree: UnsafeMutablePointer<Tree>, _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
    changeCount &+= 1
    if tree.pointee.height == 0 { createRoot(tree) }
    let (leaf, index, found) = locate(tree, key)
    if found, replaceInPlace(tree, leaf, index, value) { return }
    let before = leaf.usedCount
    if found { removeRecord(tree, leaf, index) }
    add(tree, leaf, index, key, value, usedBefore: before)
  }

  /// Inserts a record into the leaf of `path`. `usedBefore` is the leaf's size before the old record was removed.
  func add(
    _ tree: UnsafeMutablePointer<Tree>, _ leaf: Page, _ index: Int, _ key: UnsafeRawBufferPointer,
    _ value: UnsafeRawBufferPointer, usedBefore: Int
  ) {
    tree.pointee.rows += 1
    tree.pointee.bytes += UInt64(key.count + value.count)
    let isSplit: Bool
    if Store.isInline(keyCount: key.count, valueCount: value.count) {
      isSplit = place(tree, level: 0, index, key, value, isOverflow: false)
    } else {
      isSplit = place(tree, level: 0, index, key, writeOverflow(value), isOverflow: true)
    }
    if !isSplit, leaf.usedCount < usedBefore { rebalance(tree, key) }
  }

  func createRoot(_ tree: UnsafeMutablePointer<Tree>) {
    let leaf = newPage(.tree, level: 0)
    tree.pointee.root = dirtyPointer(leaf)
    tree.pointee.height = 1
  }

  func dirtyPointer(_ page: Page) -> PagePointer { PagePointer(page: page.id, checksum: 0, birth: epoch) }

  /// Overwrites a value of the same length, or with a longer or a shorter one if a new record would make the leaf compact itself. A
  /// leaf that was filled in key order would otherwise do so for nearly every update.
  func replaceInPlace(
    _ tree: UnsafeMutablePointer<Tree>, _ leaf: Page, _ index: Int, _ value: UnsafeRawBufferPointer
  ) -> Bool {
    guard leaf.hasValueInPlace(index) else { return false }
    let extra = value.count - leaf.stored(index).count
    if extra != 0 {
      let keyCount = leaf.key(index).count
      guard extra <= leaf.gapCount, leaf.gapCount < Page.recordHeaderCount + keyCount + value.count,
        Store.isInline(keyCount: keyCount, valueCount: value.count)
      else { return false }
      if extra > 0 {
        leaf.growRecord(at: index, by: extra)
        tree.pointee.bytes += UInt64(extra)
      } else {
        // A leaf that becomes small has to be merged.
        guard leaf.usedCount + extra >= Store.smallCount else { return false }
        leaf.shrinkRecord(at: index, by: -extra)
        tree.pointee.bytes -= UInt64(-extra)
      }
    }
    if let source = value.baseAddress {
      leaf.stored(index).baseAddress?.copyMemory(from: source, byteCount: value.count)
    }
    return true
  }

  /// Descends to the leaf of `key`, records the path in `path` and makes every page on it dirty.
  func descend(_ tree: UnsafeMutablePointer<Tree>, _ key: UnsafeRawBufferPointer) -> Page {
    if isWalked(tree, key) { return makePathDirty(tree) }
    return descend(tree) { hints.childIndex(key, in: $0) }
  }

  /// Descends in the same way, with `slot` choosing the child of each inner page.
  @inline(__always) func descend(_ tree: UnsafeMutablePointer<Tree>, slot: (Page) -> Int) -> Page {
    invalidateWalk()
    var level = Int(tree.pointee.height) - 1
    var page = prepared(tree.pointee.root, .tree, level: UInt8(level))
    if page.birth != epoch {
      page = copyPage(page)
      tree.pointee.root = dirtyPointer(page)
    }
    path[level].page = page
    while level > 0 {
      let slot = slot(page)
      path[level].slot = slot
      level -= 1
      var child = prepared(page.child(slot), .tree, level: UInt8(level))
      if child.birth != epoch {
        child = copyPage(child)
        page.setChild(slot, dirtyPointer(child))
      }
      page = child
      path[level].page = page
    }
    return page
  }

  /// Descends in the same way, and also returns the key's slot or insertion point.
  @inline(__always) func locate(
    _ tree: UnsafeMutablePointer<Tree>, _ key: UnsafeRawBufferPointer
  ) -> (leaf: Page, index: Int, found: Bool) {
    if isWalked(tree, key) {
      let walk = state.pointee.walk
      return (makePathDirty(tree), walk.index, walk.isFound)
    }
    let leaf = descend(tree, key)
    let (index, found) = hints.find(key, in: leaf)
    return (leaf, index, found)
  }

  /// Makes the pages of the cached walk dirty. Invalidates the cached walk, because records are about to change.
  private func makePathDirty(_ tree: UnsafeMutablePointer<Tree>) -> Page {
    invalidateWalk()
    var level = Int(tree.pointee.height) - 1
    if path[level].page.birth != epoch {
      path[level].page = copyPage(path[level].page)
      tree.pointee.root = dirtyPointer(path[level].page)
    }
    while level > 0 {
      level -= 1
      guard path[level].page.birth != epoch else { continue }
      path[level].page = copyPage(path[level].page)
      path[level + 1].page.setChild(path[level + 1].slot, dirtyPointer(path[level].page))
    }
    return path[0].page
  }

  /// Inserts a record into the page of `path` at `level`. Returns true if the page was split.
  @discardableResult
  func place(
    _ tree: UnsafeMutablePointer<Tree>, level: Int, _ index: Int, _ key: UnsafeRawBufferPointer,
    _ stored: UnsafeRawBufferPointer, isOverflow: Bool, split rule: SplitRule = .automatic
  ) -> Bool {
    let page = path[level].page
    if page.isCompact {
      return placeInCompactLeaf(tree, index, RecordBytes(key: key, stored: stored, isOverflow: isOverflow), rule)
    }
    let size = Page.entryCount(keyCount: key.count, storedCount: stored.count)
    if page.gapCount < size, page.gapCount + page.garbage >= size { page.compact(scratch: scratchPage) }
    guard page.gapCount >= size else {
      return placeInFullPage(
        tree, level: level, index, RecordBytes(key: key, stored: stored, isOverflow: isOverflow), rule)
    }
    let target = page.insert(at: index, key: key, storedCount: stored.count, isOverflow: isOverflow)
    if let source = stored.baseAddress { target.copyMemory(from: source, byteCount: stored.count) }
    return false
  }

  @inline(never) private func placeInCompactLeaf(
    _ tree: UnsafeMutablePointer<Tree>, _ index: Int, _ new: RecordBytes, _ rule: SplitRule
  ) -> Bool {
    complete(compactLeaves.insert(new, at: index, inCompact: path[0].page, split: rule), in: tree)
  }

  @inline(never) private func placeInFullPage(
    _ tree: UnsafeMutablePointer<Tree>, level: Int, _ index: Int, _ new: RecordBytes, _ rule: SplitRule
  ) -> Bool {
    // Sealing changes the directory's values in place.
    if level == 0, tree != directory, let insertion = compactLeaves.insert(new, at: index, inFull: path[0].page) {
      return complete(insertion, in: tree)
    }
    split(tree, level: level, index, new, rule)
    return true
  }

  /// Splits the leaf of `path` if its records have been divided, and returns whether they have.
  private func complete(_ insertion: CompactLeaves.Insertion, in tree: UnsafeMutablePointer<Tree>) -> Bool {
    guard case .divided(let leftContent, let key, let rightContent) = insertion else { return false }
    let separator = copyToSeparatorBuffer(key, level: 0)
    let left = path[0].page
    let right = newPage(.tree, level: 0, isCleared: false)
    left.setContent(to: leftContent)
    right.setContent(to: rightContent)
    right.clearGap()
    addToParent(tree, level: 1, left: left, separator, right: right)
    return true
  }
}

// MARK: Splitting

/// Where a full page is divided. A caller that knows its next keys chooses the rule for a leaf.
enum SplitRule {
  /// Guesses from the new record's position whether the keys ascend, descend or are random.
  case automatic
  /// The halves are as equal as possible.
  case balanced
  /// The records that follow the new one get a leaf of their own, and all keys below them stay in the left leaf.
  case afterNewRecord
  /// The new record is the last one, and more will follow. A leaf of many records keeps a gap for later inserts.
  case leavingGap
}

/// The records of a page and one new record, viewed as a single sequence.
private struct RecordSequence {
  let source: Page
  let index: Int
  let new: RecordBytes
  var count: Int { source.count + 1 }

  func record(_ position: Int) -> UnsafeMutableRawPointer? {
    if position == index { return nil }
    return source.record(position < index ? position : position - 1)
  }
  func key(_ position: Int) -> UnsafeRawBufferPointer { record(position).map { Page.key($0) } ?? new.key }
  func entryCount(_ position: Int) -> Int {
    record(position).map { Page.slotCount + Page.recordCount($0) } ?? new.entryCount(as: nil)
  }

  func append(_ position: Int, to page: Page, withoutKey: Bool = false) {
    let key = withoutKey ? UnsafeRawBufferPointer(start: nil, count: 0) : key(position)
    if let record = record(position) { return page.append(record, key: key) }
    let target = page.append(key: key, storedCount: new.stored.count, isOverflow: new.isOverflow)
    if let bytes = new.stored.baseAddress { target.copyMemory(from: bytes, byteCount: new.stored.count) }
  }

  /// Returns the position at which the right page begins. Ascending or descending inserts leave full pages behind.
  /// Otherwise the halves are as equal as possible; they fit because no entry exceeds half a page.
  func splitPosition(_ rule: SplitRule) -> Int {
    switch rule {
    case .automatic:
      let spare = source.level == 0 ? 1 : 2
      if index == source.count, count >= 2 * spare { return count - spare }
      if index == 0, source.level == 0 { return 1 }
    case .afterNewRecord:
      // If the new record does not fit on the left, the following ones are smaller than it, and so fit beside it.
      return (0...index).reduce(0) { $0 + entryCount($1) } <= Page.contentCount ? index + 1 : index
    case .leavingGap: return positionLeavingGap()
    case .balanced: break
    }
    let total = source.usedCount + new.entryCount(as: nil)
    var left = entryCount(0)
    var position = 1
    while position < count - 1 {
      let next = entryCount(position)
      if max(left, total - left) <= max(left + next, total - left - next) { break }
      left += next
      position += 1
    }
    return position
  }

  /// The leaves of an index have so many records that a few random inserts reach nearly all of them. Without a gap, each would then
  /// split. Leaves with fewer than `recordsForGap` stay full (Docs/Decisions/0360).
  private func positionLeavingGap() -> Int {
    precondition(index == source.count, "only the last record of a leaf leaves a gap")
    var position = source.count
    guard source.count >= Self.recordsForGap else { return position }
    var moved = 0
    while moved + entryCount(position - 1) <= Self.gapBytes, position > source.count / 2 {
      position -= 1
      moved += entryCount(position)
    }
    return position
  }

  private static var recordsForGap: Int { 160 }
  private static var gapBytes: Int { Page.contentCount / 20 }
}

extension Store {
  /// Splits the page of `path` at `level`, inserts the new record into one half and adds the new page to the parent.
  private func split(
    _ tree: UnsafeMutablePointer<Tree>, level: Int, _ index: Int, _ new: RecordBytes, _ rule: SplitRule
  ) {
    let left = path[level].page
    left.prefetchRecords()
    let right = newPage(.tree, level: UInt8(level), isCleared: false)
    let records = RecordSequence(source: left, index: index, new: new)
    let rule = rule == .automatic && continuesSeries(records) ? .afterNewRecord : rule
    let position = records.splitPosition(rule)
    let separator = copySeparator(records, position, level: level, isShortened: level == 0 && rule != .afterNewRecord)
    for i in position..<records.count { records.append(i, to: right, withoutKey: level > 0 && i == position) }
    right.finish()
    right.clearGap()
    if position < left.count || index < position {
      let rest = Page(scratchPage)
      rest.begin(as: left)
      for i in 0..<position { records.append(i, to: rest) }
      rest.finish()
      left.take(rest)
    }  // otherwise the left page is unchanged, as with ascending inserts
    addToParent(tree, level: level + 1, left: left, separator, right: right)
  }

  /// Notes the split of a leaf, and returns whether its new record continues an ascending series in the middle of that leaf.
  private func continuesSeries(_ records: RecordSequence) -> Bool {
    guard records.source.level == 0, records.index > 0, records.index < records.source.count else { return false }
    return insertSeries.noteSplit(before: records.key(records.index + 1))
  }

  /// Returns a copy of the shortest key that is greater than every key of the left page and not greater than any key of
  /// the right, or without `isShortened` the right page's first key. Levels alternate between two buffers, because the
  /// separator from below is still in use when the next one is made.
  private func copySeparator(_ records: RecordSequence, _ position: Int, level: Int, isShortened: Bool)
    -> UnsafeRawBufferPointer
  {
    let key = records.key(position)
    let count = isShortened ? sharedCount(records.key(position - 1), key) + 1 : key.count
    let target = separators + (level & 1) * StoreLimits.keyCountMax
    if let start = key.baseAddress { target.copyMemory(from: start, byteCount: count) }
    return UnsafeRawBufferPointer(start: target, count: count)
  }

  private func addToParent(
    _ tree: UnsafeMutablePointer<Tree>, level: Int, left: Page, _ separator: UnsafeRawBufferPointer, right: Page
  ) {
    if level == Int(tree.pointee.height) { growRoot(tree, left) }
    placeChild(tree, level: level, path[level].slot + 1, separator, dirtyPointer(right))
  }

  /// Inserts a child into the inner page of `path` at `level`, splitting the page if it is full. `separator` must not
  /// be in that level's buffer.
  func placeChild(
    _ tree: UnsafeMutablePointer<Tree>, level: Int, _ index: Int, _ separator: UnsafeRawBufferPointer,
    _ child: PagePointer
  ) {
    withUnsafeTemporaryAllocation(byteCount: PagePointer.byteCount, alignment: 8) { pointer in
      guard let start = pointer.baseAddress else { return }
      child.store(to: start)
      place(tree, level: level, index, separator, UnsafeRawBufferPointer(pointer), isOverflow: false)
    }
  }

  /// Adds a new root above the old one.
  func growRoot(_ tree: UnsafeMutablePointer<Tree>, _ old: Page) {
    let level = Int(tree.pointee.height)
    precondition(level < Int(Tree.heightMax), "a tree has fewer than 32 levels")
    let root = newPage(.tree, level: UInt8(level))
    let none = UnsafeRawBufferPointer(start: nil, count: 0)
    let target = root.insert(at: 0, key: none, storedCount: PagePointer.byteCount, isOverflow: false)
    dirtyPointer(old).store(to: target)
    tree.pointee.root = dirtyPointer(root)
    tree.pointee.height += 1
    path[level] = PathStep(page: root, slot: 0)
  }
}
