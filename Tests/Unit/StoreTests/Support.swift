// Shared test support: a disk that can lose and tear unsynced writes, a driver, and a reference model of a shard.

import FSPrimitives
import Glibc
import TestScale

@testable import FSStore

let pageBytes = 16_384

let testIdentity = StoreIdentity(
  cluster: Array(1...16), node: NodeID(2), lane: LaneID(3), incarnation: Incarnation(0x1111), directory: 0x2222)

/// An in-memory file. Writes are visible immediately but survive a crash only after `sync`.
struct VirtualDisk {
  private(set) var current: [UInt8]
  private var durable: [UInt8]
  private var unsynced: [(offset: Int, bytes: [UInt8])] = []

  init(_ bytes: [UInt8]) {
    current = bytes
    durable = bytes
  }

  static func formatted() -> VirtualDisk {
    let (first, second) = Store.format(identity: testIdentity)
    return VirtualDisk(first + second)
  }

  var pageCount: Int { current.count / pageBytes }

  func page(_ page: PageID) -> [UInt8] {
    let start = Int(page.fileOffset)
    guard start + pageBytes <= current.count else { return [UInt8](repeating: 0, count: pageBytes) }
    return Array(current[start..<start + pageBytes])
  }

  mutating func write(_ bytes: [UInt8], at offset: Int) {
    if current.count < offset + bytes.count { grow(to: offset + bytes.count) }
    current.replaceSubrange(offset..<offset + bytes.count, with: bytes)
    unsynced.append((offset, bytes))
  }

  mutating func grow(to count: Int) {
    guard count > current.count else { return }
    current.append(contentsOf: [UInt8](repeating: 0, count: count - current.count))
  }

  /// Truncates the file and drops unsynced writes beyond the new end.
  mutating func shrink(to count: Int) {
    guard count < current.count else { return }
    current.removeLast(current.count - count)
    if durable.count > count { durable.removeLast(durable.count - count) }
    unsynced.removeAll { $0.offset >= count }
  }

  mutating func sync() {
    if durable.count < current.count {
      durable.append(contentsOf: [UInt8](repeating: 0, count: current.count - durable.count))
    }
    for (offset, bytes) in unsynced { durable.replaceSubrange(offset..<offset + bytes.count, with: bytes) }
    unsynced = []
  }

  /// Simulates bit rot in durable data.
  mutating func flip(_ offset: Int, mask: UInt8) {
    current[offset] ^= mask
    durable[offset] ^= mask
  }

  /// Simulates a power failure. Each unsynced write is lost, complete, or torn at 512-byte sector boundaries.
  mutating func crash(_ random: inout SeededRandom) {
    let size = random.chance(1, outOf: 2) ? current.count : durable.count
    current = durable + [UInt8](repeating: 0, count: size - durable.count)
    for (offset, bytes) in unsynced {
      let fate = random.below(3)
      for sector in stride(from: 0, to: bytes.count, by: 512) {
        let keeps = fate == 1 || fate == 2 && random.chance(1, outOf: 2)
        let range = offset + sector..<offset + sector + 512
        if keeps, range.upperBound <= current.count {
          current.replaceSubrange(range, with: bytes[sector..<sector + 512])
        }
      }
    }
    durable = current
    unsynced = []
  }
}

extension VirtualDisk: PageSource {
  mutating func read(_ page: PageID, into buffer: UnsafeMutableRawBufferPointer) -> Bool {
    self.page(page).read(at: 0, into: buffer)
    return true
  }

  /// Returns the newest valid superblock.
  func newestSuperblock() -> Superblock? {
    let found = (0..<2).compactMap { slot in
      page(PageID(UInt32(slot))).withUnsafeBytes { try? Superblock.decode($0) }
    }
    return found.max { $0.epoch < $1.epoch }
  }
}

func defaultLimits() -> StoreLimits {
  var limits = StoreLimits(framesMax: 40_000, pagesMax: 100_000)
  limits.growPages = 16
  return limits
}

/// Drives a store on a virtual disk by performing its loads and checkpoints.
final class Harness {
  var disk: VirtualDisk
  var store: Store
  var loads = 0
  /// If set, attempts to grow the file fail.
  var isDiskFull = false
  let limits: StoreLimits
  /// Whether every leaf may become compact.
  private let compacts: Bool

  init(_ disk: VirtualDisk = .formatted(), limits: StoreLimits = defaultLimits(), compacts: Bool = false)
    throws(StoreError)
  {
    self.disk = disk
    self.limits = limits
    self.compacts = compacts
    store = try Harness.open(disk, limits: limits)
    if compacts { store.compactLeaves.isWanted = { _, _ in true } }
  }

