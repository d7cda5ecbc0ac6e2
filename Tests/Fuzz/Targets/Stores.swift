import FSPrimitives

@testable import FSStore

extension FuzzTarget {
  /// Opening, verifying and reading a page file that was edited.
  ///
  ///     flags     1     bit 0: recompute checksums
  ///     edits     …     page u8, place u8 (`EditedPages.places`, or an offset), then a number or bytes
  static let store = FuzzTarget(
    "store", inputBytesMax: 512, memory: MemoryBound(base: 16 << 20, perInputByte: 1024), seeds: { storeSeeds() }
  ) { input in
    var input = input
    let flags = input.byte()
    var edited = EditedPages()
    for _ in 0..<16 where !input.isAtEnd { edited.apply(&input) }
    if flags & 1 != 0 { edited.seal() }
    let store: Store
    do throws(StoreError) { store = try edited.file.open(framesMax: 512) } catch {
      return require(!"\(error)".isEmpty, "an error has a message")
    }
    if flags & 1 == 0 {
      checkServesOnlyWhatWasWritten(store, edited.file)
    } else {
      checkVerified(store, edited.file)
    }
  }

  /// Checks that corruption is detected or harmless: the store never returns a row that was not written.
  private static func checkServesOnlyWhatWasWritten(_ store: Store, _ file: PageFile) {
    guard let rows = StoreImage.shared.rows[store.durableEpoch] else { return }
    do throws(PageDamage) {
      for row in rows {
        let value = try file.reading(store) { () throws(PageMissing) in
          try row.key.withBytes { key throws(PageMissing) in try store.get(StoreImage.shard, key).map { Array($0) } }
        }
        require(value == row.value, "a row that is served is the row that was written")
      }
    } catch { require(!error.description.isEmpty, "damage has a description") }
  }

  /// Checks that a file that passes verification serves the rows that the verifier read, and can be modified. The older
  /// checkpoint is verified too, because the store must not overwrite its pages.
  private static func checkVerified(_ store: Store, _ file: PageFile) {
    var file = file
    var rows: [Epoch: [ShardID: [StoreImage.Row]]] = [:]
    var shards: [ShardID] = []
    for superblock in superblocks(file) {
      guard superblock.pageCount <= 4096 else { return }
      let report = verifyStore(&file, superblock) { shard, key, value in
        rows[superblock.epoch, default: [:]][shard, default: []].append(StoreImage.Row(key: Array(key), value: value))
      }
      guard report.isSound else { return }
      if superblock.epoch == store.durableEpoch { shards = report.shards.map(\.shard) }
    }
    let isChangeable = !file.pages.contains(where: isCompactLeafWithOverlap)
    store.compactLeaves.isWanted = { _, _ in true }
    do throws(PageDamage) {
      for shard in shards {
        let served = try served(shard, store, file)
        require(served == rows[store.durableEpoch]?[shard] ?? [], "a sound shard is served as it was verified")
        if isChangeable { try change(shard, store, file) }
      }
    } catch { fatalError("a sound file is damaged: \(error)") }
    checkCheckpoint(store, &file)
  }

  private static func isCompactLeafWithOverlap(_ bytes: [UInt8]) -> Bool {
    bytes.withUnsafeBytes { raw in
      guard let base = raw.baseAddress else { return false }
      let page = Page(base)
      guard page.kind == .tree, page.isCompact, page.treeProblem(pageCount: .max) == nil else { return false }
      return page.hasOverlappingRecords
    }
  }

  private static func checkCheckpoint(_ store: Store, _ file: inout PageFile) {
    store.checkInvariants()
    file.checkpoint(store)
    guard let next = superblocks(file).first(where: { $0.epoch == store.durableEpoch }) else {
      fatalError("a checkpoint left no superblock")
    }
    let after = verifyStore(&file, next)
    require(after.isSound, "a sound file stays sound: \(after.findings.map(\.description).joined(separator: "; "))")
  }

  /// Returns the superblocks that are readable and in the correct slot.
  private static func superblocks(_ file: PageFile) -> [Superblock] {
    file.pages.prefix(2).enumerated().compactMap { slot, page in
      let found = try? page.withBytes { raw throws(SuperblockProblem) in try Superblock.decode(raw) }
      return found.flatMap { $0.slot.rawValue == slot ? $0 : nil }
    }
  }

  private static func served(
    _ shard: ShardID, _ store: Store, _ file: PageFile
  ) throws(PageDamage) -> [StoreImage.Row] {
    try file.reading(store) { () throws(PageMissing) in
      var rows: [StoreImage.Row] = []
      let cursor = try store.cursor(shard)
      var isOn = try cursor.first()
      while isOn {
        rows.append(StoreImage.Row(key: Array(try cursor.key()), value: Array(try cursor.value())))
        isOn = try cursor.next()
      }
      return rows
    }
  }

