import FSEncoding
import FSPrimitives

// The records that a shard stores for writes with an idempotency key. They are in the same tree as the rows, so
// checkpoints, snapshots and the state hash include them (Docs/Decisions/0025).
//
//     state key                                           value
//     30 | first row's state key without its kind | name  the record of a single-use key
//     31 | name                                           the record of a slot
//     32 | until 8 | version 8 (big-endian)               the state key of a record or staged batch part whose
//                                                         expiry is checked at that time

/// Identifies a write, so that it takes effect once however often it is sent.
package struct IdempotencyKey: Equatable, Sendable {
  package var user: String
  /// 1 to `bytesMax` visible ASCII characters.
  package var key: [UInt8]
  /// Zero for a single-use key. Otherwise the key names a slot, as in NFS sessions (RFC 8881, section 2.10.6.1), and
  /// only the write with the highest sequence number is remembered.
  package var sequence: UInt64

  package static let bytesMax = 64
  static let nameBytes = 16

  package init(user: String, key: [UInt8], sequence: UInt64 = 0) {
    (self.user, self.key, self.sequence) = (user, key, sequence)
  }

  /// Appends the hash that represents the user and key in commands and in the tree.
  func appendName(to out: inout [UInt8]) {
    (key + [0] + user.utf8).withBytes {
      out.appendLittleEndian(stableHash($0, seed: 0))
      out.appendLittleEndian(stableHash($0, seed: 0x9E37_79B9_7F4A_7C15))
    }
  }
}

/// The idempotency part of a shard's totals.
package struct IdempotencyTotals: Equatable, Sendable {
  /// The milliseconds accumulated by `expire` commands. This clock never runs faster than the leaders' clocks.
  package var clock: UInt64 = 0
  /// The total size of the keys and values of kinds 30 to 33.
  package var bytes: UInt64 = 0

  package init() {}
}

/// The recorded outcome of a write.
///
///     until 8 | version 8 | sequence 8 | fingerprint 8 | reply          little-endian
struct IdempotencyRecord {
  static let rowRecordKind: UInt8 = 0x30
  static let slotRecordKind: UInt8 = 0x31
  static let expiryKind: UInt8 = 0x32
  /// The fingerprint of a record from another datacenter.
  static let anyFingerprint: UInt64 = 0

  /// The expiry time, on the clock in `IdempotencyTotals`.
  var until: UInt64
  /// The version of the command that was executed.
  var version: Timestamp
  var sequence: UInt64
  var fingerprint: UInt64
  var reply: CommandResult

  var encoded: [UInt8] {
    var writer = ByteWriter(capacity: 48)
    for number in [until, version.rawValue, sequence, fingerprint] { writer.write(number) }
    reply.encode(into: &writer)
    return writer.bytes
  }
}

extension TreeEntry {
  /// The expiry time of a record or a staged batch part. Both values begin with `until` and `version`.
  var until: UInt64 { value.withBytes { $0.littleEndian(0) } }

  /// Returns this record with the time that it has left on one shard's clock, for a shard with another. Nil if it is malformed.
  func movingRecord(from oldClock: UInt64, to newClock: UInt64) -> TreeEntry? {
    guard var record = value.withBytes({ IdempotencyRecord($0) }) else { return nil }
    record.until = newClock + min(max(record.until, oldClock) - oldClock, UInt64(UInt32.max))
    return TreeEntry(key: key, value: record.encoded)
  }

  var expiryKey: [UInt8] {
    var key = [IdempotencyRecord.expiryKind]
    key.appendBigEndian(until)
    key.appendBigEndian(value.withBytes { $0.littleEndian(8, as: UInt64.self) })
    return key
  }
}

extension IdempotencyRecord {
  /// Decodes a record. Returns nil if the bytes are malformed.
  init?(_ value: UnsafeRawBufferPointer) {
    var reader = ByteReader(value)
    do throws(DecodeError) {
      self.init(
        until: try reader.read(), version: Timestamp(try reader.read()), sequence: try reader.read(),
        fingerprint: try reader.read(), reply: try CommandResult(from: &reader))
    } catch { return nil }
    guard reader.isAtEnd, reply.isRowOutcome else { return nil }
  }

  /// Whether a tree entry is an idempotency record, an expiry entry, or part of a staged batch.
  static func isEntry(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool {
    switch key.first {
    case expiryKind: key.count == 17 && (isKey(value) || StagedKey.isPart(value))
    case StagedKey.kind: StagedKey.isEntry(key, value)
    default: isKey(key) && IdempotencyRecord(value) != nil
    }
  }

  static func isKey(_ key: UnsafeRawBufferPointer) -> Bool {
    (1...StateKey.bytesMax).contains(key.count - IdempotencyKey.nameBytes)
      && (rowRecordKind...slotRecordKind).contains(key[0])
  }
}

extension CommandResult {
  /// Converts the recorded result of a single write to the form of a session, which treats that write as a batch of one.
  package var asBatch: CommandResult {
    guard case .row(let outcome) = self else { return self }
    return outcome.isSuccess ? .batch([outcome]) : .batchFailed(operation: 0, outcome)
  }

  /// The inverse of `asBatch`.
  package var asSingleWrite: CommandResult {
    switch self {
    case .batch(let outcomes) where outcomes.count == 1: .row(outcomes[0])
    case .batchFailed(0, let outcome): .row(outcome)
    default: self
    }
  }

  /// Whether the reply was determined by the rows. False if the command must be tried again or its table no longer
  /// exists.
  package var isRowOutcome: Bool {
    switch self {
    case .batch, .returned: true
    case .row(let outcome), .batchFailed(_, let outcome):
      switch outcome {
      case .schemaChanged, .otherShard, .locked, .tableNotFound, .reserved, .malformed: false
      default: true
      }
    default: false
    }
  }
}

/// A view of an `idempotent` command. It borrows the command's bytes.
struct IdempotentWriteView {
  static let headerBytes = 2 + IdempotencyKey.nameBytes + 20

  let name: UnsafeRawBufferPointer
  let sequence: UInt64
  let ttlMilliseconds: UInt32
  let bytesMax: UInt64
  /// The wrapped command: an operation, a batch, or the conclusion of a staged batch.
  let write: UnsafeRawBufferPointer
  let firstRow: UnsafeRawBufferPointer

  /// Returns nil if the command is of another kind or malformed.
  init?(_ command: UnsafeRawBufferPointer) {
    guard command.count > Self.headerBytes + 4, command[1] == CommandKind.idempotent.rawValue else { return nil }
    write = command.rest(Self.headerBytes)
    guard let first = OperationView(first: write) else { return nil }
    firstRow = first.stateKey
    var reader = ByteReader(command, offset: 2)
    do throws(DecodeError) {
      name = try reader.readBytes(IdempotencyKey.nameBytes)
      sequence = try reader.read()
      ttlMilliseconds = try reader.read()
      bytesMax = try reader.read()
    } catch { return nil }
    guard firstRow.count <= StateKey.bytesMax else { return nil }
  }

  var recordKey: [UInt8] {
    var key = [sequence == 0 ? IdempotencyRecord.rowRecordKind : IdempotencyRecord.slotRecordKind]
    if sequence == 0 { key.append(contentsOf: firstRow.rest(1)) }
    key.append(contentsOf: name)
    return key
  }

  func recordedResult(_ reply: CommandResult) -> RecordedResult {
    RecordedResult(
      key: recordKey, sequence: sequence, fingerprint: stableHash(write), ttlMilliseconds: ttlMilliseconds,
      bytesMax: bytesMax, reply: reply)
  }
}
