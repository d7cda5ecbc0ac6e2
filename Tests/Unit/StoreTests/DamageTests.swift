import FSPrimitives
import Testing

@testable import FSStore

@Suite struct DamageTests {
  /// Builds a file with two checkpoints of a small two-level tree that has an overflow value.
  private func smallFile(hasCompactLeaves: Bool = false) throws -> (harness: Harness, old: [Row], new: [Row]) {
    let harness = try Harness(compacts: hasCompactLeaves)
    try harness.create()
    for i in 0..<(hasCompactLeaves ? 500 : 0) { try harness.put(entry(i).key, entry(i).value) }
    for i in 0..<150 { try harness.put(numbered(i), filled(100, i)) }
    try harness.put(numbered(9), filled(17_000, 9))
    try harness.checkpoint()
    let old = try harness.rows()
    try harness.put(numbered(3), filled(50, 1))
    try harness.setMetadata(bytes("applied 7"))
    try harness.checkpoint()
    #expect((harness.verify().compactLeaves > 0) == hasCompactLeaves)
    return (harness, old, try harness.rows())
  }

  /// Builds a file with a checkpoint of version 2, and a newer one of version 3 that has the first compact leaves.
  private func fileWithBothVersions() throws -> (harness: Harness, old: [Row], new: [Row]) {
    let harness = try Harness(compacts: true)
    try harness.create()
    for i in 0..<150 { try harness.put(numbered(i), filled(100, i)) }
    try harness.checkpoint()
    let old = try harness.rows()
    for row in (150..<850).map(smallRow) { try harness.put(row.key, row.value) }
    try harness.checkpoint()
    #expect(harness.disk.page(PageID(0))[8] == 2)
    #expect(harness.disk.page(PageID(1))[8] == 3)
    return (harness, old, try harness.rows())
  }

  /// Returns every page that the store loads to read all rows and to prepare a write.
  private func allReads(_ harness: Harness) throws -> [PageRead] {
    try harness.reopen()
    var reads: [PageRead] = []
    func note(_ missing: PageMissing) throws {
      reads.append(PageRead(missing))
      try harness.load(missing)
    }
    while true {
      do throws(PrepareFailure) {
        try harness.store.prepareShard(shard)
        break
      } catch .missing(let missing) { try note(missing) }
    }
    harness.store.endWrite()
    let cursor = try harness.store.cursor(shard)
    while true {
      do throws(PageMissing) {
        var isOn = try cursor.first()
        while isOn {
          _ = try cursor.value()
          isOn = try cursor.next()
        }
        break
      } catch { try note(error) }
    }
    return reads
  }

  @Test(arguments: [false, true]) func anyFlippedByteOfAPageIsDamageWithItsOffset(hasCompactLeaves: Bool) throws {
    let harness = try smallFile(hasCompactLeaves: hasCompactLeaves).harness
    let reads = try allReads(harness)
    // Two bitmaps, the directory, an inner page, leaves, two overflow pages.
    #expect(reads.count >= 8)
    for read in reads {
      var bytes = harness.disk.page(read.page)
      harness.store.evictAll()
      for offset in 0..<pageBytes {
        let mask = UInt8(1) << UInt8(offset % 8)
        bytes[offset] ^= mask
        let damage = bytes.withUnsafeBytes { bytes -> PageDamage? in
          do throws(PageDamage) {
            try harness.store.pageLoaded(read, bytes)
            return nil
          } catch { return error }
        }
        if damage?.fileOffset != read.fileOffset { Issue.record("byte \(offset) of \(read.page) was not found") }
        bytes[offset] ^= mask
      }
    }
  }

  @Test(arguments: [false, true])
  func anyFlippedByteOfASuperblockGivesAnOlderCheckpointOrTheSame(hasBothVersions: Bool) throws {
    let (harness, old, new) = try hasBothVersions ? fileWithBothVersions() : smallFile()
    #expect(harness.store.durableEpoch == Epoch(3))
    for slot in 0..<2 {
      var bytes = harness.disk.page(PageID(UInt32(slot)))
      for offset in 0..<pageBytes {
        let mask = UInt8(1) << UInt8(offset % 8)
        bytes[offset] ^= mask
        if bytes.withUnsafeBytes({ (try? Superblock.decode($0)) != nil }) {
          Issue.record("byte \(offset) was not found")
        }
        bytes[offset] ^= mask
      }
    }
    var offsets = Array(0..<160)
    offsets += pageBytes..<pageBytes + 16  // the newer superblock's magic number, version and checksum
    offsets += stride(from: 160, to: 2 * pageBytes, by: 331)
    for offset in offsets {
      var disk = harness.disk
      disk.flip(offset, mask: 0x40)
      let store = try Harness.open(disk, limits: defaultLimits())
      #expect(store.durableEpoch == (offset < pageBytes ? Epoch(3) : Epoch(2)))
      #expect(store.damagedSuperblock != nil)
      #expect(store.compactLeaves.areInUse == (hasBothVersions && offset < pageBytes))
      #expect(try Harness(disk).rows() == (offset < pageBytes ? new : old))
    }
  }

