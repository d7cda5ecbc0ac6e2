// Bulk load: appends rows in ascending key order after a tree's last row. There is no search. The last leaf is filled,
// then a new one after it, and so on. Each new leaf is added to its parent once.
//
//              [ … │ y ]  ─────────►  [ … │ y │ new ]          fill to the fill factor, then add a sibling
//             /        \                       │    \
//         [ full ]   [ last ] ◄─ rows     [ full ]  [ rows ] ◄─ rows …
//
// A batch uses the last page of each level just as any write uses the path to its leaf: frozen pages are copied and
// evicted ones are loaded. Between batches the tree is an ordinary tree, and a restart resumes after its last row.

import FSPrimitives

/// A row to append. The caller owns the bytes, which must not point into the store.
package struct AppendRow {
  package var key: UnsafeRawBufferPointer
  package var value: UnsafeRawBufferPointer

  package init(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) {
    self.key = key
    self.value = value
  }

  @inline(__always) fileprivate var isInline: Bool {
    Store.isInline(keyCount: key.count, valueCount: value.count)
  }
  /// The row's size in its leaf, in bytes.
  @inline(__always) fileprivate var entryCount: Int {
    Page.entryCount(
      keyCount: key.count, storedCount: isInline ? value.count : OverflowList.byteCount(value.count))
  }
}

/// The reason why rows are invalid for appending. `row` is the index of the first invalid row.
package enum AppendError: Error, Hashable, Sendable {
  case keyTooLong(row: Int)
  case valueTooLong(row: Int)
  /// The key is not greater than the previous row's key or, for the first row, the tree's last key.
  case notAscending(row: Int)
}

/// The reason why `prepareAppend` failed.
package enum AppendFailure: Error, Hashable, Sendable {
  /// As for any write: load a page or free up space, then retry.
  case notPrepared(PrepareFailure)
  /// The rows are invalid.
  case rejected(AppendError)
}

extension StoreLimits {
  /// The number of bytes to which `append` fills a page.
  var appendBytesMax: Int { Page.contentCount * appendFillPercent / 100 }
}

// MARK: Pass one

extension Store {
  /// Prepares `append` and validates the rows, so they may come from an untrusted source. A batch needs frames for all
  /// its pages at once; about 256 KiB of rows is a good size.
  package func prepareAppend(
    _ shard: ShardID, _ rows: UnsafeBufferPointer<AppendRow>
  ) throws(AppendFailure) {
    let (height, leaf) = try preparing { () throws(PrepareFailure) in
      let tree = try openTree(shard)
      return (Int(tree.pointee.height), try missing { () throws(PageMissing) in try pinEdge(tree, .last) })
    }
    var last: UnsafeRawBufferPointer?
    if let leaf, leaf.count > 0 { last = key(of: leaf, leaf.count - 1) }
    let (leaves, valuePages) = try checked { () throws(AppendError) in try count(rows, after: last) }
    let pages = leaves + valuePages + innerPages(above: leaves, height: height)
    try preparing { () throws(PrepareFailure) in
      try reserve(pages, keepsFree: limits.headroomPages(forDelete: false))
    }
  }

  @inline(__always) private func preparing<T>(_ body: () throws(PrepareFailure) -> T) throws(AppendFailure) -> T {
    do throws(PrepareFailure) { return try body() } catch { throw .notPrepared(error) }
  }

  @inline(__always) private func checked<T>(_ body: () throws(AppendError) -> T) throws(AppendFailure) -> T {
    do throws(AppendError) { return try body() } catch { throw .rejected(error) }
  }

  /// Validates the rows and counts the pages they need if the last leaf is full. That is an upper bound, whatever the
  /// batch does to the leaf first. A new leaf becomes compact only when it is full, and so has at least the rows counted here.
  private func count(
    _ rows: UnsafeBufferPointer<AppendRow>, after last: UnsafeRawBufferPointer?
  ) throws(AppendError) -> (leaves: Int, valuePages: Int) {
    let most = limits.appendBytesMax
    var (leaves, used, valuePages) = (0, most, 0)
    var before = last
    for index in rows.indices {
      let row = rows[index]
      guard row.key.count <= StoreLimits.keyCountMax else { throw .keyTooLong(row: index) }
      guard row.value.count <= StoreLimits.valueCountMax else { throw .valueTooLong(row: index) }
      if let before, compareBytes(before, row.key) >= 0 { throw .notAscending(row: index) }
      before = row.key
      if !row.isInline { valuePages += OverflowList.pageCount(row.value.count) }
      let size = row.entryCount
      used += size
      if used > most { (leaves, used) = (leaves + 1, size) }
    }
    return (leaves, valuePages)
  }

