import FSEncoding
import FSPrimitives
import FSSchema

extension RowOutcome {
  func encode(into writer: inout ByteWriter) {
    switch self {
    case .created(let version): writer.write(1 as UInt8, version.rawValue)
    case .replaced(let version): writer.write(2 as UInt8, version.rawValue)
    case .patched(let version): writer.write(3 as UInt8, version.rawValue)
    case .deleted(let version): writer.write(4 as UInt8, version.rawValue)
    case .checked(let version): writer.write(5 as UInt8, version?.rawValue ?? 0)
    case .rowNotFound: writer.write(6 as UInt8)
    case .conditionFailed(let current): writer.write(7 as UInt8, current?.rawValue ?? 0)
    case .tableNotFound: writer.write(8 as UInt8)
    case .schemaChanged: writer.write(9 as UInt8)
    case .reserved: writer.write(10 as UInt8)
    case .rowTooLarge(let count): writer.write(11 as UInt8, count)
    case .malformed: writer.write(12 as UInt8)
    case .batchTooLarge: writer.write(13 as UInt8)
    case .otherShard: writer.write(14 as UInt8)
    case .locked(let begin): writer.write(15 as UInt8, begin.rawValue)
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    let tag: UInt8 = try reader.read()
    switch tag {
    case 1: self = .created(Timestamp(try reader.read()))
    case 2: self = .replaced(Timestamp(try reader.read()))
    case 3: self = .patched(Timestamp(try reader.read()))
    case 4: self = .deleted(Timestamp(try reader.read()))
    case 5: self = .checked(RowOutcome.optional(try reader.read()))
    case 6: self = .rowNotFound
    case 7: self = .conditionFailed(current: RowOutcome.optional(try reader.read()))
    case 8: self = .tableNotFound
    case 9: self = .schemaChanged
    case 10: self = .reserved
    case 11: self = .rowTooLarge(try reader.read())
    case 12: self = .malformed
    case 13: self = .batchTooLarge
    case 14: self = .otherShard
    case 15: self = .locked(by: Timestamp(try reader.read()))
    default: throw .invalid("an unknown outcome")
    }
  }

  /// Maps version 0, which no command has, to nil.
  private static func optional(_ version: UInt64) -> Timestamp? { version == 0 ? nil : Timestamp(version) }
}

extension ByteWriter {
  fileprivate mutating func write(_ tag: UInt8, _ number: UInt64) {
    write(tag)
    write(number)
  }
}

extension CommandResult {
  private static let formatVersion: UInt8 = 1

  package func encode(into writer: inout ByteWriter) {
    writer.write(CommandResult.formatVersion)
    switch self {
    case .row(let outcome):
      writer.write(1 as UInt8)
      outcome.encode(into: &writer)
    case .batch(let outcomes):
      writer.write(2 as UInt8)
      writer.writeVarint(UInt64(outcomes.count))
      for outcome in outcomes { outcome.encode(into: &writer) }
    case .batchFailed(let operation, let outcome):
      writer.write(3 as UInt8)
      writer.writeVarint(UInt64(operation))
      outcome.encode(into: &writer)
    case .returned(let outcomes, let values):
      writer.write(124 as UInt8)
      writer.writeVarint(UInt64(outcomes.count))
      for outcome in outcomes { outcome.encode(into: &writer) }
      values.encode(into: &writer)
    case .tableCreated(let description):
      writer.write(4 as UInt8)
      description.encode(into: &writer)
    case .tableExists: writer.write(5 as UInt8)
    case .tableDropped(let id):
      writer.write(6 as UInt8)
      writer.write(id.rawValue)
    case .tableNotFound: writer.write(7 as UInt8)
    case .tooManyTables: writer.write(8 as UInt8)
    case .tableRemoved(let id):
      writer.write(9 as UInt8)
      writer.write(id.rawValue)
    case .revoked: writer.write(10 as UInt8)
    case .malformed: writer.write(11 as UInt8)
    case .advanced(let isFinished):
      writer.write(12 as UInt8)
      writer.write(UInt8(isFinished ? 1 : 0))
    case .nodeSet: writer.write(13 as UInt8)
    case .tooManyNodes: writer.write(14 as UInt8)
    case .pinned(let pin):
      writer.write(15 as UInt8)
      for number in [pin.version.rawValue, pin.since, pin.until] { writer.write(number) }
      writer.writeSized(pin.owner)
    case .renewed: writer.write(37 as UInt8)
    case .released: writer.write(16 as UInt8)
    case .pinNotFound: writer.write(17 as UInt8)
    case .tooManyPins: writer.write(18 as UInt8)
    case .tableDropping: writer.write(19 as UInt8)
    case .closed: writer.write(20 as UInt8)
    case .held: writer.write(21 as UInt8)
    case .replayed(let first):
      writer.write(22 as UInt8)
      first.encode(into: &writer)
    case .keyMismatch: writer.write(23 as UInt8)
    case .superseded: writer.write(24 as UInt8)
    case .tooManyKeys: writer.write(25 as UInt8)
    case .expired(let isFinished): writer.write(UInt8(isFinished ? 26 : 27))
    case .wrongShard: writer.write(28 as UInt8)
    case .splitMergeApplied: writer.write(29 as UInt8)
    case .splitPending: writer.write(30 as UInt8)
    case .jobSet(let id): writer.write(31 as UInt8, id)
    case .jobRejected: writer.write(32 as UInt8)
    case .joinRejected: writer.write(33 as UInt8)
    case .partStaged: writer.write(34 as UInt8)
    case .partApplied: writer.write(35 as UInt8)
    case .notStaged: writer.write(36 as UInt8)
    case .transaction(let id, let response):
      writer.write(38 as UInt8)
      id.encode(into: &writer)
      response.encode(into: &writer)
    case .transactionsPending: writer.write(39 as UInt8)
    case .recordsExpired(let isFinished): writer.write(UInt8(isFinished ? 40 : 41))
    case .unknownCommand: writer.write(42 as UInt8)
    case .definitionPending(let id):
      writer.write(43 as UInt8)
      writer.write(id.rawValue)
    case .tableNotDefined: writer.write(44 as UInt8)
    case .purged: writer.write(45 as UInt8)
    case .captured: writer.write(46 as UInt8)
    case .laneLeaseApplied: writer.write(92 as UInt8)
    case .settingApplied: writer.write(94 as UInt8)
    case .replicaRuleApplied: writer.write(90 as UInt8)
    case .upgradeApplied: writer.write(73 as UInt8)
    case .upgradeOutdated: writer.write(74 as UInt8)
    case .fenced: writer.write(49 as UInt8)
    case .linkSet: writer.write(50 as UInt8)
    case .linkChanged: writer.write(51 as UInt8)
    case .subscription(let result): writer.writeBytes([47, result.rawValue])
    case .tableRetained(let id):
      writer.write(48 as UInt8)
      writer.write(id.rawValue)
    }
  }