  @Test(arguments: [false, true]) func aFlippedByteAnywhereNeverGivesAWrongRow(hasCompactLeaves: Bool) throws {
    let (harness, old, new) = try smallFile(hasCompactLeaves: hasCompactLeaves)
    for offset in stride(from: 3, to: harness.disk.current.count, by: 997) {
      var disk = harness.disk
      disk.flip(offset, mask: 0x10)
      do {
        let rows = try Harness(disk).rows()
        #expect(rows == new || rows == old && offset < 2 * pageBytes)
      } catch let damage as PageDamage {
        #expect(damage.page == PageID(UInt32(offset / pageBytes)))
      }
    }
  }

  @Test func aMisdirectedWriteIsIdentified() throws {
    let harness = try smallFile().harness
    let reads = try allReads(harness).filter { $0.missing.kind == .tree }
    harness.disk.write(harness.disk.page(reads[0].page), at: Int(reads[1].fileOffset))
    #expect(throws: PageDamage(page: reads[1].page, reason: .misdirected(found: reads[0].page))) {
      try Harness(harness.disk).rows()
    }
  }

  @Test func aLostWriteIsIdentified() throws {
    let harness = try smallFile().harness
    // Run until a page id is reused, then lose that write.
    for round in 0..<6 {
      try harness.put(numbered(3), filled(50, round))
      try harness.checkpoint()
    }
    let before = harness.disk
    try harness.put(numbered(3), filled(50, 99))
    try harness.checkpoint()
    let leaf = try #require(
      try allReads(harness).first { $0.missing.kind == .tree && $0.missing.pointer.birth == Epoch(10) })
    harness.disk.write(before.page(leaf.page), at: Int(leaf.fileOffset))
    do {
      _ = try Harness(harness.disk).rows()
      Issue.record("a lost write was not found")
    } catch let damage as PageDamage {
      #expect(damage.page == leaf.page)
      guard case .otherEpoch(_, Epoch(10)) = damage.reason else { throw damage }
    }
  }

  @Test func aForeignFileIsRejectedWithTheReason() throws {
    let disk = try smallFile().harness.disk
    func rejection(_ identity: StoreIdentity, _ disk: VirtualDisk, bytes: Int? = nil) -> StoreError? {
      disk.page(PageID(0)).withUnsafeBytes { first in
        disk.page(PageID(1)).withUnsafeBytes { second in
          do throws(StoreError) {
            _ = try Store(
              superblocks: first, second, fileBytes: UInt64(bytes ?? disk.current.count), identity: identity,
              limits: defaultLimits())
            return nil
          } catch { return error }
        }
      }
    }
    #expect(rejection(testIdentity, disk) == nil)
    var other = testIdentity
    other.cluster[0] = 99
    guard case .identity("cluster", _, _) = rejection(other, disk) else { throw TestFailure() }
    other = testIdentity
    other.node = NodeID(9)
    #expect(rejection(other, disk) == .identity(field: "node", found: "n2", expected: "n9"))
    other = testIdentity
    other.lane = LaneID(0)
    #expect(rejection(other, disk) == .identity(field: "lane", found: "3", expected: "0"))
    other = testIdentity
    other.incarnation = Incarnation(1)
    #expect(rejection(other, disk) == .identity(field: "incarnation", found: "1111", expected: "1"))
    other = testIdentity
    other.directory = 1
    #expect(rejection(other, disk) == .identity(field: "data directory", found: "2222", expected: "1"))
    #expect(rejection(testIdentity, VirtualDisk([UInt8](repeating: 0, count: 40_000))) == .foreign)
    guard case .truncated = rejection(testIdentity, disk, bytes: 3 * pageBytes) else { throw TestFailure() }
    #expect(rejection(testIdentity, try newerVersion(disk)) == .version(found: 4, supported: 3))
  }

  /// The in-memory bitmaps must never be sized beyond the file.
  @Test func anOlderSuperblockWithMorePagesThanTheFileIsDamaged() throws {
    var disk = try smallFile().harness.disk
    let newest = try #require(disk.newestSuperblock())
    let slot = PageID(1 - newest.slot.rawValue)
    var older = try disk.page(slot).withUnsafeBytes { try Superblock.decode($0) }
    older.pageCount = 100_000
    disk.write(older.encoded(), at: Int(slot.fileOffset))
    let harness = try Harness(disk)
    #expect(harness.store.damagedSuperblock == .field("page count exceeds the file size"))
    #expect(harness.store.durableEpoch == newest.epoch)
    for i in 0..<500 { try harness.put(numbered(i), filled(100, i)) }
    try harness.checkpoint()
    #expect(harness.verify().isSound)
  }

  @Test func anOutOfRangeEpochIsRejected() throws {
    var superblock = try #require(try smallFile().harness.disk.newestSuperblock())
    superblock.epoch = Epoch(.max)
    #expect(throws: SuperblockProblem.field("epoch is out of range")) {
      try superblock.encoded().withUnsafeBytes { raw in try Superblock.decode(raw) }
    }
  }

  /// Returns the same file with a future format version in its second superblock.
  private func newerVersion(_ disk: VirtualDisk) throws -> VirtualDisk {
    var bytes = disk.page(PageID(1))
    bytes[8] = 4
    for i in 12..<16 { bytes[i] = 0 }
    let checksum = crc32c(bytes)
    for i in 0..<4 { bytes[12 + i] = UInt8(truncatingIfNeeded: checksum >> UInt32(8 * i)) }
    var disk = disk
    disk.write(bytes, at: pageBytes)
    return disk
  }

  /// Pages with correct checksums but arbitrary contents are either rejected or harmless.
  @Test(arguments: [false, true]) func craftedPagesNeverTrap(hasCompactLeaves: Bool) throws {
    let harness = try smallFile(hasCompactLeaves: hasCompactLeaves).harness
    let reads = try allReads(harness).filter { $0.missing.kind == .tree }
    var random = SeededRandom(seed: 11)
    var rejected = 0
    for read in reads {
      let good = harness.disk.page(read.page)
      for _ in 0..<1_500 {
        var bytes = good
        for _ in 0...random.below(3) {
          let area = random.chance(1, outOf: 2) ? 16..<32 : random.chance(1, outOf: 2) ? 32..<300 : 12_000..<pageBytes
          bytes[area.lowerBound + Int(random.below(UInt64(area.count)))] = UInt8(random.below(256))
        }
        if !accepts(bytes, read.missing) { rejected += 1 }
      }
    }
    #expect(rejected > 1_000)
  }

  private func accepts(_ bytes: [UInt8], _ missing: PageMissing) -> Bool {
    let pointer = PagePointer(page: missing.page, checksum: crc32c(bytes), birth: missing.pointer.birth)
    let expected = PageMissing(pointer: pointer, kind: missing.kind, level: missing.level)
    return bytes.withUnsafeBytes { raw in
      do throws(PageDamage) {
        try checkPage(raw, is: expected, pageCount: 1_000)
      } catch { return false }
      guard let base = raw.baseAddress else { return false }
      let page = Page(base)
      for index in 0..<page.count {
        let position = page.copyOfKey(index).withUnsafeBytes { page.search($0, from: page.firstKeyed).index }
        #expect(position <= page.count)
        if page.isShort(index) { #expect(page.copyOfInlineValue(index).count == page.shortValueCount(index)) }
      }
      return true
    }
  }

  /// Covers both keys that are ordered by their heads and keys whose heads are all equal.
  @Test(arguments: [[], ["a"]]) func keysOutOfOrderAreDamage(others: [String]) throws {
    let harness = try Harness()
    try harness.create()
    for other in others { try harness.put(bytes(other), filled(10, 0)) }
    for i in 0..<50 { try harness.put(numbered(i), filled(100, i)) }
    try harness.checkpoint()
    let read = try #require(try allReads(harness).last { $0.missing.kind == .tree && $0.missing.level == 0 })
    let good = harness.disk.page(read.page)
    #expect(accepts(good, read.missing))
    let slots = 64
    for index in others.count..<49 {
      var bytes = good
      let (this, next) = (slots + index * 8..<slots + index * 8 + 8, slots + index * 8 + 8..<slots + index * 8 + 16)
      bytes.replaceSubrange(this, with: good[next])
      bytes.replaceSubrange(next, with: good[this])
      #expect(!accepts(bytes, read.missing), "slots \(index) and \(index + 1)")
    }
  }

  /// An encrypted page that was not decrypted is rejected even if its checksum matches.
  @Test func aPageWithANonzeroTailIsRejected() throws {
    let harness = try smallFile().harness
    for read in try allReads(harness) {
      for offset in pageBytes - 32..<pageBytes {
        var bytes = harness.disk.page(read.page)
        bytes[offset] = 1
        #expect(!accepts(bytes, read.missing), "offset \(offset) of page \(read.page.rawValue)")
      }
    }
  }

  @Test func aStaleReadIsIgnored() throws {
    let harness = try smallFile().harness
    let read = try #require(try allReads(harness).last { $0.missing.kind == .tree && $0.missing.level == 0 })
    harness.store.evictAll()
    let bytes = harness.disk.page(read.page)
    // The page is changed and written, and its id is reused, before the old read completes.
    var round = 0
    while round < 4 || !harness.store.space.pointee.isLive(read.page.rawValue) {
      for i in 0..<150 { try harness.put(numbered(i), filled(40, i + round)) }
      try harness.checkpoint()
      round += 1
    }
    let before = try harness.rows()
    harness.store.evictAll()
    try bytes.withUnsafeBytes { try harness.store.pageLoaded(read, $0) }
    #expect(harness.store.statistics.residentPages == 0)
    harness.store.checkInvariants()
    #expect(try harness.rows() == before)
  }
}
