import FSEncoding
import FSPrimitives
import FSSchema

// The command format. Commands are stored in the log, and are the only input to `apply` besides the shard's state.
//
//     format     1        1
//     kind       1        1 operation, 2 batch, 3 create table, 4 drop table, 5 remove table, 6 revoke, 7 advance,
//                         8 set node, 9 pin, 10 release, 11 close, 12 hold, 13 idempotent, 14 expire, 15 job,
//                         16 split or merge, 17 join, 18 stage part, 19 check part, 20 conclude batch,
//                         21 write part, 22 renew, 23 transaction, 24 expire records, 25 shared table, 26 capture,
//                         27 subscription, 28 mark time, 29 link, 73 upgrade, 92 lane lease,
//                         94 setting
//
//     operation:          one operation
//     batch:     2, …     count, operations
//     create:    …        initial voters (count 1, then node 4 and incarnation 8 each), table description with id 0
//     drop:      4        table id
//     remove:    4        table id
//     advance:   4, 4, 8  elapsed milliseconds, history retention in milliseconds (0: none), oldest timestamp
//                         pinned in the system shard (0: none); from cluster version 4 on, an optional byte 1,
//                         after which writes cut long version chains
//     revoke:    1, 8, …  kind, expiry in microseconds since 1970 (minimum int64: never), sized serial
//     set node:  4, 8, 1, …  node, incarnation, state (1 member, 2 removed), sized address
//     pin:       4, …     lifetime of the pin in milliseconds, sized owner
//     release:   8        the pinned snapshot
//     renew:     8, 4     the pinned snapshot, milliseconds from now until it expires
//     close:              nothing
//     hold:      4        milliseconds from now during which all versions are retained
//     idempotent: 16, 8, 4, 8, …  name, sequence, lifetime of the record in milliseconds, byte limit for all
//                         records; a complete operation, batch or conclude batch command
//     expire:    4        elapsed milliseconds
//     job:       8, …     job id (0 starts a new job), sized row of `fs_jobs`
//     split or merge: …   a `SplitMergeCommand`
//     join:      …        as for set node, then the token's serial and the public key, both sized
//     stage:     1, 4, 8, 2, …  part, lifetime in milliseconds, batch fingerprint, count; per operation, its
//                         position (2) and the operation
//     check:     1, 1, 2, 8  part, part count, operation count, batch fingerprint
//     conclude:  2, …, 8  operation count, a check of the first row, batch fingerprint
//     write:     1, 1     part, part count
//     transaction: …      a `ShardRequest` that is a write
//     expire records: 4, 8, 2  retention in milliseconds, begin of the oldest active transaction, most records to remove
//     shared table: …     a `SharedTableCommand`
//     capture:   25       a `CaptureCommand`
//     subscription: …     a `SubscriptionCommand`
//     mark time: 8        microseconds since 1970
//     link:      …        a `LinkCommand`
//     upgrade:   …        an `UpgradeCommand`
//     lane lease: 29      a `LaneLeaseCommand`
//     setting:   …        a `SettingCommand`
//
// An operation:
//
//     op         1        1 put, 2 patch, 3 delete, 4 check
//     condition  1        0 none, 1 if-match, 2 if-none-match, 3 if-inline
//     schema     4        the schema version that it was encoded for
//     version    8        only with if-match
//     key        2, n     length, state key (kind 20, table id, key)
//     body       4, n     length, row (put) or patch (patch); empty otherwise

package enum CommandFormat {
  static let version: UInt8 = 1
}

enum CommandKind: UInt8 {
  case operation = 1
  case batch = 2
  case createTable = 3
  case dropTable = 4
  case removeTable = 5
  case revoke = 6
  case advance = 7
  case setNode = 8
  case pin = 9
  case release = 10
  case close = 11
  case hold = 12
  case idempotent = 13
  case expire = 14
  case job = 15
  case splitOrMerge = 16
  case join = 17
  case stagePart = 18
  case checkPart = 19
  case concludeBatch = 20
  case writePart = 21
  case renew = 22
  case transaction = 23
  case expireRecords = 24
  case sharedTable = 25
  case capture = 26
  case subscription = 27
  case markTime = 28
  case link = 29
  case upgrade = 73
  case replicaRule = 90
  case laneLease = 92
  case setting = 94
}

