// Estimates and random samples of a range of keys, which read a bounded number of pages (Docs/Decisions/0362).

import FSEncoding
import FSPrimitives

/// The estimated size of a range of a tree.
package struct TreeSize: Equatable, Sendable {
  package var records = 0
  /// The bytes of the keys and the values, including those in overflow pages.
  package var bytes = 0
  package var leaves = 0
  package var overflowPages = 0
  /// The most records of the range that were seen in one leaf.
  package var leafRecordsMax = 0
}

/// Says how to draw a sample of keys. Random *hits* fall on the leaves, and each takes keys in proportion to the records of its leaf.
/// Every key therefore has the probability `hitsPerLeaf / recordsPerHit`, however full its leaf is.
package struct SampleRate: Equatable, Sendable {
  /// The mean number of hits on one leaf, in units of 1 / `scale`.
  package var hitsPerLeaf: Int
  /// A hit takes one key from a leaf that has this many records. It is positive.
  package var recordsPerHit: Int
  package var seed: UInt64

  package static let scale = 1 << 24
  package static let hitsPerLeafMax = 16 * scale

  package init(hitsPerLeaf: Int, recordsPerHit: Int, seed: UInt64) {
    self.hitsPerLeaf = hitsPerLeaf
    self.recordsPerHit = recordsPerHit
    self.seed = seed
  }
}

/// A sample of the keys in a range.
package struct KeySample: Hashable, Sendable {
  /// In ascending order.
  package var keys: [[UInt8]] = []
  /// The leaves of the range. An inner page that was not read counts like the last one that was.
  package var leaves = 0
  package var hits = 0
  /// The sum over all hits of the records in the leaf, so that `hitRecords / hits` estimates the mean of all leaves.
  package var hitRecords = 0

  /// The leaves that one sample reads.
  package static let leavesMax = 32

  package init() {}
}

// MARK: - Estimates

extension Store {
  /// A page, and the number of pages of its level for which it stands.
  private struct Probe {
    let pointer: PagePointer
    /// The first key of the range that the page can have.
    let start: UnsafeRawBufferPointer
    var weight: Double
    /// Whether the page is on the path to an end of the range. It then stands only for itself.
    var isFirst = false
    var isLast = false
  }

  /// Estimates the size of `from..<to`. On each level, it reads the pages at both ends and `probes` evenly spaced ones between them.
  /// The result is exact if the range has no more leaves than that.
  ///
  /// Throws if a page has to be loaded first. The other missing pages of its level are then saved for `takeReadAhead`.
  package func estimateSize(
    _ shard: ShardID, from: UnsafeRawBufferPointer, to: UnsafeRawBufferPointer, probes: Int = 24
  ) throws(PageMissing) -> TreeSize {
    guard compareBytes(from, to) < 0, let tree = try find(shard)?.pointee.tree.pointee, tree.height > 0 else {
      return TreeSize()
    }
    var current = [Probe(pointer: tree.root, start: from, weight: 1, isFirst: true, isLast: true)]
    for level in stride(from: UInt8(tree.height - 1), to: 0, by: -1) {
      var ends: [Probe] = []
      var between: [Probe] = []
      for (parent, page) in zip(current, try accessTogether(current.map { $0.pointer }, level: level)) {
        let slots = page.childIndex(from)...page.childIndex(to)
        for slot in slots {
          let start = slot > slots.lowerBound ? page.key(slot) : parent.start
          var child = Probe(pointer: page.child(slot), start: start, weight: parent.weight)
          child.isFirst = parent.isFirst && slot == slots.lowerBound
          child.isLast = parent.isLast && slot == slots.upperBound
          if child.isFirst || child.isLast { ends.append(child) } else { between.append(child) }
        }
      }
      current = [ends[0]] + Self.thinning(between, to: probes) + ends.dropFirst()
    }

    var size = TreeSize()
    let cursor = try self.cursor(shard)
    for (probe, leaf) in zip(current, try accessTogether(current.map { $0.pointer }, level: 0)) {
      func scaled(_ count: Int) -> Int { Int((Double(count) * probe.weight).rounded()) }
      let records = leaf.find(from).index..<leaf.find(to).index
      var bytes = 0
      var overflowPages = 0
      for index in records {
        _ = try index == records.lowerBound ? cursor.seek(atOrAfter: probe.start) : cursor.next()
        bytes += try cursor.key().count + leaf.valueCount(index)
        if leaf.isOverflow(index) { overflowPages += OverflowList.pageCount(leaf.valueCount(index)) }
      }
      size.records += scaled(records.count)
      size.bytes += scaled(bytes)
      size.leaves += records.isEmpty ? 0 : scaled(1)
      size.overflowPages += scaled(overflowPages)
      size.leafRecordsMax = max(size.leafRecordsMax, records.count)
    }
    return size
  }

