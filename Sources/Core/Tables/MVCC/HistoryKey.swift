import FSEncoding
import FSPrimitives
import FSStore

// The MVCC history, which shares the tree with the rows. The latest version of a row is stored under the row's own key,
// so reading it involves no history. A replaced or deleted version moves to the history, keyed by the version of the
// command that superseded it. The history is therefore ordered by time, and garbage collection removes one key range at
// its start.
//
//     state key                                           value
//     28 | version 8 | ordinal 2                          the stored value that the command superseded
//     29 | the row's state key without its kind           tombstone by key: ordinal 2, little-endian. The deleted
//        | version 8                                      value is at 28 | version | ordinal
//     2A | version 8 | ordinal 2                          tombstone by time: the row's state key
//     2B | version 8                                      a `HistoryChunk` that ends at this version, inclusive
//
// Numbers in keys are big-endian. *ordinal* numbers the values that one command superseded, starting at zero.
//
// A row's versions form a chain, in which each value's (version, previous) pair is the key of its predecessor. For a
// row deleted after snapshot S, the first kind 29 tombstone after S leads to the chain that the deletion ended. Row
// keys are self-delimiting, so the tombstones of different rows never interleave.
//
// A transaction that spans shards writes its rows after it has committed, so their version is older than the command.
// Such a *late* write ends the chain as a deletion does, and starts a new one. Its tombstone by key has the commit
// timestamp, and the command's version follows the ordinal in its value. Its tombstone by time has the command's version,
// and the key of the other tombstone as its value.
//
// From cluster version 4 on, about one in 64 writes of a frequently written row *cuts* its chain: the write is stored like a deletion
// and an insertion by the same command. The tombstones by key are then an index by (key, time), and the version of any snapshot is
// one seek and a short chain away.

enum HistoryKey {
  static let retainedKind: UInt8 = 0x28
  static let deletedKind: UInt8 = 0x29
  static let deletionKind: UInt8 = 0x2A
  static let chunkKind: UInt8 = 0x2B

  /// The size of a key of kind 28 or 2A.
  static let byTimeBytes = 11

  static func appendRetained(_ version: Timestamp, _ ordinal: UInt16, to out: inout [UInt8]) {
    out.appendFields(bytesMax: byTimeBytes) { write(retainedKind, version, ordinal, to: &$0) }
  }

  /// Writes a key of kind 28 or 2A.
  @inline(__always) static func write(
    _ kind: UInt8, _ version: Timestamp, _ ordinal: UInt16, to fields: inout FieldWriter
  ) {
    fields.write(kind)
    fields.write(version.rawValue.byteSwapped)
    fields.write(ordinal.byteSwapped)
  }

  /// Calls `body` with the key of a row's tombstone by key.
  @inline(__always) static func withDeleted(
    _ stateKey: UnsafeRawBufferPointer, _ version: Timestamp,
    _ body: (UnsafeRawBufferPointer) throws(PrepareFailure) -> Void
  ) throws(PrepareFailure) {
    try withTemporaryBytes(
      bytesMax: stateKey.count + 8,
      { fields in
        fields.write(deletedKind)
        fields.writeBytes(stateKey.rest(1))
        fields.write(version.rawValue.byteSwapped)
      }, do: body)
  }

  static func appendDeleted(_ stateKey: UnsafeRawBufferPointer, _ version: Timestamp, to out: inout [UInt8]) {
    out.append(deletedKind)
    out.append(contentsOf: stateKey.rest(1))
    out.appendBigEndian(version.rawValue)
  }

  static func appendChunk(_ version: Timestamp, to out: inout [UInt8]) { append(chunkKind, version, to: &out) }

  private static func append(_ kind: UInt8, _ version: Timestamp, to out: inout [UInt8]) {
    out.append(kind)
    out.appendBigEndian(version.rawValue)
  }

  static func retained(_ version: Timestamp, _ ordinal: UInt16) -> [UInt8] {
    var out: [UInt8] = []
    appendRetained(version, ordinal, to: &out)
    return out
  }

  /// Returns the version in a key of kind 28, 2A or 2B, or nil if the key is not of `kind`.
  static func version(_ key: UnsafeRawBufferPointer, of kind: UInt8) -> Timestamp? {
    guard key.count >= 9, key[0] == kind else { return nil }
    return Timestamp(key.bigEndian(1, as: UInt64.self))
  }

  /// Decodes a key of kind 29 into the row's state key and the version that deleted the row.
  static func deleted(_ key: UnsafeRawBufferPointer) -> (stateKey: [UInt8], version: Timestamp)? {
    guard key.count >= 9, key[0] == deletedKind else { return nil }
    let row = key.part(1, key.count - 9)
    return ([StateKey.rowKind] + Array(row), Timestamp(key.bigEndian(key.count - 8, as: UInt64.self)))
  }
}

