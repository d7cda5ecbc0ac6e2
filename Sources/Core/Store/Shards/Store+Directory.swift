// The directory: a tree that maps each shard to its root, its counts and the node's metadata.
//
//     key     8      shard id, big-endian
//     value   0      16     pointer to the root, all zero when the tree is empty
//             16     4      height
//             20     4      zero
//             24     8      rows
//             32     8      bytes of keys and values
//             40     n      metadata

import FSEncoding
import FSPrimitives

/// The in-memory state of a shard. It is allocated separately and has a stable address.
struct ShardState {
  let shard: ShardID
  let tree: UnsafeMutablePointer<Tree>
  var metadata: [UInt8]
  /// The last epoch in which the shard was changed. During that epoch its directory record is on dirty pages.
  var touched: Epoch
  /// The last batch (`Store.round`) that prepared a change to the shard's record.
  var preparedRound: UInt64 = 0
}

/// A shard's counts, for `status`.
package struct ShardStatistics: Equatable, Sendable {
  package var rows: UInt64
  /// The total size of keys and values, in bytes.
  package var bytes: UInt64
  /// The number of levels in the shard's tree.
  package var height: UInt32
}

/// A shard's record in the directory.
struct DirectoryRecord: Equatable {
  static let headerCount = 40
  var tree: Tree
  var metadata: [UInt8]

  func encoded() -> [UInt8] {
    var writer = ByteWriter(capacity: DirectoryRecord.headerCount + metadata.count)
    writer.write(tree.root.page.rawValue)
    writer.write(tree.root.checksum)
    writer.write(tree.root.birth.rawValue)
    writer.write(tree.height)
    writer.write(UInt32(0))
    writer.write(tree.rows)
    writer.write(tree.bytes)
    writer.writeBytes(metadata)
    return writer.bytes
  }

  /// Returns nil if the bytes are not a valid record.
  init?(_ bytes: UnsafeRawBufferPointer, pageCount: UInt32) {
    guard bytes.count >= DirectoryRecord.headerCount, let base = bytes.baseAddress else { return nil }
    tree = Tree(
      root: PagePointer(from: base),
      height: UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: 16, as: UInt32.self)),
      rows: UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: 24, as: UInt64.self)),
      bytes: UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: 32, as: UInt64.self)))
    metadata = Array(bytes[DirectoryRecord.headerCount...])
    guard tree.height < Tree.heightMax, (tree.height == 0) == tree.root.isNone, tree.root.page.rawValue < pageCount,
      tree.root.isNone || tree.root.page.rawValue >= 2
    else { return nil }
  }

  init(tree: Tree, metadata: [UInt8]) {
    self.tree = tree
    self.metadata = metadata
  }
}

// MARK: Reading

extension Store {
  package func shardExists(_ shard: ShardID) throws(PageMissing) -> Bool { try find(shard) != nil }

  package func metadata(_ shard: ShardID) throws(PageMissing) -> [UInt8]? { try find(shard)?.pointee.metadata }

  package func statistics(of shard: ShardID) throws(PageMissing) -> ShardStatistics? {
    guard let tree = try find(shard)?.pointee.tree.pointee else { return nil }
    return ShardStatistics(rows: tree.rows, bytes: tree.bytes, height: tree.height)
  }

  /// Returns all shards in id order.
  package func shards() throws(PageMissing) -> [ShardID] {
    var result: [ShardID] = []
    let cursor = Cursor(self, directory)
    var isOn = try cursor.first()
    while isOn {
      let key = try cursor.key()
      if key.count == 8 { result.append(ShardID(UInt64(bigEndian: key.loadUnaligned(as: UInt64.self)))) }
      isOn = try cursor.next()
    }
    return result
  }

  /// Returns the shard's state from memory or from the directory, or nil if the shard does not exist.
  @inline(__always) func find(_ shard: ShardID) throws(PageMissing) -> UnsafeMutablePointer<ShardState>? {
    if let last = lastShard, last.pointee.shard == shard { return last }
    return try findSlowly(shard)
  }

  private func findSlowly(_ shard: ShardID) throws(PageMissing) -> UnsafeMutablePointer<ShardState>? {
    if let state = shardStates[shard] {
      lastShard = state
      return state
    }
    guard let record = try directoryRecord(shard) else { return nil }
    return addState(shard, record, touched: Epoch(0))
  }