  /// Puts a few rows and deletes some, in plain and in compact leaves.
  private static func change(_ shard: ShardID, _ store: Store, _ file: PageFile) throws(PageDamage) {
    for number in 0..<45 {
      let isEntry = number >= 30
      let key = isEntry ? StoreImage.entryKey((number - 30) * 31) : utf8("key-\(10_000 + number * 7)")
      let value = [UInt8](repeating: 1, count: isEntry && number % 3 == 1 ? 32 : 200)
      try key.withBytes { key throws(PageDamage) in
        let isPrepared: Void? = try file.preparing(store) { () throws(PrepareFailure) in
          if number % 3 == 0 {
            try store.prepareDelete(shard, key)
          } else {
            try store.prepareWrite(shard, key, valueCount: value.count)
          }
        }
        guard isPrepared != nil else { return }
        if number % 3 == 0 { store.delete(shard, key) } else { value.withBytes { store.put(shard, key, $0) } }
      }
      store.endWrite()
    }
  }

  private static func storeSeeds() -> [[UInt8]] {
    var seeds: [[UInt8]] = [[0], [1]]
    for page in 0..<UInt8(StoreImage.shared.file.pages.count) {
      for place in 0..<UInt8(EditedPages.places.count) { seeds.append([1, page, place, 3, 0, 0, 0]) }
      seeds.append([0, page, 250, 200, 20, 1, 255])
      seeds.append([1, page, 251, 1, 5, 0, 0, 0])
    }
    return seeds
  }
}

private struct EditedPages {
  private(set) var file = StoreImage.shared.file

  /// The offset and width of each superblock and page field. The last two are the lengths in a leaf's first template.
  static let places: [(Int, Int)] = [
    (0, 2), (2, 1), (3, 1), (4, 4), (8, 8), (16, 2), (18, 2), (20, 2), (22, 1), (24, 4), (32, 1), (64, 8), (72, 8),
    (16, 8), (46, 2), (64, 4), (68, 4), (72, 4), (80, 8), (88, 8), (96, 8), (128, 4), (136, 8), (23, 1), (8, 1),
    (Page.contentEnd - 2, 1), (Page.contentEnd - 1, 1),
  ]

  mutating func apply(_ input: inout Input) {
    let page = Int(input.byte()) % file.pages.count
    switch input.byte() {
    case 250: write(input.sized(), page, at: Int(input.number(UInt16.self)))
    case 251: set(record(page, Int(input.byte())) + Int(input.byte()) % 64, 4, page, &input)
    case 252: write(file.pages[Int(input.byte()) % file.pages.count], page, at: 0)
    case 253: file.pages.removeLast(min(Int(input.byte()) % 4, file.pages.count - 2))
    case let place:
      let (offset, width) = EditedPages.places[Int(place) % EditedPages.places.count]
      set(offset, width, page, &input)
    }
  }

  /// Returns the offset of record `index` in a tree page.
  private func record(_ page: Int, _ index: Int) -> Int {
    let slot = Page.headerCount + 8 * (index % 256)
    return Int(file.pages[page][slot]) | Int(file.pages[page][slot + 1]) << 8
  }

  private mutating func set(_ offset: Int, _ width: Int, _ page: Int, _ input: inout Input) {
    write((0..<width).map { _ in input.byte() }, page, at: offset)
  }

  private mutating func write(_ bytes: [UInt8], _ page: Int, at offset: Int) {
    let start = offset % Page.byteCount
    let count = min(bytes.count, Page.byteCount - start)
    file.pages[page].replaceSubrange(start..<start + count, with: bytes.prefix(count))
  }

  // MARK: Checksums

  /// Recomputes the checksum in every pointer, children first, and then the checksums of the superblocks.
  mutating func seal() {
    for place in StoreImage.shared.pointers.reversed() where place.holder < file.pages.count {
      let target = Int(number(place.holder, place.offset))
      guard target >= 2, target < file.pages.count else { continue }
      put(crc32c(file.pages[target]), place.holder, place.offset + 4)
    }
    for slot in 0..<2 {
      put(0, slot, 12)
      put(crc32c(file.pages[slot]), slot, 12)
    }
  }

  private func number(_ page: Int, _ offset: Int) -> UInt32 {
    file.pages[page].withUnsafeBytes { UInt32(littleEndian: $0.loadUnaligned(fromByteOffset: offset, as: UInt32.self)) }
  }

  private mutating func put(_ value: UInt32, _ page: Int, _ offset: Int) {
    withUnsafeBytes(of: value.littleEndian) { new in
      for i in 0..<4 { file.pages[page][offset + i] = new[i] }
    }
  }
}