  static func open(_ disk: VirtualDisk, limits: StoreLimits) throws(StoreError) -> Store {
    let result = disk.page(PageID(0)).withUnsafeBytes { first in
      disk.page(PageID(1)).withUnsafeBytes { second -> Result<Store, StoreError> in
        do throws(StoreError) {
          return .success(
            try Store(
              superblocks: first, second, fileBytes: UInt64(disk.current.count), identity: testIdentity,
              limits: limits))
        } catch { return .failure(error) }
      }
    }
    return try result.get()
  }

  func reopen() throws(StoreError) {
    store = try Harness.open(disk, limits: limits)
    if compacts { store.compactLeaves.isWanted = { _, _ in true } }
  }

  func load(_ missing: PageMissing) throws(PageDamage) {
    loads += 1
    let request = store.pageRead(for: missing)
    let bytes = disk.page(request.page)
    let damage = bytes.withUnsafeBytes { bytes -> PageDamage? in
      do throws(PageDamage) {
        try store.pageLoaded(request, bytes)
        return nil
      } catch { return error }
    }
    if let damage { throw damage }
  }

  /// Runs `body` until it no longer misses.
  func retry<T>(_ body: () throws(PageMissing) -> T) throws(PageDamage) -> T {
    while true {
      do throws(PageMissing) { return try body() } catch { try load(error) }
    }
  }

  func prepare(_ body: () throws(PrepareFailure) -> Void) throws {
    while true {
      do throws(PrepareFailure) { return try body() } catch {
        guard case .missing(let missing) = error else { throw error }
        try load(missing)
      }
    }
  }
}

/// `Array.withUnsafeBytes` with a typed error.
func withBytes<T>(
  _ bytes: [UInt8], _ body: (UnsafeRawBufferPointer) throws(PageMissing) -> T
) throws(PageMissing) -> T {
  let result = bytes.withUnsafeBytes { bytes -> Result<T, PageMissing> in
    do throws(PageMissing) { return .success(try body(bytes)) } catch { return .failure(error) }
  }
  return try result.get()
}

// MARK: Operations, each a batch of its own

let shard = ShardID(7)

extension Harness {
  func create(_ shard: ShardID = shard) throws {
    try prepare { () throws(PrepareFailure) in try store.prepareShard(shard) }
    store.createShard(shard)
    store.endWrite()
  }

  func put(_ key: [UInt8], _ value: [UInt8], in shard: ShardID = shard) throws {
    try key.withUnsafeBytes { key in
      try value.withUnsafeBytes { value in
        try prepare { () throws(PrepareFailure) in
          try store.prepareWrite(shard, key, valueCount: value.count)
        }
        store.put(shard, key, value)
      }
    }
    store.endWrite()
  }

  @discardableResult
  func delete(_ key: [UInt8], in shard: ShardID = shard) throws -> Bool {
    let removed = try key.withUnsafeBytes { key in
      try prepare { () throws(PrepareFailure) in try store.prepareDelete(shard, key) }
      return store.delete(shard, key)
    }
    store.endWrite()
    return removed
  }

  /// Replaces an existing key, or deletes it if `value` is nil, and retains the old value.
  func replace(_ key: [UInt8], by value: [UInt8]?, retainingOldAs retainedKey: [UInt8], in shard: ShardID = shard)
    throws
  {
    try key.withUnsafeBytes { key in
      try retainedKey.withUnsafeBytes { retainedKey in
        try prepare { () throws(PrepareFailure) in
          if let value {
            try store.prepareWrite(shard, key, valueCount: value.count)
          } else {
            try store.prepareDelete(shard, key)
          }
          try store.prepareRetain(
            shard, as: retainedKey, valueCount: StoreLimits.valueCountMax, forDelete: value == nil)
        }
        if let value {
          value.withUnsafeBytes { store.put(shard, key, $0, retainingOldAs: retainedKey) }
        } else {
          store.delete(shard, key, retainingOldAs: retainedKey)
        }
      }
    }
    store.endWrite()
  }

  func get(_ key: [UInt8], in shard: ShardID = shard) throws(PageDamage) -> [UInt8]? {
    try retry { () throws(PageMissing) -> [UInt8]? in
      try withBytes(key) { key throws(PageMissing) -> [UInt8]? in
        guard let value = try store.get(shard, key) else { return nil }
        return Array(value)
      }
    }
  }