  package func encoded() -> [UInt8] {
    var writer = ByteWriter()
    encode(into: &writer)
    return writer.bytes
  }

  /// `isReplayed` and `isNested` say what contains the result, which bounds the recursion.
  package init(from reader: inout ByteReader, isReplayed: Bool = false, isNested: Bool = false) throws(DecodeError) {
    let version: UInt8 = try reader.read()
    guard version == CommandResult.formatVersion else { throw .invalid("an unsupported reply format") }
    let tag: UInt8 = try reader.read()
    switch tag {
    case 1: self = .row(try RowOutcome(from: &reader))
    case 2: self = .batch(try CommandResult.outcomes(&reader))
    case 3:
      let operation = try CommandResult.count(&reader)
      self = .batchFailed(operation: operation, try RowOutcome(from: &reader))
    case 124: self = .returned(try CommandResult.outcomes(&reader), try ReturnedValues(from: &reader))
    case 4: self = .tableCreated(try TableDescription(from: &reader))
    case 5: self = .tableExists
    case 6: self = .tableDropped(TableID(try reader.read()))
    case 7: self = .tableNotFound
    case 8: self = .tooManyTables
    case 9: self = .tableRemoved(TableID(try reader.read()))
    case 10: self = .revoked
    case 11: self = .malformed
    case 12:
      let flag: UInt8 = try reader.read()
      self = .advanced(isFinished: flag != 0)
    case 13: self = .nodeSet
    case 14: self = .tooManyNodes
    case 15:
      let version = Timestamp(try reader.read())
      let (since, until) = (try reader.read(UInt64.self), try reader.read(UInt64.self))
      let owner = try reader.readText(limit: TableLimits.pinOwnerBytesMax)
      self = .pinned(SnapshotPin(version: version, owner: owner, since: since, until: until))
    case 16: self = .released
    case 17: self = .pinNotFound
    case 18: self = .tooManyPins
    case 19: self = .tableDropping
    case 20: self = .closed
    case 21: self = .held
    case 22 where !isReplayed: self = .replayed(try CommandResult(from: &reader, isReplayed: true))
    case 23: self = .keyMismatch
    case 24: self = .superseded
    case 25: self = .tooManyKeys
    case 26, 27: self = .expired(isFinished: tag == 26)
    case 28: self = .wrongShard
    case 29: self = .splitMergeApplied
    case 30: self = .splitPending
    case 31: self = .jobSet(try reader.read())
    case 32: self = .jobRejected
    case 33: self = .joinRejected
    case 34: self = .partStaged
    case 35: self = .partApplied
    case 36: self = .notStaged
    case 37: self = .renewed
    case 38 where !isReplayed && !isNested:
      self = .transaction(try TransactionID(from: &reader), try ShardResponse(from: &reader))
    case 39: self = .transactionsPending
    case 40, 41: self = .recordsExpired(isFinished: tag == 40)
    case 42: self = .unknownCommand
    case 43: self = .definitionPending(TableID(try reader.read()))
    case 44: self = .tableNotDefined
    case 45: self = .purged
    case 46: self = .captured
    case 92: self = .laneLeaseApplied
    case 94: self = .settingApplied
    case 73: self = .upgradeApplied
    case 90: self = .replicaRuleApplied
    case 74: self = .upgradeOutdated
    case 49: self = .fenced
    case 50: self = .linkSet
    case 51: self = .linkChanged
    case 47:
      guard let result = SubscriptionResult(rawValue: try reader.read()) else { throw .invalid("an unknown reply") }
      self = .subscription(result)
    case 48: self = .tableRetained(TableID(try reader.read()))
    default: throw .invalid("an unknown reply")
    }
  }

  private static func outcomes(_ reader: inout ByteReader) throws(DecodeError) -> [RowOutcome] {
    var outcomes: [RowOutcome] = []
    for _ in 0..<(try count(&reader)) { outcomes.append(try RowOutcome(from: &reader)) }
    return outcomes
  }

  private static func count(_ reader: inout ByteReader) throws(DecodeError) -> Int {
    let count = try reader.readVarint()
    guard count <= UInt64(UInt16.max) else { throw .invalid("a count that exceeds its limit") }
    return Int(count)
  }
}