  private func directoryRecord(_ shard: ShardID) throws(PageMissing) -> DirectoryRecord? {
    var key = shard.rawValue.bigEndian
    guard let value = try withUnsafeBytes(of: &key, { bytes throws(PageMissing) in try get(directory, bytes) }) else {
      return nil
    }
    guard let record = DirectoryRecord(value, pageCount: space.pointee.pageCount) else {
      preconditionFailure("the directory holds records of shards")
    }
    return record
  }

  private func addState(
    _ shard: ShardID, _ record: DirectoryRecord, touched: Epoch
  ) -> UnsafeMutablePointer<ShardState> {
    let tree = UnsafeMutablePointer<Tree>.allocate(capacity: 1)
    tree.initialize(to: record.tree)
    let state = UnsafeMutablePointer<ShardState>.allocate(capacity: 1)
    state.initialize(to: ShardState(shard: shard, tree: tree, metadata: record.metadata, touched: touched))
    shardStates[shard] = state
    lastShard = state
    return state
  }

  static func deallocate(_ state: UnsafeMutablePointer<ShardState>) {
    state.pointee.tree.deallocate()
    state.deinitialize(count: 1)
    state.deallocate()
  }

  /// Returns the state of a shard that pass one has loaded.
  func preparedShard(_ shard: ShardID) -> UnsafeMutablePointer<ShardState> {
    do throws(PageMissing) {
      if let state = try find(shard) { return state }
    } catch { preconditionFailure("pass one has loaded the shard's record") }
    preconditionFailure("pass two works on shards that exist")
  }
}

// MARK: Changing, in pass two

extension Store {
  /// Creates an empty shard unless it already exists. Requires `prepareShard`.
  package func createShard(_ shard: ShardID) {
    do throws(PageMissing) {
      if try find(shard) != nil { return }
    } catch { preconditionFailure("pass one has looked for the shard") }
    let state = addState(shard, DirectoryRecord(tree: Tree(), metadata: []), touched: Epoch(0))
    touch(state)
  }

  /// Removes an empty shard. Requires `prepareShard`.
  package func dropShard(_ shard: ShardID) {
    let state = preparedShard(shard)
    cutEmptied(of: state.pointee.tree)
    precondition(state.pointee.tree.pointee.height == 0, "a shard is emptied before it is dropped")
    var key = shard.rawValue.bigEndian
    let removed = withUnsafeBytes(of: &key) { delete(directory, $0) }
    precondition(removed || state.pointee.touched == Epoch(0), "a dropped shard was in the directory")
    shardStates[shard] = nil
    lastShard = nil
    Store.deallocate(state)
    changeCount += 1
  }

  /// Replaces the shard's metadata. Requires `prepareShard`, `prepareCheckpoint` or `prepareReplace`.
  package func setMetadata(_ shard: ShardID, _ metadata: [UInt8]) {
    precondition(metadata.count <= StoreLimits.metadataCountMax, "metadata is within its limit")
    let state = preparedShard(shard)
    state.pointee.metadata = metadata
    // Write the record now, using this batch's reservation, so that the freeze needs no space however many shards there
    // are.
    if state.pointee.touched == epoch { writeRecord(of: state) } else { touchFirst(state) }
  }

  /// Marks a shard as changed. The first change in an epoch writes its record to dirty pages, where the freeze later
  /// overwrites it with a record of the same length.
  @inline(__always) func touch(_ state: UnsafeMutablePointer<ShardState>) {
    if state.pointee.touched != epoch { touchFirst(state) }
  }

  @inline(never) private func touchFirst(_ state: UnsafeMutablePointer<ShardState>) {
    state.pointee.touched = epoch
    writeRecord(of: state)
  }

  func writeRecord(of state: UnsafeMutablePointer<ShardState>) {
    let record = DirectoryRecord(tree: state.pointee.tree.pointee, metadata: state.pointee.metadata).encoded()
    var key = state.pointee.shard.rawValue.bigEndian
    withUnsafeBytes(of: &key) { key in
      record.withUnsafeBytes { put(directory, key, $0) }
    }
  }
}
