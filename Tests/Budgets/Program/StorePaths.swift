import FSPrimitives
import FSStore
import FSTables

/// An in-memory store with 100 000 rows of random 16-byte keys and 100-byte values. It never checkpoints.
final class FilledStore {
  static let shard = ShardID(1)
  static let rows = 100_000
  let store = emptyStore(frames: 16_384)
  /// All keys, concatenated. Only the first `rows` keys are in the store.
  private let keys: [UInt64]
  private let value = [UInt8](repeating: 7, count: 100)

  init(extra: Int) {
    var random = SeededRandom(seed: 1)
    keys = (0..<2 * (FilledStore.rows + extra)).map { _ in random.next() }
    for number in 0..<FilledStore.rows { insert(number) }
  }

  func insert(_ number: Int) {
    withKey(number) { key in
      mustSucceed("the store has space") { () throws(PrepareFailure) in
        try store.prepareWrite(FilledStore.shard, key, valueCount: value.count)
      }
      value.withUnsafeBytes { store.put(FilledStore.shard, key, $0) }
    }
    store.endWrite()
  }

  func read(_ number: Int) {
    withKey(number) { key in
      let value = mustSucceed("all is in memory") { () throws(PageMissing) in try store.get(FilledStore.shard, key) }
      expect(value?.count == 100, "the row is there")
    }
  }

  private func withKey(_ number: Int, _ body: (UnsafeRawBufferPointer) -> Void) {
    keys.withUnsafeBytes { body(UnsafeRawBufferPointer(rebasing: $0[number * 16..<number * 16 + 16])) }
  }
}

/// Inserts a row at a random position, including page splits.
final class StoreInsertPath: HotPath {
  let units = 1
  private let filled = FilledStore(extra: 20_000)
  private var number = FilledStore.rows

  func operate(_ count: Meter) {
    count { filled.insert(number) }
    number += 1
  }
}

/// Appends chunks of rows in ascending key order.
final class StoreLoadPath: HotPath {
  let units = 1_000
  private let store = emptyStore(frames: 16_384)
  private let bytes = UnsafeMutableRawBufferPointer.allocate(byteCount: 1_000 * 116, alignment: 16)
  private var rows: [AppendRow] = []
  private var number: UInt64 = 0

  init() {
    bytes.initializeMemory(as: UInt8.self, repeating: 7)
    for row in 0..<units {
      let part = bytes[row * 116..<(row + 1) * 116]
      rows.append(
        AppendRow(
          key: UnsafeRawBufferPointer(rebasing: part.prefix(16)),
          value: UnsafeRawBufferPointer(rebasing: part.dropFirst(16))))
    }
  }

  func operate(_ count: Meter) {
    for row in 0..<units {
      bytes.storeBytes(of: (number + UInt64(row)).bigEndian, toByteOffset: row * 116 + 8, as: UInt64.self)
    }
    number += UInt64(units)
    rows.withUnsafeBufferPointer { rows in
      count {
        mustSucceed("the store has space") { () throws(AppendFailure) in
          try store.prepareAppend(FilledStore.shard, rows)
        }
        store.append(FilledStore.shard, rows)
        store.endWrite()
      }
    }
  }
}

/// Reads a random existing row.
final class StoreReadPath: HotPath {
  let units = 1
  private let filled = FilledStore(extra: 0)
  private var number = 0

  func operate(_ count: Meter) {
    count { filled.read(number) }
    number = (number + 7919) % FilledStore.rows
  }
}

/// Reads the key and value of consecutive rows, across leaf boundaries.
final class StoreScanPath: HotPath {
  let units = 100
  private let filled = FilledStore(extra: 0)
  private let cursor: Cursor

  init() {
    let store = filled.store
    cursor = mustSucceed("all is in memory") { () throws(PageMissing) in try store.cursor(FilledStore.shard) }
    mustSucceed("all is in memory") { () throws(PageMissing) in _ = try cursor.first() }
  }

  func operate(_ count: Meter) {
    var bytes = 0
    count {
      for _ in 0..<units { bytes += step() }
    }
    expect(bytes == units * 116, "a row has a key of 16 bytes and a value of 100")
  }

  /// Advances the cursor and returns the size of the row.
  private func step() -> Int {
    mustSucceed("all is in memory") { () throws(PageMissing) in
      let row = try cursor.row()
      expect(try cursor.next(), "fewer rows are walked than there are")
      return row.key.count + row.value.count
    }
  }
}

/// A store with one empty shard.
func emptyStore(frames: Int) -> Store {
  let identity = StoreIdentity(
    cluster: Array(1...16), node: NodeID(1), lane: LaneID(0), incarnation: Incarnation(1), directory: 1)
  let (first, second) = Store.format(identity: identity)
  let store = mustSucceed("a fresh store opens") { () throws(StoreError) in
    try first.withBytes { one throws(StoreError) in
      try second.withBytes { two throws(StoreError) in
        try Store(
          superblocks: one, two, fileBytes: UInt64(first.count + second.count), identity: identity,
          limits: StoreLimits(framesMax: frames, pagesMax: UInt32(4 * frames)))
      }
    }
  }
  mustSucceed("a fresh store has space") { () throws(PrepareFailure) in try store.prepareShard(FilledStore.shard) }
  store.createShard(FilledStore.shard)
  store.endWrite()
  return store
}
