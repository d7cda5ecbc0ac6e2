import FSEncoding
import FSPrimitives
import FSStore

/// A view of a `RowWrite` in an encoded request. It borrows the request's bytes.
struct RowWriteView {
  let key: UnsafeRawBufferPointer
  let version: Timestamp?
  let row: UnsafeRawBufferPointer?
  let generation: UInt32
  let releasesLock: Bool
  let mode: LockMode
  let passesFence: Bool
  let takesLock: Bool

  static var passesFenceFlag: UInt8 { 0x80 }
  static var takesLockFlag: UInt8 { 0x40 }

  init(from reader: inout ByteReader) throws(DecodeError) {
    key = try reader.readKeyBytes()
    version = try reader.readTimestamp()
    row = try reader.readBool() ? try reader.readSized(limit: ReplicatedRow.bytesMax) : nil
    generation = try reader.read()
    let flags = try reader.read(UInt8.self)
    releasesLock = flags & 1 != 0
    passesFence = flags & Self.passesFenceFlag != 0
    takesLock = flags & Self.takesLockFlag != 0
    mode = try LockMode.decode((flags & ~(Self.passesFenceFlag | Self.takesLockFlag)) >> 1) ?? .update
  }

  /// Reads a list of writes. Throws unless their keys ascend.
  static func list(from reader: inout ByteReader, atLeast least: Int) throws(DecodeError) -> [RowWriteView] {
    let count = try reader.readCount(least...TransactionLimits.writtenRowsMax)
    var writes: [RowWriteView] = []
    writes.reserveCapacity(count)
    for _ in 0..<count {
      let write = try RowWriteView(from: &reader)
      if let last = writes.last, compareBytes(last.key, write.key) >= 0 {
        throw .invalid("writes that are out of order")
      }
      writes.append(write)
    }
    return writes
  }

  var copied: RowWrite {
    var write = RowWrite(key: Array(key), version: version, row: row.map { Array($0) }, generation: generation)
    write.releasesLock = releasesLock
    write.mode = mode
    write.passesFence = passesFence
    write.takesLock = takesLock
    return write
  }
}

/// A view of a `RowCheck` in an encoded request. It borrows the request's bytes.
struct RowCheckView {
  let key: UnsafeRawBufferPointer
  let version: Timestamp?
  let mode: LockMode?

  init(from reader: inout ByteReader) throws(DecodeError) {
    key = try reader.readKeyBytes()
    version = try reader.readTimestamp()
    mode = try LockMode.decode(try reader.read())
  }

  var copied: RowCheck { RowCheck(key: Array(key), version: version, mode: mode) }
}

/// A view of an encoded `ShardRequest.Action.commit`, so that applying it copies no key and no row.
struct CommitView {
  /// At least one, sorted by key.
  let writes: [RowWriteView]
  let checks: [RowCheckView]
  /// See `ShardRequest.preparedParts`.
  var preparedParts: PreparedParts?

  /// The action's first byte.
  static let tag: UInt8 = 8

  /// Reads what follows the tag.
  init(from reader: inout ByteReader) throws(DecodeError) {
    writes = try RowWriteView.list(from: &reader, atLeast: 1)
    checks = try reader.readList(0...TransactionLimits.writtenRowsMax) { (reader) throws(DecodeError) in
      try RowCheckView(from: &reader)
    }
  }

  var copied: ShardRequest.Action { .commit(writes.map { $0.copied }, checks.map { $0.copied }) }
}