  /// Reads a key as a command does before writing to it.
  func getToWrite(_ key: [UInt8], in shard: ShardID = shard) throws(PageDamage) -> [UInt8]? {
    try retry { () throws(PageMissing) -> [UInt8]? in
      try withBytes(key) { key throws(PageMissing) -> [UInt8]? in
        guard let value = try store.getToWrite(shard, key) else { return nil }
        return Array(value)
      }
    }
  }

  /// Tries a fast-path put and returns the previous value. Returns nil, without changing anything, if the put needs a
  /// batch.
  func putFast(
    _ key: [UInt8], _ value: [UInt8], ahead: LeafHint = .none, in shard: ShardID = shard
  ) throws(PageDamage) -> [UInt8]?? {
    let place = try retry { () throws(PageMissing) -> LeafPosition? in
      try withBytes(key) { key throws(PageMissing) in try store.fastPathPosition(shard, key, ahead: ahead) }
    }
    guard let place else { return nil }
    let before = place.value.map { Array($0) }
    return key.withUnsafeBytes { key -> [UInt8]?? in
      guard let target = store.open(place, key, valueCount: value.count) else { return nil }
      value.withUnsafeBytes { target.copyMemory(from: $0) }
      return .some(before)
    }
  }

  func setMetadata(_ bytes: [UInt8], of shard: ShardID = shard) throws {
    try prepare { () throws(PrepareFailure) in try store.prepareShard(shard) }
    store.setMetadata(shard, bytes)
    store.endWrite()
  }

  /// Returns all rows in ascending order, resuming after each miss.
  func rows(in shard: ShardID = shard) throws(PageDamage) -> [Row] {
    let cursor = try retry { () throws(PageMissing) in try store.cursor(shard) }
    var rows: [Row] = []
    var isOn = try retry { () throws(PageMissing) in try cursor.first() }
    while isOn {
      rows.append(
        try retry { () throws(PageMissing) in Row(key: Array(try cursor.key()), value: Array(try cursor.value())) })
      isOn = try retry { () throws(PageMissing) in try cursor.next() }
    }
    return rows
  }

  /// Returns the rows between two keys in the order of the scan, read in runs.
  func rowsInRuns(_ from: [UInt8], _ to: [UInt8], forward: Bool, in shard: ShardID = shard) throws(PageDamage) -> [Row]
  {
    try retry { () throws(PageMissing) -> [Row] in
      let cursor = try store.cursor(shard)
      var rows: [Row] = []
      var isOn = try withBytes(forward ? from : to) { key throws(PageMissing) in
        try forward ? cursor.seek(atOrAfter: key) : cursor.seek(before: key)
      }
      while isOn {
        let run = try withBytes(forward ? to : from) { key throws(PageMissing) in
          try cursor.run(forward: forward, bound: key)
        }
        for index in 0..<run.count {
          let value = if let inline = run[index].value { inline } else { try cursor.value(at: index, in: run) }
          rows.append(Row(key: Array(run[index].key), value: Array(value)))
        }
        if run.reachesBound { break }
        isOn = try cursor.skip(run)
      }
      return rows
    }
  }

  func rowsBackwards(in shard: ShardID = shard) throws(PageDamage) -> [Row] {
    let cursor = try retry { () throws(PageMissing) in try store.cursor(shard) }
    var rows: [Row] = []
    var isOn = try retry { () throws(PageMissing) in try cursor.last() }
    while isOn {
      rows.append(
        try retry { () throws(PageMissing) in
          let row = try cursor.row()
          return Row(key: Array(row.key), value: Array(row.value))
        })
      isOn = try retry { () throws(PageMissing) in try cursor.previous() }
    }
    return rows
  }
}

struct Row: Equatable {
  var key: [UInt8]
  var value: [UInt8]

  static func == (a: Row, b: Row) -> Bool { a.key.isEqual(to: b.key) && a.value.isEqual(to: b.value) }
}

// MARK: Checkpoints

extension Harness {
  /// Runs a checkpoint to completion. `before` is called before each effect; returning false stops there, like a crash.
  @discardableResult
  func checkpoint(before: (CheckpointEffect) throws -> Bool = { _ in true }) throws -> [CheckpointEffect] {
    var effects: [CheckpointEffect] = []
    store.beginCheckpoint(into: &effects)
    return try run(effects, before: before)
  }

  /// Performs the effects and all that follow from them.
  func run(
    _ effects: [CheckpointEffect], before: (CheckpointEffect) throws -> Bool = { _ in true }
  ) throws -> [CheckpointEffect] {
    var all: [CheckpointEffect] = []
    var waiting = effects
    while !waiting.isEmpty {
      let effect = waiting.removeFirst()
      all.append(effect)
      guard try before(effect) else { break }
      if let event = perform(effect) { store.step(event, into: &waiting) }
    }
    return all
  }

