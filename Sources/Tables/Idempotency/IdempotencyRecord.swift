import Primitives

// What a shard remembers of writes with an idempotency key. It stands in the tree beside the rows, so whatever carries rows carries it:
// checkpoints, snapshots, the state hash (Docs/Decisions/0025).
//
//     state key                                               value
//     30 | the first row's state key without its kind | name  a record, of a key that is used once
//     31 | name                                               a record, of a slot
//     32 | until 8 | version 8                                the state key of a record, or of a staged batch's part, that is to be looked at
//                                                             then; big-endian

/// What makes a write take effect once, however often it is sent.
package struct IdempotencyKey: Equatable, Sendable {
  package var user: String
  /// 1 to `bytesMax` visible characters of ASCII.
  package var key: [UInt8]
  /// Zero: the key is used once. Otherwise it names a slot, as in NFS's sessions (RFC 8881, section 2.10.6.1), of which only the write with
  /// the greatest number is remembered.
  package var sequence: UInt64

  package static let bytesMax = 64
  static let nameBytes = 16

  package init(user: String, key: [UInt8], sequence: UInt64 = 0) {
    (self.user, self.key, self.sequence) = (user, key, sequence)
  }

  /// Appends what stands for user and key in commands and in the tree.
  func appendName(to out: inout [UInt8]) {
    (key + [0] + user.utf8).withBytes {
      out.appendLittleEndian(stableHash($0, seed: 0))
      out.appendLittleEndian(stableHash($0, seed: 0x9E37_79B9_7F4A_7C15))
    }
  }
}

/// A part of a shard's totals.
package struct IdempotencyTotals: Equatable, Sendable {
  /// Milliseconds that `expire` commands have counted. It never goes faster than the clocks of the leaders.
  package var clock: UInt64 = 0
  /// Of keys and values of the kinds 30 to 33.
  package var bytes: UInt64 = 0

  package init() {}
}

///     until 8 | version 8 | sequence 8 | fingerprint 8 | reply          little-endian
struct IdempotencyRecord {
  static let ofRowKind: UInt8 = 0x30
  static let ofSlotKind: UInt8 = 0x31
  static let expiryKind: UInt8 = 0x32

  /// On the clock of `IdempotencyTotals`.
  var until: UInt64
  /// Of the command that was executed.
  var version: Timestamp
  var sequence: UInt64
  var fingerprint: UInt64
  var reply: Reply

  var encoded: [UInt8] {
    var writer = ByteWriter(capacity: 48)
    for number in [until, version.rawValue, sequence, fingerprint] { writer.write(number) }
    reply.encode(into: &writer)
    return writer.bytes
  }
}

extension ShardMachine.Entry {
  /// Of a record, or of a staged batch's part: both begin with until and version.
  var until: UInt64 { value.withBytes { $0.littleEndian(0) } }

  var expiryKey: [UInt8] {
    var key = [IdempotencyRecord.expiryKind]
    key.appendBigEndian(until)
    key.appendBigEndian(value.withBytes { $0.littleEndian(8, as: UInt64.self) })
    return key
  }
}

extension IdempotencyRecord {
  /// Nil when the bytes are none.
  init?(_ value: UnsafeRawBufferPointer) {
    var reader = ByteReader(value)
    do throws(DecodeError) {
      self.init(
        until: try reader.read(), version: Timestamp(try reader.read()), sequence: try reader.read(),
        fingerprint: try reader.read(), reply: try Reply(from: &reader))
    } catch { return nil }
    guard reader.isAtEnd, reply.isAboutRows else { return nil }
  }

  /// Whether an entry of the tree is a record, something of a staged batch, or an expiry.
  static func isEntry(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool {
    switch key.first {
    case expiryKind: key.count == 17 && (isKey(value) || StagedKey.isPart(value))
    case StagedKey.kind: StagedKey.isEntry(key, value)
    default: isKey(key) && IdempotencyRecord(value) != nil
    }
  }

  private static func isKey(_ key: UnsafeRawBufferPointer) -> Bool {
    (1...StateKey.bytesMax).contains(key.count - IdempotencyKey.nameBytes) && (ofRowKind...ofSlotKind).contains(key[0])
  }
}

extension Reply {
  /// The rows have decided it. Not so where the command is to be encoded again, or its table is gone.
  var isAboutRows: Bool {
    switch self {
    case .batch: true
    case .row(let outcome), .batchFailed(_, let outcome):
      outcome != .schemaChanged && outcome != .tableNotFound && outcome != .reserved && outcome != .malformed
    default: false
    }
  }
}

/// A command of the kind `once`. Valid as long as its bytes.
struct OnceView {
  static let headerBytes = 2 + IdempotencyKey.nameBytes + 20

  let name: UnsafeRawBufferPointer
  let sequence: UInt64
  let keepMilliseconds: UInt32
  let bytesMax: UInt64
  /// A whole command: an operation, a batch, or the conclusion of a staged one.
  let write: UnsafeRawBufferPointer
  private let firstRow: UnsafeRawBufferPointer

  /// Nil when the command is anything else, or cannot be read.
  init?(_ command: UnsafeRawBufferPointer) {
    guard command.count > Self.headerBytes + 4, command[1] == CommandKind.once.rawValue else { return nil }
    write = command.rest(Self.headerBytes)
    guard let first = OperationView(first: write) else { return nil }
    firstRow = first.stateKey
    var reader = ByteReader(command, offset: 2)
    do throws(DecodeError) {
      name = try reader.readBytes(IdempotencyKey.nameBytes)
      sequence = try reader.read()
      keepMilliseconds = try reader.read()
      bytesMax = try reader.read()
    } catch { return nil }
    guard firstRow.count <= StateKey.bytesMax else { return nil }
  }

  var recordKey: [UInt8] {
    var key = [sequence == 0 ? IdempotencyRecord.ofRowKind : IdempotencyRecord.ofSlotKind]
    if sequence == 0 { key.append(contentsOf: firstRow.rest(1)) }
    key.append(contentsOf: name)
    return key
  }
}