  /// Systematic sampling: returns at most `count` of the probes, with the same total weight.
  private static func thinning(_ probes: [Probe], to count: Int) -> [Probe] {
    guard probes.count > count else { return probes }
    let step = probes.reduce(0) { $0 + $1.weight } / Double(count)
    var kept: [Probe] = []
    var passed = 0.0
    var taken = 0.0
    for probe in probes {
      passed += probe.weight
      let due = (passed / step).rounded()
      guard due > taken else { continue }
      kept.append(Probe(pointer: probe.pointer, start: probe.start, weight: (due - taken) * step))
      taken = due
    }
    return kept
  }

  /// Returns the pages of one level. Throws the first that is missing, and saves the others for `takeReadAhead`.
  private func accessTogether(_ pointers: [PagePointer], level: UInt8) throws(PageMissing) -> [Page] {
    var pages: [Page] = []
    var firstMissing: PageMissing?
    for pointer in pointers {
      do throws(PageMissing) { pages.append(try access(pointer, .tree, level: level)) } catch {
        if firstMissing == nil { firstMissing = error } else { noteReadAhead(error) }
      }
    }
    if let firstMissing { throw firstMissing }
    return pages
  }
}

// MARK: - Samples

extension Store {
  /// Samples the keys at the start of `from..<to`. `end` is the key at which the sample has to be continued, or nil if it covers the
  /// whole range. The same rate and the same tree give the same keys, wherever the calls end.
  ///
  /// Throws if a page has to be loaded first. The other missing leaves are then saved for `takeReadAhead`.
  package func sampleKeys(
    _ shard: ShardID, from: UnsafeRawBufferPointer, to: UnsafeRawBufferPointer, at rate: SampleRate
  )
    throws(PageMissing) -> (sample: KeySample, end: [UInt8]?)
  {
    var sample = KeySample()
    guard compareBytes(from, to) < 0, let tree = try find(shard)?.pointee.tree.pointee, tree.height > 0 else {
      return (sample, nil)
    }
    var picker = LeafPicker(
      store: self, from: from, to: to, hitsPerLeaf: rate.hitsPerLeaf, seed: rate.seed ^ shard.rawValue)
    try picker.visit(
      tree.root, level: UInt8(tree.height - 1), start: UnsafeRawBufferPointer(start: nil, count: 0), isLast: true)
    sample.leaves = picker.leaves
    let cursor = try self.cursor(shard)
    for (pick, leaf) in zip(picker.picks, try accessTogether(picker.picks.map { $0.pointer }, level: 0)) {
      let records = leaf.find(from).index..<leaf.find(to).index
      sample.hits += pick.hits
      sample.hitRecords += pick.hits * records.count
      var random = SeededRandom(seed: pick.seed)
      var wanted = random.quotient(pick.hits * records.count, by: rate.recordsPerHit)
      // Selection sampling (Knuth's algorithm S).
      for index in records where wanted > 0 {
        _ = try index == records.lowerBound ? cursor.seek(atOrAfter: pick.start) : cursor.next()
        guard random.chance(UInt64(wanted), outOf: UInt64(records.upperBound - index)) else { continue }
        sample.keys.append(Array(try cursor.key()))
        wanted -= 1
      }
    }
    return (sample, picker.end)
  }
}