  private func perform(_ effect: CheckpointEffect) -> CheckpointEvent? {
    switch effect {
    case .grow where isDiskFull: return .failed(.grow, errno: 28)
    case .grow(let count):
      disk.grow(to: Int(count))
      return .grown
    case .shrink(let count):
      disk.shrink(to: Int(count))
      return .shrunk
    case .writePage(let page, let offset):
      disk.write(Array(store.bytes(of: page)), at: Int(offset))
      return .written(page)
    case .sync:
      disk.sync()
      return .synced
    case .awaitLog: return .logDurable
    case .writeSuperblock(let page, let offset):
      disk.write(Array(store.bytes(of: page)), at: Int(offset))
      disk.sync()
      return .superblockWritten
    case .awaitDiskSpace, .finished, .failed: return nil
    }
  }

  /// Passes one event to the checkpoint and returns the resulting effects.
  func step(_ event: CheckpointEvent) -> [CheckpointEffect] {
    var effects: [CheckpointEffect] = []
    store.step(event, into: &effects)
    return effects
  }

  /// Verifies the newest checkpoint on the disk.
  func verify() -> VerifyReport {
    guard let superblock = disk.newestSuperblock() else { preconditionFailure("a superblock is good") }
    return verifyStore(&disk, superblock)
  }
}

// MARK: The model

/// The reference model: rows in a sorted array.
struct Model: Equatable {
  private(set) var rows: [Row] = []

  func place(_ key: [UInt8]) -> (index: Int, found: Bool) {
    var (low, high) = (0, rows.count)
    while low < high {
      let middle = (low + high) / 2
      if rows[middle].key.precedes(key) { low = middle + 1 } else { high = middle }
    }
    return (low, low < rows.count && rows[low].key.isEqual(to: key))
  }

  func get(_ key: [UInt8]) -> [UInt8]? {
    let (index, found) = place(key)
    return found ? rows[index].value : nil
  }

  mutating func put(_ key: [UInt8], _ value: [UInt8]) {
    let (index, found) = place(key)
    if found { rows[index].value = value } else { rows.insert(Row(key: key, value: value), at: index) }
  }

  mutating func delete(_ key: [UInt8]) -> Bool {
    let (index, found) = place(key)
    if found { rows.remove(at: index) }
    return found
  }

  var bytes: Int { rows.reduce(0) { $0 + $1.key.count + $1.value.count } }
}

func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }

/// Returns a key shaped like a table's keys: a common prefix, then a number.
func numbered(_ n: Int) -> [UInt8] {
  bytes("table/0001/") + withUnsafeBytes(of: UInt64(n).bigEndian) { Array($0) }
}

/// Returns a row shaped like an index's entry: a key of another kind than `numbered`, and a value that starts with a version.
func entry(_ n: Int, version: Int = 0) -> Row {
  let number = withUnsafeBytes(of: UInt32(n).bigEndian) { Array($0) }
  return Row(key: [0x20, 0, 0, 0, 100] + number + filled(6, n), value: filled(14, version) + number.suffix(2))
}

/// Returns a row with a `numbered` key and the value of an `entry`. After any other rows, 700 consecutive ones make a leaf compact.
func smallRow(_ n: Int) -> Row { Row(key: numbered(n), value: entry(n).value) }

/// Returns pseudorandom bytes that depend on the seed and the position.
func filled(_ count: Int, _ seed: Int) -> [UInt8] {
  [UInt8](unsafeUninitializedCapacity: count + 8) { buffer, used in
    var value = UInt64(truncatingIfNeeded: seed) &* 0x9e37_79b9_7f4a_7c15 &+ 1
    var offset = 0
    while offset < count {
      memcpy(buffer.baseAddress.unsafelyUnwrapped + offset, &value, 8)
      value = value &* 0x5851_f42d_4c95_7f2d &+ 0x1405_7b7e_f767_814f
      offset += 8
    }
    used = count
  }
}

// MARK: Ranges

extension Harness {
  /// Deletes a range from the store and the model, taking its counts from the model.
  func deleteRange(_ from: [UInt8], _ to: [UInt8], _ model: inout Model, in shard: ShardID = shard) throws {
    let removed = model.deleteRange(from, to)
    try from.withUnsafeBytes { from in
      try to.withUnsafeBytes { to in
        try prepare { () throws(PrepareFailure) in try store.prepareDeleteRange(shard, from: from, to: to) }
        store.deleteRange(shard, from: from, to: to, rows: removed.rows, bytes: removed.bytes)
      }
    }
    store.endWrite()
  }

