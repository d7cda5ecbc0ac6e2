import FSPrimitives
import FSSchema
import FSStore

/// Read access to a shard as of its last applied command: the state in memory, and the tree. It never sees staged changes.
struct ShardView {
  let state: AppliedState
  let store: Store

  @inline(__always) var shard: ShardID { state.shard }
  @inline(__always) var catalog: Catalog { state.catalog }
  @inline(__always) var totals: ShardTotals { state.totals }
  @inline(__always) var span: ShardSpan { state.span }

  /// Returns the value of a state key. It is valid until the next call to the store.
  @inline(__always) func get(_ key: UnsafeRawBufferPointer) throws(PageMissing) -> UnsafeRawBufferPointer? {
    try store.get(shard, key)
  }

  func get(_ key: [UInt8]) throws(PageMissing) -> UnsafeRawBufferPointer? {
    try key.withBytes { (key) throws(PageMissing) in try get(key) }
  }

  /// Like `get`, but faster for one of many keys that are read in ascending order.
  func getInOrder(_ key: [UInt8]) throws(PageMissing) -> UnsafeRawBufferPointer? {
    try key.withBytes { (key) throws(PageMissing) in try store.getToWrite(shard, key) }
  }

  @inline(__always) func cursor() throws(PageMissing) -> TreeCursor { try TreeCursor(shard, store) }

  @inline(__always) func snapshot(at version: Timestamp) -> Snapshot {
    Snapshot(applied: self, version: version)
  }
}

/// A cursor over all entries of a shard's tree, and so over the latest versions of its rows. It skips no key.
struct TreeCursor: RowCursor {
  private let cursor: Cursor

  @inline(__always) init(_ shard: ShardID, _ store: Store) throws(PageMissing) { cursor = try store.cursor(shard) }

  var lastSkipped: [UInt8] { [] }
  var isExhausted: Bool { false }

  @inline(__always) func seek(atOrAfter key: UnsafeRawBufferPointer) throws(PageMissing) -> Bool {
    try cursor.seek(atOrAfter: key)
  }

  @inline(__always) func seek(before key: UnsafeRawBufferPointer) throws(PageMissing) -> Bool {
    try cursor.seek(before: key)
  }

  func seek(atOrAfter key: [UInt8]) throws(PageMissing) -> Bool {
    try key.withBytes { (key) throws(PageMissing) in try cursor.seek(atOrAfter: key) }
  }

  func seek(before key: [UInt8]) throws(PageMissing) -> Bool {
    try key.withBytes { (key) throws(PageMissing) in try cursor.seek(before: key) }
  }

  @inline(__always) func next() throws(PageMissing) -> Bool { try cursor.next() }
  @inline(__always) func previous() throws(PageMissing) -> Bool { try cursor.previous() }
  @inline(__always) func key() throws(PageMissing) -> UnsafeRawBufferPointer { try cursor.key() }
  @inline(__always) func lastingKey() throws(PageMissing) -> UnsafeRawBufferPointer { try cursor.lastingKey() }
  @inline(__always) func value() throws(PageMissing) -> UnsafeRawBufferPointer { try cursor.value() }

  @inline(__always) func row() throws(PageMissing) -> (key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) {
    try cursor.row()
  }
}