/// A summary of the history written between two `advance` commands. It lets garbage collection drop the whole chunk
/// without reading it.
///
///     clock 8 | records 8 | bytes 8 | hash 8          little-endian
struct HistoryChunk: Equatable {
  /// The shard's clock in milliseconds when the chunk was closed. Nothing in the chunk is newer.
  var clock: UInt64
  /// The number of retained versions.
  var records: UInt64
  /// The total size of the retained versions' keys and values.
  var bytes: UInt64
  /// The contribution of the retained versions to the state hash.
  var hash: UInt64

  static let encodedBytes = 32

  func append(to out: inout [UInt8]) {
    for number in [clock, records, bytes, hash] { out.appendLittleEndian(number) }
  }

  init(clock: UInt64, _ open: HistoryTotals.Open) {
    self.clock = clock
    (records, bytes, hash) = (open.records, open.bytes, open.hash)
  }

  /// Decodes a chunk. Returns nil if the bytes are malformed.
  init?(_ value: UnsafeRawBufferPointer) {
    guard value.count == HistoryChunk.encodedBytes else { return nil }
    clock = value.littleEndian(0)
    records = value.littleEndian(8)
    bytes = value.littleEndian(16)
    hash = value.littleEndian(24)
  }
}

/// The MVCC part of a shard's totals.
///
///     flags 1 (bit 0: retained, bit 1: cuts chains) | horizon 8 | clock 8 | held until 8 | records 8 | bytes 8
///         | open chunk: records 8, bytes 8, hash 8
package struct HistoryTotals: Equatable, Sendable {
  /// The totals of the versions retained since the last chunk was closed.
  struct Open: Equatable, Sendable {
    var records: UInt64 = 0
    var bytes: UInt64 = 0
    var hash: UInt64 = 0
  }

  /// Whether replaced and deleted versions are retained.
  package var isRetained = false
  /// Whether writes cut long version chains. An `advance` command of cluster version 4 turns it on, and it stays on.
  package var cutsChains = false
  /// The garbage collection horizon: reads at earlier timestamps are rejected. Meaningful only while versions are
  /// retained.
  package var horizon = Timestamp.zero
  /// The shard's replicated clock in milliseconds, advanced in bounded steps that leaders measure. It never runs faster
  /// than their clocks.
  package var clock: UInt64 = 0
  /// Garbage collection is paused until this time on `clock`, because a snapshot is about to be pinned.
  package var heldUntil: UInt64 = 0
  /// The number of retained versions, including those in the open chunk.
  package var records: UInt64 = 0
  /// The total size of the retained versions' keys and values.
  package var bytes: UInt64 = 0
  var open = Open()

  static let encodedBytes = 65

  package var isHeld: Bool { heldUntil > clock }
  /// The part of `bytes` that the next `advance` command closes as one chunk.
  package var openBytes: UInt64 { open.bytes }

  /// The mean length of a chain between two cuts. It is a power of two, and part of the effect of every write.
  package static var chainLength: UInt64 { 64 }

  package init() {}

  /// Returns whether the write that replaces a retained version cuts the chain. The arguments are that version's header and its
  /// `entryHash`, which is as good as a random number and equal on all replicas. A chain that has only one link, or whose other
  /// links no snapshot can reach, is never cut.
  @inline(__always) func cutsChain(after version: Timestamp, previous: UInt16, hash: UInt64) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.versionSearchRestarts.isPlanted { return false }
    #endif
    return hash & (Self.chainLength - 1) == 0 && cutsChains && previous != StoredValue.noPrevious && version > horizon
  }

  mutating func count(_ hash: UInt64, bytes count: Int) {
    records += 1
    bytes += UInt64(count)
    open.records += 1
    open.bytes += UInt64(count)
    open.hash &+= hash
  }

  func encode(into writer: inout ByteWriter) {
    writer.write(UInt8((isRetained ? 1 : 0) | (cutsChains ? 2 : 0)))
    writer.write(horizon.rawValue)
    for number in [clock, heldUntil, records, bytes, open.records, open.bytes, open.hash] {
      writer.write(number)
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    let flags: UInt8 = try reader.read()
    guard flags <= 3 else { throw .invalid("unknown history flags") }
    isRetained = flags & 1 != 0
    cutsChains = flags & 2 != 0
    horizon = Timestamp(try reader.read())
    clock = try reader.read()
    heldUntil = try reader.read()
    records = try reader.read()
    bytes = try reader.read()
    open.records = try reader.read()
    open.bytes = try reader.read()
    open.hash = try reader.read()
  }
}