  /// Frees discarded trees and returns true if none remain.
  @discardableResult
  func reclaim(pagesMax: Int = .max) throws -> Bool {
    var isDone = false
    try prepare { () throws(PrepareFailure) in isDone = try store.reclaim(pagesMax: pagesMax) }
    return isDone
  }
}

extension Model {
  mutating func deleteRange(_ from: [UInt8], _ to: [UInt8]) -> (rows: UInt64, bytes: UInt64) {
    let range = place(from).index..<place(to).index
    let removed = rows[range]
    defer { rows.removeSubrange(range) }
    return (UInt64(removed.count), UInt64(removed.reduce(0) { $0 + $1.key.count + $1.value.count }))
  }
}

// MARK: Whole trees

/// Calls `body` with the rows in the form that `append` takes.
func withAppendRows<T>(_ rows: [Row], _ body: (UnsafeBufferPointer<AppendRow>) throws -> T) rethrows -> T {
  let count = rows.reduce(0) { $0 + $1.key.count + $1.value.count }
  let bytes = UnsafeMutableRawBufferPointer.allocate(byteCount: count, alignment: 8)
  defer { bytes.deallocate() }
  var end = 0
  func take(_ part: [UInt8]) -> UnsafeRawBufferPointer {
    let place = UnsafeMutableRawBufferPointer(rebasing: bytes[end..<end + part.count])
    part.read(at: 0, into: place)
    end += part.count
    return UnsafeRawBufferPointer(place)
  }
  let taken = rows.map { AppendRow(key: take($0.key), value: take($0.value)) }
  return try taken.withUnsafeBufferPointer(body)
}

extension Harness {
  /// Runs pass two after evicting all unpinned pages, and checks that it allocates no more pages than were reserved.
  private func passTwo(_ body: () -> Void) {
    store.evictAll()
    let (before, promised) = (store.statistics.livePages, store.reservedCount)
    body()
    precondition(store.statistics.livePages - before <= promised, "pages are reserved before they are allocated")
  }

  func prepareAppend(_ rows: UnsafeBufferPointer<AppendRow>, in shard: ShardID = shard) throws {
    while true {
      do throws(AppendFailure) { return try store.prepareAppend(shard, rows) } catch {
        guard case .notPrepared(.missing(let missing)) = error else { throw error }
        try load(missing)
      }
    }
  }

  /// Appends the rows in one batch.
  func append(_ rows: [Row], in shard: ShardID = shard) throws {
    defer { store.endWrite() }
    try withAppendRows(rows) { rows in
      try prepareAppend(rows, in: shard)
      passTwo { store.append(shard, rows) }
    }
  }

  /// Moves the rows in `from..<to` to `other`, which must have no key before `to`. Does nothing if there are none.
  func moveRange(_ from: [UInt8], _ to: [UInt8], of shard: ShardID, into other: ShardID) throws {
    var model = Model(sorted: try rows(in: shard))
    let moved = model.deleteRange(from, to)
    guard moved.rows > 0 else { return }
    try from.withUnsafeBytes { from in
      try to.withUnsafeBytes { to in
        try prepare { () throws(PrepareFailure) in try store.prepareMoveRange(shard, from: from, to: to, into: other) }
        store.moveRange(shard, from: from, to: to, into: other, rows: moved.rows, bytes: moved.bytes)
      }
    }
    store.endWrite()
  }

  /// The leaves changed since the last freeze.
  var dirtyLeaves: [Page] {
    (0..<store.tableCount).compactMap { index in
      guard store.table[index].state == .dirty, let frame = store.table[index].frame else { return nil }
      let page = Page(frame)
      return page.kind == .tree && page.level == 0 ? page : nil
    }
  }

  /// Returns whether the shard's rows, read in both directions, and its counts match the model.
  func holds(_ model: Model, in shard: ShardID = shard) throws -> Bool {
    let statistics = try retry { () throws(PageMissing) in try store.statistics(of: shard) }
    return try rows(in: shard) == model.rows && rowsBackwards(in: shard) == model.rows.reversed()
      && statistics?.rows == UInt64(model.rows.count) && statistics?.bytes == UInt64(model.bytes)
  }
}

extension Model {
  init(sorted rows: [Row]) { self.rows = rows }

  /// Removes and returns the rows at or after `key`.
  mutating func split(at key: [UInt8]) -> Model {
    let start = place(key).index
    defer { rows.removeSubrange(start...) }
    return Model(sorted: Array(rows[start...]))
  }
}