/// Finds the leaves that are hit, by reading only inner pages.
///
/// A *parent* is a page of level 1. Each gets its hits as if it had `childrenMax` leaves, and those on slots that it does not have are
/// lost. All leaves thus have the same chance, and a parent without hits need not be read.
private struct LeafPicker {
  struct Pick {
    let pointer: PagePointer
    /// The first key of the range that the leaf can have.
    let start: UnsafeRawBufferPointer
    let hits: Int
    /// Chooses the keys within the leaf.
    let seed: UInt64
  }

  let store: Store
  let from: UnsafeRawBufferPointer
  let to: UnsafeRawBufferPointer
  let hitsPerLeaf: Int
  let seed: UInt64
  var picks: [Pick] = []
  var leaves = 0
  /// The start of the first subtree that was not visited. It is set only after a leaf has been passed, so it is after `from`.
  var end: [UInt8]?
  /// A parent that is skipped costs 1.
  var workLeft = 1_024
  var lastChildCount = 0

  private static let childrenMax = Page.contentCount / (Page.slotCount + Page.recordHeaderCount + PagePointer.byteCount)
  private static let readParentWork = 32

  /// Visits the subtree whose keys begin at `start`. With `isLast`, it contains the end of the range.
  mutating func visit(_ pointer: PagePointer, level: UInt8, start: UnsafeRawBufferPointer, isLast: Bool)
    throws(PageMissing)
  {
    guard level > 1 else { return try visitParent(pointer, level: level, start: start, isLast: isLast) }
    guard let page = try read(pointer, level: level, start: start) else { return }
    let slots = page.childIndex(from)...page.childIndex(to)
    for slot in slots where end == nil {
      try visit(
        page.child(slot), level: level - 1, start: slot > 0 ? page.key(slot) : start,
        isLast: isLast && slot == slots.upperBound)
    }
  }

  /// A root that is a leaf counts as the only child of a parent.
  private mutating func visitParent(_ pointer: PagePointer, level: UInt8, start: UnsafeRawBufferPointer, isLast: Bool)
    throws(PageMissing)
  {
    guard workLeft > 0 else {
      end = Array(start)
      return
    }
    // A call that continues within this parent draws the same numbers.
    var random = SeededRandom(seed: stableHash(start, seed: seed))
    let hitCount = random.quotient(hitsPerLeaf * Self.childrenMax, by: SampleRate.scale)
    guard hitCount > 0 || leaves == 0 || isLast else {
      leaves += lastChildCount
      workLeft -= 1
      return
    }
    var hits = [Int](repeating: 0, count: Self.childrenMax)
    for _ in 0..<hitCount { hits[Int(random.below(UInt64(Self.childrenMax)))] += 1 }
    let leafSeed = random.next()
    guard level > 0 else { return pass(Pick(pointer: pointer, start: from, hits: hits[0], seed: leafSeed)) }

    guard let page = try read(pointer, level: level, start: start) else { return }
    lastChildCount = page.count
    workLeft -= Self.readParentWork
    for slot in page.childIndex(from)...page.childIndex(to) where end == nil {
      let leafStart = leaves == 0 ? from : slot > 0 ? page.key(slot) : start
      pass(Pick(pointer: page.child(slot), start: leafStart, hits: hits[slot], seed: leafSeed &+ UInt64(slot)))
    }
  }

  /// Counts a leaf and picks it if it has hits, or else ends before it.
  private mutating func pass(_ leaf: Pick) {
    guard leaf.hits == 0 || picks.count < KeySample.leavesMax else {
      end = Array(leaf.start)
      return
    }
    leaves += 1
    if leaf.hits > 0 { picks.append(leaf) }
  }

  /// Returns an inner page. If it is missing, the walk ends before it, or throws if it has made no progress.
  private mutating func read(_ pointer: PagePointer, level: UInt8, start: UnsafeRawBufferPointer) throws(PageMissing)
    -> Page?
  {
    do throws(PageMissing) { return try store.access(pointer, .tree, level: level) } catch {
      guard leaves > 0 else { throw error }
      end = Array(start)
      return nil
    }
  }
}

extension SeededRandom {
  /// Divides, and rounds up or down at random so that the mean is exact.
  fileprivate mutating func quotient(_ dividend: Int, by divisor: Int) -> Int {
    dividend / divisor + (chance(UInt64(dividend % divisor), outOf: UInt64(divisor)) ? 1 : 0)
  }
}
