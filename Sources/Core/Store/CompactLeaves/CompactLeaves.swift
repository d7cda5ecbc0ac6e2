/// Decides the format of leaves, and rebuilds, divides and merges those that are or become compact. Page+Compact.swift has the
/// layout.
///
/// A leaf starts plain. When it is full, and the layer above wants its new record compacted, it becomes compact instead of being
/// split, provided that this saves a third. From then on a record is inserted in place if it has the leaf's prefix and fits.
/// Otherwise the leaf is rebuilt with a new prefix and new templates, and split if that leaves too little space.
///
/// **Invariants**
/// - The keys of a compact leaf have the same first byte, so records of other kinds are never assembled.
/// - An insert splits at most one leaf, into two. See `divide`.
/// - Removing a record, and cutting a leaf, never enlarge another record.
/// - A file has a compact leaf only if `areInUse`.
package final class CompactLeaves {
  /// Returns whether a leaf of records like this one should be compact. It must not use the store. While it is nil or returns
  /// false, no plain leaf is converted. Such a leaf takes less space, but its records take longer to read and change.
  package var isWanted: ((_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool)?
  /// Whether the file has ever had a compact leaf. Releases before 1.3 then cannot open it.
  package private(set) var areInUse: Bool

  /// The number of keys and values of compact leaves that can be read before the first of them is overwritten.
  package static var assembledCountMax: Int { 512 }
  /// The size to which ascending inserts fill a compact leaf. The records that arrive later are larger, because they have no
  /// template, and a few of them should not split every leaf.
  static var filledBytesMax: Int { Page.contentCount * 92 / 100 }
  /// A rebuilt leaf leaves an eighth free, so that it is not rebuilt for each record.
  static var rebuiltBytesMax: Int { Page.contentCount * 7 / 8 }
  /// The factor by which a record can grow: from 10 bytes, by the prefix, the head, a template and 2 bytes of its header.
  static var expansionMax: Int { 9 }

  /// See `StoreLimits.compactsEagerly`.
  private let isEager: Bool

  // Both are allocated on first use.
  private var builderStorage: UnsafeMutablePointer<LeafBuilder>?
  private var buffers: UnsafeMutableRawPointer?
  private var nextBuffer = 0

  init(areInUse: Bool, isEager: Bool) {
    self.areInUse = areInUse
    self.isEager = isEager
  }

  deinit {
    builderStorage?.pointee.deallocate()
    builderStorage?.deallocate()
    buffers?.deallocate()
  }

  // MARK: Reading

  @inline(never) func key(ofShort index: Int, in leaf: Page) -> UnsafeRawBufferPointer {
    leaf.assembleKey(index, in: takeBuffer())
  }

  @inline(never) func value(ofShort index: Int, in leaf: Page) -> UnsafeRawBufferPointer {
    leaf.assembleValue(index, in: takeBuffer())
  }

  @inline(__always) private func takeBuffer() -> UnsafeMutableRawPointer {
    let start = buffers ?? .allocate(byteCount: Self.assembledCountMax * ShortRecord.bufferCount, alignment: 64)
    buffers = start
    nextBuffer = (nextBuffer + 1) % Self.assembledCountMax
    return start + nextBuffer * ShortRecord.bufferCount
  }

  // MARK: Inserting

  /// The result of inserting into a leaf.
  enum Insertion {
    case inserted
    /// The leaf is unchanged. The caller must copy the separator, and then give the two pages' contents to it and a new leaf.
    case divided(left: Page, separator: UnsafeRawBufferPointer, right: Page)
  }

  /// Inserts an entry into a compact leaf.
  func insert(_ new: RecordBytes, at index: Int, inCompact leaf: Page, split rule: SplitRule) -> Insertion {
    if insertWithoutSplit(new, at: index, inCompact: leaf, bytesMax: Page.contentCount) { return .inserted }
    let endsSeries = rule == .afterNewRecord || continuesSeries(at: index, in: leaf)
    return divide(leaf, newAt: index, preferring: splitPosition(leaf, newAt: index, endsSeries), endsSeries)
  }

  /// Inserts an entry into a full plain leaf by making the leaf compact, or only its records of the first kind. Returns nil, and
  /// changes nothing, if that is not wanted or saves too little.
  func insert(_ new: RecordBytes, at index: Int, inFull leaf: Page) -> Insertion? {
    guard isEager || wants(new) else { return nil }
    if convert(leaf, adding: new, at: index) { return .inserted }
    // Ascending keys in front of another kind would otherwise never have a full leaf to themselves.
    let builder = builder.pointee
    let kind = builder[0].key.first
    guard let end = (1..<builder.count).first(where: { builder[$0].key.first != kind }),
      builder.plainBytes(end..<builder.count) <= (isEager ? Page.contentCount : Page.contentCount / 2),
      buildIfSmaller(0..<end, in: builder.left)
    else { return nil }
    builder.buildPlain(end..<builder.count, in: builder.right)
    areInUse = true
    let separator = UnsafeRawBufferPointer(rebasing: builder[end].key[..<1])
    return .divided(left: builder.left, separator: separator, right: builder.right)
  }

  /// Adds an entry after the last one of a leaf that is compact, or is plain and filled to `bytesMax`. Returns false, and changes
  /// nothing, if it needs a new leaf.
  func append(_ new: RecordBytes, to leaf: Page, bytesMax: Int) -> Bool {
    guard leaf.isCompact else { return wants(new) && convert(leaf, adding: new, at: leaf.count) }
    return insertWithoutSplit(new, at: leaf.count, inCompact: leaf, bytesMax: min(bytesMax, Self.filledBytesMax))
  }

  private func wants(_ entry: RecordBytes) -> Bool { !entry.isOverflow && isWanted?(entry.key, entry.stored) == true }

  /// If it returns false, the builder has the leaf's entries and the new one.
  private func convert(_ leaf: Page, adding new: RecordBytes, at index: Int) -> Bool {
    collect(leaf, adding: new, at: index)
    let builder = builder.pointee
    guard buildIfSmaller(0..<builder.count, in: builder.left) else { return false }
    leaf.setContent(to: builder.left)
    areInUse = true
    return true
  }

  /// If it returns false, the builder has the leaf's entries and the new one.
  @inline(__always) private func insertWithoutSplit(
    _ new: RecordBytes, at index: Int, inCompact leaf: Page, bytesMax: Int
  )
    -> Bool
  {
    if leaf.compareWithPrefix(new.key, leaf.prefixCount) == 0 {
      let short = leaf.shortRecord(for: new)
      let size = new.entryCount(as: short)
      if leaf.usedCount + size <= bytesMax {
        if leaf.gapCount < size { leaf.compact(scratch: builder.pointee.left.base) }
        leaf.insert(new, as: short, at: index)
        return true
      }
      // The leaf is full of the kind of record that its templates were made for, so rebuilding it would gain little.
      if let short, short.template > 0 {
        collect(leaf, adding: new, at: index)
        return false
      }
    }
    return rebuild(leaf, adding: new, at: index, bytesMax: min(bytesMax, Self.rebuiltBytesMax))
  }

  @inline(never) private func rebuild(_ leaf: Page, adding new: RecordBytes, at index: Int, bytesMax: Int) -> Bool {
    collect(leaf, adding: new, at: index)
    let builder = builder.pointee
    guard build(0..<builder.count, in: builder.left, bytesMax: bytesMax) else { return false }
    leaf.setContent(to: builder.left)
    return true
  }

  // MARK: Splitting

  /// Returns whether the last eight records that the leaf has received precede slot `index` in ascending order, and others follow.
  /// Those must be the smaller part, or many short series would each split off a nearly empty leaf.
  private func continuesSeries(at index: Int, in leaf: Page) -> Bool {
    let length = 8
    guard index >= length, index < leaf.count else { return false }
    var place = leaf.heap
    for previous in (index - length..<index).reversed() {
      guard leaf.record(previous) == leaf.base + place else { return false }
      place += leaf.recordCount(at: previous)
    }
    return bytes(of: 0..<index, in: leaf) >= bytes(of: index..<leaf.count, in: leaf)
  }

  private func bytes(of records: Range<Int>, in leaf: Page) -> Int {
    records.reduce(0) { $0 + Page.slotCount + leaf.recordCount(at: $1) }
  }

  /// Returns the builder's entry with which the right leaf should begin.
  private func splitPosition(_ leaf: Page, newAt index: Int, _ endsSeries: Bool) -> Int {
    let hasSameKind = builder.pointee[index].key.first == leaf.prefix.load(as: UInt8.self)
    guard hasSameKind else { return max(1, index) }
    if endsSeries { return min(index + 1, leaf.count) }
    guard index == leaf.count else { return (leaf.count + 1) / 2 }
    return max(1, min(leaf.count, leaf.count * Self.filledBytesMax / leaf.usedCount))
  }

  /// Divides the builder's entries, which are those of a compact leaf and a new one, as near to the preferred position as fits.
  ///
  /// A division beside the new entry always fits. If the new key lacks the leaf's prefix, it is the first or the last and gets a
  /// leaf of its own. Otherwise it joins the smaller side, which takes at most half of the space that the templates leave, and so
  /// does any entry (`StoreLimits.leafEntryCountMax`).
  private func divide(_ leaf: Page, newAt index: Int, preferring preferred: Int, _ endsSeries: Bool) -> Insertion {
    let builder = builder.pointee
    var position = preferred
    while !buildLeftPart(before: position, of: leaf, newAt: index)
      || !buildPart(position..<builder.count, of: leaf, in: builder.right)
    {
      let safe = bytes(of: 0..<index, in: leaf) <= bytes(of: index..<leaf.count, in: leaf) ? index + 1 : index
      precondition(position != safe, "a leaf can be divided beside its new record")
      position = safe + (position - safe) / 2
    }
    let key = builder[position].key
    // The rest of a series stays in the left leaf.
    let count = endsSeries && position == index + 1 ? key.count : sharedCount(builder[position - 1].key, key) + 1
    return .divided(
      left: builder.left, separator: UnsafeRawBufferPointer(rebasing: key[..<count]), right: builder.right)
  }

  /// Ascending inserts leave a leaf behind that needs no new templates, and usually no new prefix.
  private func buildLeftPart(before end: Int, of source: Page, newAt index: Int) -> Bool {
    let builder = builder.pointee
    guard index == source.count else { return buildPart(0..<end, of: source, in: builder.left) }
    guard sharedCount(builder[0].key, builder[end - 1].key, limit: Page.prefixMax) == source.prefixCount else {
      return builder.buildCompact(0..<end, in: builder.left, bytesMax: Page.contentCount, withTemplatesOf: source)
    }
    builder.left.setRecords(to: 0..<end, of: source)
    return true
  }

  private func buildPart(_ range: Range<Int>, of source: Page, in page: Page) -> Bool {
    let builder = builder.pointee
    if build(range, in: page, bytesMax: Self.rebuiltBytesMax) { return true }
    if builder.buildCompact(range, in: page, bytesMax: Page.contentCount, withTemplatesOf: source) { return true }
    return build(range, in: page, bytesMax: Page.contentCount)
  }

  // MARK: Merging

  /// Gives `target`, which is one of two adjacent leaves, the records of both. At least one is compact, and together they use at
  /// most `bytesMax`. Returns false, and changes nothing, if the records would grow too much. It succeeds if a leaf is empty.
  func merge(_ left: Page, _ right: Page, into target: Page, bytesMax: Int) -> Bool {
    if left.count == 0 || right.count == 0 {
      let source = left.count == 0 ? right : left
      if source.base != target.base { target.setRecords(to: 0..<source.count, of: source) }
      return true
    }
    // Each delete from a small leaf tries again, so most failures must be found without building a page.
    let shared = sharedCount(left.prefixBytes, right.prefixBytes)
    guard mergedBytes(of: left, prefixCount: shared) + mergedBytes(of: right, prefixCount: shared) <= bytesMax else {
      return false
    }
    builder.pointee.removeAll()
    builder.pointee.append(0..<left.count, of: left)
    builder.pointee.append(0..<right.count, of: right)
    let builder = builder.pointee
    guard build(0..<builder.count, in: builder.left, bytesMax: Page.contentCount) else { return false }
    target.setContent(to: builder.left)
    return true
  }

  /// Estimates a leaf's size with a shorter prefix. Without any, its records would be full ones.
  private func mergedBytes(of leaf: Page, prefixCount: Int) -> Int {
    guard leaf.isCompact else { return leaf.usedCount }
    let lost = leaf.prefixCount - prefixCount + (prefixCount == 0 ? ValueTemplate.countMax : 0)
    return leaf.usedCount + leaf.count * lost
  }

  // MARK: Building

  private var builder: UnsafeMutablePointer<LeafBuilder> {
    if let builderStorage { return builderStorage }
    let new = UnsafeMutablePointer<LeafBuilder>.allocate(capacity: 1)
    new.initialize(to: LeafBuilder())
    builderStorage = new
    return new
  }

  private func collect(_ leaf: Page, adding new: RecordBytes, at index: Int) {
    let builder = builder
    builder.pointee.removeAll()
    builder.pointee.append(0..<index, of: leaf)
    builder.pointee.append(new)
    builder.pointee.append(index..<leaf.count, of: leaf)
  }

  /// Builds a leaf from entries of a compact one: a compact leaf if that is still worthwhile or a plain one would not fit. Returns
  /// false if neither fits.
  private func build(_ range: Range<Int>, in page: Page, bytesMax: Int) -> Bool {
    let builder = builder.pointee
    guard builder.plainBytes(range) <= bytesMax else {
      return builder.buildCompact(range, in: page, bytesMax: bytesMax)
    }
    if !buildIfSmaller(range, in: page) { builder.buildPlain(range, in: page) }
    return true
  }

  /// Builds a compact leaf if it is wanted for the middle entry, and saves at least a third.
  private func buildIfSmaller(_ range: Range<Int>, in page: Page) -> Bool {
    let builder = builder.pointee
    guard wants(builder[range.lowerBound + range.count / 2]) else { return false }
    let bytesMax = isEager ? Self.rebuiltBytesMax : min(Self.rebuiltBytesMax, builder.plainBytes(range) * 2 / 3)
    return builder.buildCompact(range, in: page, bytesMax: bytesMax)
  }
}