  /// Returns an upper bound on the new inner pages for `leaves` new leaves. It assumes keys of maximum length and a
  /// full last page on every level, including the root.
  private func innerPages(above leaves: Int, height: Int) -> Int {
    guard leaves > 0 else { return 0 }
    let first = Page.entryCount(keyCount: 0, storedCount: PagePointer.byteCount)
    let children = 1 + (limits.appendBytesMax - first) / (first + StoreLimits.keyCountMax)
    var (level, count, sum) = (0, leaves, 0)
    repeat {
      count = count / children + 1
      sum += count
      level += 1
    } while level <= height || count > 1
    return sum
  }
}

// MARK: Pass two

extension Store {
  /// Appends the rows after the shard's last row. Requires `prepareAppend` with the same rows.
  package func append(_ shard: ShardID, _ rows: UnsafeBufferPointer<AppendRow>) {
    guard !rows.isEmpty else { return }
    let tree = beginChange(of: shard)
    if tree.pointee.height == 0 { createRoot(tree) }
    descend(tree, along: .last)
    checkAscending(path[0].page, rows[0].key)
    var next = fill(path[0].page, rows, from: 0)
    while next < rows.count {
      let leaf = openLeaf(tree, for: rows[next].key)
      next = fill(leaf, rows, from: next)
      leaf.clearGap()
    }
    for row in rows { tree.pointee.bytes += UInt64(row.key.count + row.value.count) }
    tree.pointee.rows += UInt64(rows.count)
  }

  private func checkAscending(_ leaf: Page, _ key: UnsafeRawBufferPointer) {
    guard leaf.count > 0 else { return }
    precondition(compareBytes(self.key(of: leaf, leaf.count - 1), key) < 0, "appended rows follow all existing rows")
  }

  /// Appends rows from `start` to a leaf until it is full. Returns the index of the first row that did not fit.
  private func fill(_ leaf: Page, _ rows: UnsafeBufferPointer<AppendRow>, from start: Int) -> Int {
    var next = start
    while true {
      if !leaf.isCompact { next = fillPlain(leaf, rows, from: next) }
      guard next < rows.count, rows[next].isInline else { return next }
      let entry = RecordBytes(key: rows[next].key, stored: rows[next].value, isOverflow: false)
      guard compactLeaves.append(entry, to: leaf, bytesMax: limits.appendBytesMax) else { return next }
      next += 1
    }
  }

  private func fillPlain(_ leaf: Page, _ rows: UnsafeBufferPointer<AppendRow>, from start: Int) -> Int {
    let most = limits.appendBytesMax
    if leaf.garbage > 0 { leaf.compact(scratch: scratchPage) }
    var used = leaf.usedCount
    var next = start
    while next < rows.count {
      let row = rows[next]
      used += row.entryCount
      guard used <= most else { break }
      if row.isInline {
        write(row.key, row.value, isOverflow: false, to: leaf)
      } else {
        write(row.key, writeOverflow(row.value), isOverflow: true, to: leaf)
      }
      next += 1
    }
    if next > start { leaf.finish() }
    return next
  }

  @inline(__always) private func write(
    _ key: UnsafeRawBufferPointer, _ stored: UnsafeRawBufferPointer, isOverflow: Bool, to leaf: Page
  ) {
    let target = leaf.append(key: key, storedCount: stored.count, isOverflow: isOverflow)
    if let source = stored.baseAddress { target.copyMemory(from: source, byteCount: stored.count) }
  }

  /// Adds a leaf after the last one, which must not be empty. The caller must clear the new leaf's gap.
  private func openLeaf(_ tree: UnsafeMutablePointer<Tree>, for key: UnsafeRawBufferPointer) -> Page {
    let last = path[0].page
    let shared = sharedCount(self.key(of: last, last.count - 1), key)
    let leaf = newPage(.tree, level: 0, isCleared: false)
    addLast(tree, level: 0, leaf, UnsafeRawBufferPointer(rebasing: key[..<(shared + 1)]))
    return leaf
  }

  /// Links a new page as the last of its level, under the last page of the level above or, if that is full, under a new
  /// one.
  private func addLast(
    _ tree: UnsafeMutablePointer<Tree>, level: Int, _ new: Page, _ separator: UnsafeRawBufferPointer
  ) {
    let above = level + 1
    if above == Int(tree.pointee.height) { growRoot(tree, path[level].page) }
    path[level].page = new
    let parent = path[above].page
    let size = Page.entryCount(keyCount: separator.count, storedCount: PagePointer.byteCount)
    if parent.usedCount + size <= limits.appendBytesMax {
      if parent.gapCount < size { parent.compact(scratch: scratchPage) }
      return addChild(parent, separator, new)
    }
    let other = newPage(.tree, level: UInt8(above))
    addChild(other, UnsafeRawBufferPointer(start: nil, count: 0), new)
    addLast(tree, level: above, other, separator)
  }

  private func addChild(_ parent: Page, _ key: UnsafeRawBufferPointer, _ child: Page) {
    let target = parent.insert(at: parent.count, key: key, storedCount: PagePointer.byteCount, isOverflow: false)
    dirtyPointer(child).store(to: target)
  }
}