package enum OperationKind: UInt8, Sendable, CaseIterable {
  case put = 1
  case patch = 2
  case delete = 3
  case check = 4
}

/// A precondition on the row that an operation affects. It is evaluated when the command is applied.
package enum Condition: Hashable, Sendable {
  case none
  /// The row exists with this version.
  case ifMatch(Timestamp)
  /// The row does not exist.
  case ifNoneMatch
  /// The row does not exist, or is a row of SQL without values outside of it, which would have to be deleted with it.
  case ifInline

  /// Parses an etag, which is a decimal version with or without quotes. Returns nil for any other input.
  package static func version(etag: UnsafeRawBufferPointer) -> Timestamp? {
    var text = etag
    if text.count >= 2, text[0] == UInt8(ascii: "\""), text[text.count - 1] == UInt8(ascii: "\"") {
      text = text.part(1, text.count - 2)
    }
    guard text.count >= 1, text.count <= 20, text[0] != UInt8(ascii: "0") || text.count == 1 else { return nil }
    var value: UInt64 = 0
    for byte in text {
      guard byte &- 0x30 < 10 else { return nil }
      let (product, overflow1) = value.multipliedReportingOverflow(by: 10)
      let (sum, overflow2) = product.addingReportingOverflow(UInt64(byte - 0x30))
      if overflow1 || overflow2 { return nil }
      value = sum
    }
    return Timestamp(value)
  }
}

/// A view of one operation in a command. It borrows the command's bytes.
struct OperationView {
  var kind: OperationKind
  var condition: Condition
  var schema: UInt32
  var stateKey: UnsafeRawBufferPointer
  var body: UnsafeRawBufferPointer

  var table: TableID { TableID(stateKey.bigEndian(1)) }
  var key: UnsafeRawBufferPointer { stateKey.rest(StateKey.rowPrefixBytes) }

  init(from reader: inout ByteReader) throws(DecodeError) {
    guard let kind = OperationKind(rawValue: try reader.read()) else { throw .invalid("an unknown operation") }
    self.kind = kind
    let tag: UInt8 = try reader.read()
    schema = try reader.read()
    switch tag {
    case 0: condition = .none
    case 1: condition = .ifMatch(Timestamp(try reader.read()))
    case 2: condition = .ifNoneMatch
    case 3: condition = .ifInline
    default: throw .invalid("an unknown condition")
    }
    let keyCount: UInt16 = try reader.read()
    stateKey = try reader.readBytes(Int(keyCount))
    guard keyCount >= StateKey.rowPrefixBytes, stateKey[0] == StateKey.rowKind else {
      throw .invalid("an invalid row key")
    }
    let bodyCount: UInt32 = try reader.read()
    body = try reader.readBytes(Int(bodyCount))
  }
}

extension OperationView {
  /// Reads the first operation of a single-row or batch command. Returns nil for other commands.
  init?(first command: UnsafeRawBufferPointer) {
    guard command.count > 4, let kind = CommandKind(rawValue: command[1]),
      kind == .operation || kind == .batch || kind == .concludeBatch
    else { return nil }
    var reader = ByteReader(command, offset: kind == .operation ? 2 : 4)
    do throws(DecodeError) { try self.init(from: &reader) } catch { return nil }
  }

  /// Reads the operation of a single-row command. Returns nil for other commands and for malformed ones.
  init?(single command: UnsafeRawBufferPointer) {
    guard command.count > 2, command[0] == CommandFormat.version, command[1] == CommandKind.operation.rawValue else {
      return nil
    }
    var reader = ByteReader(command, offset: 2)
    do throws(DecodeError) { try self.init(from: &reader) } catch { return nil }
    guard reader.isAtEnd else { return nil }
  }
}

/// Appends the header of an operation. The caller appends the key and the body.
func appendOperation(
  _ kind: OperationKind, _ condition: Condition, schema: UInt32, to out: inout [UInt8]
) {
  out.append(kind.rawValue)
  switch condition {
  case .none: out.append(0)
  case .ifMatch: out.append(1)
  case .ifNoneMatch: out.append(2)
  case .ifInline: out.append(3)
  }
  out.appendLittleEndian(schema)
  if case .ifMatch(let version) = condition { out.appendLittleEndian(version.rawValue) }
}
