import FSEncoding
import FSPrimitives
import FSRaft
import FSTables

// The wire format of forwarded requests and their replies (Docs/Internals/Formats.md, "Operation" and "Reply").

extension Operation {
  package func encode(into writer: inout ByteWriter) {
    switch self {
    case .get(let path, let columns):
      writer.write(UInt8(1))
      path.encode(into: &writer)
      writer.writeOptional(columns)
    case .put(let path, let body, let condition):
      writer.write(UInt8(2))
      path.encode(into: &writer)
      writer.writeSized(body)
      condition.encode(into: &writer)
    case .patch(let path, let body, let condition):
      writer.write(UInt8(3))
      path.encode(into: &writer)
      writer.writeSized(body)
      condition.encode(into: &writer)
    case .delete(let path, let condition):
      writer.write(UInt8(4))
      path.encode(into: &writer)
      condition.encode(into: &writer)
    case .scan(let query):
      writer.write(UInt8(5))
      query.encode(into: &writer)
    case .lookup(let body):
      writer.write(UInt8(6))
      writer.writeSized(body)
    case .batch(let body):
      writer.write(UInt8(7))
      writer.writeSized(body)
    case .createTable(let body):
      writer.write(UInt8(8))
      writer.writeSized(body)
    case .listTables: writer.write(UInt8(9))
    case .describeTable(let name):
      writer.write(UInt8(10))
      writer.writeSized(name)
    case .dropTable(let name):
      writer.write(UInt8(11))
      writer.writeSized(name)
    case .revoke(let kind, let serial):
      writer.write(UInt8(12))
      writer.write(kind.rawValue)
      writer.writeSized(serial)
    case .transferLeadership(let shard, let node):
      writer.write(UInt8(13))
      writer.writeVarint(shard.rawValue)
      writer.writeVarint(UInt64(node.rawValue))
    case .snapshot(let version, let read):
      writer.write(UInt8(14))
      writer.write(version.rawValue)
      read.encode(into: &writer)
    case .setNode(let record):
      writer.write(UInt8(15))
      record.encode(into: &writer)
    case .removeNode(let node):
      writer.write(UInt8(16))
      writer.writeVarint(UInt64(node.rawValue))
    case .changeMembers(let change):
      writer.write(UInt8(17))
      change.encode(into: &writer)
    case .pinSnapshot(let owner, let milliseconds, let past):
      writer.write(UInt8(past == nil ? 18 : 118))
      writer.writeSized(owner)
      writer.writeVarint(UInt64(milliseconds))
      if let past { writer.write(past.rawValue) }
    case .releaseSnapshot(let snapshot):
      writer.write(UInt8(19))
      writer.write(snapshot.rawValue)
    case .renewSnapshot(let snapshot, let milliseconds):
      writer.write(UInt8(29))
      writer.write(snapshot.rawValue)
      writer.write(milliseconds)
    case .listSnapshots: writer.write(UInt8(20))
    case .linkActivity: writer.write(UInt8(39))
    case .lease(let call):
      writer.write(UInt8(50))
      call.encode(into: &writer)
    case .clientLease(let call):
      writer.write(UInt8(140))
      call.encode(into: &writer)
    case .latestVersion: writer.write(UInt8(21))
    case .readIndex(let request):
      writer.write(UInt8(96))
      request.encode(into: &writer)
    case .takeTimestamps(let count):
      writer.write(UInt8(22))
      writer.writeVarint(UInt64(count))
    case .shardAdmin(let shard, let command):
      writer.write(UInt8(23))
      writer.writeVarint(shard.rawValue)
      command.encode(into: &writer)
    case .job(let request):
      writer.write(UInt8(24))
      request.encode(into: &writer)
    case .listJobs(let query):
      writer.write(UInt8(27))
      query.encode(into: &writer)
    case .listShards(let table):
      writer.write(UInt8(25))
      writer.writeOptional(table)
    case .idempotent(let key, let write):
      writer.write(UInt8(26))
      writer.writeSized(key.user)
      writer.writeSized(key.key)
      writer.writeVarint(key.sequence)
      write.encode(into: &writer)
    case .join(let token, let step):
      writer.write(UInt8(28))
      writer.writeSized(token)
      step.encode(into: &writer)
    case .transaction(let call):
      writer.write(UInt8(30))
      call.encode(into: &writer)
    case .shard(let request):
      writer.write(UInt8(request.obeysFences ? 110 : request.freesSpace ? 41 : 31))
      request.encode(into: &writer)
    case .read(let read):
      writer.write(UInt8(32))
      read.encode(into: &writer)
    case .write(let write):
      writer.write(UInt8(33))
      write.encode(into: &writer)
    case .compute(let write):
      writer.write(UInt8(124))
      write.encode(into: &writer)
    case .lookups(let lookups):
      writer.write(UInt8(34))
      writer.writeVarint(UInt64(lookups.count))
      for lookup in lookups { lookup.encode(into: &writer) }
    case .changes(let request):
      writer.write(UInt8(35))
      request.encode(into: &writer)
    case .subscription(let command):
      writer.write(UInt8(36))
      command.encode(into: &writer)
    case .listSubscriptions(let name):
      writer.write(UInt8(37))
      writer.writeOptional(name)
    case .replicaRule(let command):
      writer.write(UInt8(90))
      command.encode(into: &writer)
    case .settingCommand(let command):
      writer.write(UInt8(94))
      command.encode(into: &writer)
    case .upgradeCommand(let command):
      writer.write(UInt8(73))
      command.encode(into: &writer)
    case .linkCommand(let command, let term):
      writer.write(UInt8(38))
      writer.writeVarint(term?.rawValue ?? 0)
      command.encode(into: &writer)
    case .scoped(.storage, let read) where read.isTableRead:
      writer.write(UInt8(111))
      read.encode(into: &writer)
    case .scoped(let scope, let operation):
      writer.write(UInt8(scope.lease == nil ? 40 : 141))
      if let lease = scope.lease { writer.write(lease.rawValue) }
      writer.writeOptional(scope.database)
      writer.writeOptional(scope.schema)
      writer.writeOptional(scope.user)
      operation.encode(into: &writer)
    case .follower, .feed, .link, .upgrade, .settings, .alterTable, .clusterStatus, .nodesStatus, .recover,
      .diagnostics:
      preconditionFailure("local operations are never forwarded")
    }
  }

  package init(from reader: inout ByteReader, isInner: Bool = false) throws(DecodeError) {
    let kind: UInt8 = try reader.read()
    switch kind {
    case 1: self = .get(try RowPath(from: &reader), columns: try reader.readOptionalBytes())
    case 2:
      let path = try RowPath(from: &reader)
      let body = try reader.readOwned(limit: PeerLimits.bodyBytesMax)
      self = .put(path, body: body, try Condition(from: &reader))
    case 3:
      let path = try RowPath(from: &reader)
      let body = try reader.readOwned(limit: PeerLimits.bodyBytesMax)
      self = .patch(path, body: body, try Condition(from: &reader))
    case 4: self = .delete(try RowPath(from: &reader), try Condition(from: &reader))
    case 5: self = .scan(try ScanQuery(from: &reader))
    case 6: self = .lookup(body: try reader.readOwned(limit: PeerLimits.bodyBytesMax))
    case 7: self = .batch(body: try reader.readOwned(limit: PeerLimits.bodyBytesMax))
    case 8: self = .createTable(body: try reader.readOwned(limit: PeerLimits.bodyBytesMax))
    case 9: self = .listTables
    case 10: self = .describeTable(try reader.readText(limit: PeerLimits.textBytesMax))
    case 11: self = .dropTable(try reader.readText(limit: PeerLimits.textBytesMax))
    case 12:
      guard let kind = Revocation.Kind(rawValue: try reader.read()) else { throw .invalid("unknown revocation kind") }
      self = .revoke(kind: kind, serial: try reader.readText(limit: PeerLimits.textBytesMax))
    case 13:
      let shard = ShardID(try reader.readVarint())
      let node = try reader.readVarint()
      guard node <= UInt64(UInt32.max) else { throw .invalid("node ID exceeds 32 bits") }
      self = .transferLeadership(shard, to: NodeID(UInt32(node)))
    case 14:
      // Without this check, the recursion depth would be limited only by the length of the message.
      guard !isInner else { throw .invalid("nested snapshot read") }
      let version = Timestamp(try reader.read())
      let read = try Operation(from: &reader, isInner: true)
      guard read.supportsSnapshots else { throw .invalid("operation does not support snapshot reads") }
      self = .snapshot(version, read)
    case 15: self = .setNode(try NodeRecord(from: &reader))
    case 16: self = .removeNode(try reader.readNode())
    case 17: self = .changeMembers(try NodesChange(from: &reader))
    case let tag where tag == 18 || tag == 118:
      let owner = try reader.readText(limit: PeerLimits.textBytesMax)
      let milliseconds = try reader.readVarint()
      guard let time = UInt32(exactly: milliseconds) else { throw .invalid("duration exceeds the limit") }
      self = .pinSnapshot(owner: owner, milliseconds: time, past: tag == 18 ? nil : Timestamp(try reader.read()))
    case 19: self = .releaseSnapshot(Timestamp(try reader.read()))
    case 29: self = .renewSnapshot(Timestamp(try reader.read()), milliseconds: try reader.read())
    case 20: self = .listSnapshots
    case 21: self = .latestVersion
    case 96: self = .readIndex(try ReadIndexRequest(from: &reader))
    case 39: self = .linkActivity
    case 140 where !isInner: self = .clientLease(try ClientLeaseCall(from: &reader))
    case 50: self = .lease(try LeaseCall(from: &reader))
    case 22:
      let count = try reader.readNumber()
      guard count > 0, count <= UInt32(Operation.timestampsMax) else { throw .invalid("timestamp count out of range") }
      self = .takeTimestamps(count)
    case 23: self = .shardAdmin(ShardID(try reader.readVarint()), try ShardAdminCommand(from: &reader))
    case 24: self = .job(try JobRequest(from: &reader))
    case 27: self = .listJobs(try JobQuery(from: &reader))
    case 28: self = .join(token: try reader.readText(limit: PeerLimits.textBytesMax), try JoinStep(from: &reader))
    case 25: self = .listShards(table: try reader.readOptionalText())
    case 26 where !isInner:
      let key = IdempotencyKey(
        user: try reader.readText(limit: PeerLimits.textBytesMax),
        key: try reader.readOwned(limit: IdempotencyKey.bytesMax),
        sequence: try reader.readVarint())
      let write = try Operation(from: &reader, isInner: true)
      guard write.isRowWrite else { throw .invalid("operation does not support an idempotency key") }
      self = .idempotent(key, write)
    case 30 where !isInner: self = .transaction(try TransactionCall(from: &reader))
    case 31: self = .shard(try ShardRequest(from: &reader))
    case 41:
      var request = try ShardRequest(from: &reader)
      request.freesSpace = true
      self = .shard(request)
    case 110:
      var request = try ShardRequest(from: &reader)
      request.obeysFences = true
      self = .shard(request)
    case 111 where !isInner: self = .scoped(.storage, try Self.readTableRead(&reader))
    case 32: self = .read(try TypedRead(from: &reader))
    case 33: self = .write(try TypedWrite(from: &reader))
    case 124: self = .compute(try ComputedWrite(from: &reader))
    case 34: self = .lookups(try reader.readList(1...Operation.lookupsMax, Self.readLookup))
    case 35: self = .changes(try ChangeRequest(from: &reader))
    case 36: self = .subscription(try SubscriptionCommand(from: &reader))
    case 37: self = .listSubscriptions(name: try reader.readOptionalText())
    case 90: self = .replicaRule(try ReplicaRuleCommand(from: &reader))
    case 94: self = .settingCommand(try SettingCommand(from: &reader))
    case 73: self = .upgradeCommand(try UpgradeCommand(from: &reader))
    case 38:
      let term = try reader.readTerm()
      self = .linkCommand(try LinkCommand(from: &reader), term == .zero ? nil : term)
    case 40 where !isInner, 141 where !isInner:
      let lease = kind == 141 ? ClientLeaseID(try reader.read()) : nil
      var scope = TableScope(database: try reader.readOptionalText(), schema: try reader.readOptionalText())
      scope.user = try reader.readOptionalText()
      scope.lease = lease
      guard try reader.read(UInt8.self) == 30 else { throw .invalid("a scope is forwarded only with a transaction") }
      self = .scoped(scope, .transaction(try TransactionCall(from: &reader)))
    default: throw .invalid("unknown operation")
    }
  }

  private static func readTableRead(_ reader: inout ByteReader) throws(DecodeError) -> Operation {
    var ahead = reader
    let isSnapshotRead = try ahead.read(UInt8.self) == 14
    let read = try Operation(from: &reader, isInner: !isSnapshotRead)
    guard read.isTableRead else { throw .invalid("operation does not read a table") }
    return read
  }

  private static func readLookup(_ reader: inout ByteReader) throws(DecodeError) -> Operation {
    var ahead = reader
    guard [6, 32].contains(try ahead.read(UInt8.self)), case let lookup = try Operation(from: &reader), lookup.isLookup
    else { throw .invalid("operation is not a lookup") }
    return lookup
  }
}

extension NodesChange {
  package func encode(into writer: inout ByteWriter) {
    switch self {
    case .cancel: writer.write(UInt8(1))
    case .nodes(let add, let remove):
      writer.write(UInt8(2))
      for list in [add, remove] {
        writer.writeVarint(UInt64(list.count))
        for node in list { writer.writeVarint(UInt64(node.rawValue)) }
      }
    case .lanes(let host, let lanes):
      writer.write(UInt8(3))
      writer.write(host)
      writer.writeVarint(UInt64(lanes.count))
      for lane in lanes { writer.write(lane) }
    }
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    switch try reader.read(UInt8.self) {
    case 1: self = .cancel
    case 2:
      let add = try NodesChange.readNodes(&reader)
      self = .nodes(add: add, remove: try NodesChange.readNodes(&reader))
    case 3:
      let (host, count) = (try reader.readMember(), try reader.readVarint())
      guard count < LaneID.countMax else { throw .invalid("too many lanes in membership change") }
      self = .lanes(of: host, try (0..<count).map { (_) throws(DecodeError) in try reader.readMember() })
    default: throw .invalid("unknown membership change")
    }
  }

  private static func readNodes(_ reader: inout ByteReader) throws(DecodeError) -> [NodeID] {
    let count = try reader.readVarint()
    guard count <= UInt64(Configuration.membersMax) else { throw .invalid("too many nodes in membership change") }
    var nodes: [NodeID] = []
    for _ in 0..<count { nodes.append(try reader.readNode()) }
    return nodes
  }
}

extension ByteReader {
  mutating func readNode() throws(DecodeError) -> NodeID { NodeID(try readNumber()) }

  package mutating func readNumber() throws(DecodeError) -> UInt32 {
    guard let number = UInt32(exactly: try readVarint()) else { throw .invalid("number exceeds 32 bits") }
    return number
  }
}

extension NodeRecord {
  package func encode(into writer: inout ByteWriter) {
    writer.write(Member(node: node, incarnation: incarnation))
    writer.write(isRemoved)
    writer.writeSized(address)
  }
  /// Decodes the record without validating it. The leader rejects a record that cannot be stored.
  package init(from reader: inout ByteReader) throws(DecodeError) {
    let member = try reader.readMember()
    let isRemoved = try reader.readFlag()
    self.init(
      node: member.node, incarnation: member.incarnation,
      address: try reader.readText(limit: PeerLimits.textBytesMax), isRemoved: isRemoved)
  }
}

extension RowPath {
  package func encode(into writer: inout ByteWriter) {
    writer.writeSized(table)
    writer.writeSized(key)
  }
  package init(from reader: inout ByteReader) throws(DecodeError) {
    table = try reader.readText(limit: PeerLimits.textBytesMax)
    key = try reader.readOwned(limit: PeerLimits.textBytesMax)
  }
}

extension Condition {
  package func encode(into writer: inout ByteWriter) {
    switch self {
    case .none: writer.write(UInt8(0))
    case .ifMatch(let version):
      writer.write(UInt8(1))
      writer.write(version.rawValue)
    case .ifNoneMatch: writer.write(UInt8(2))
    case .ifInline: writer.write(UInt8(3))
    }
  }
  package init(from reader: inout ByteReader) throws(DecodeError) {
    let kind: UInt8 = try reader.read()
    switch kind {
    case 0: self = .none
    case 1: self = .ifMatch(Timestamp(try reader.read()))
    case 2: self = .ifNoneMatch
    case 3: self = .ifInline
    default: throw .invalid("unknown condition")
    }
  }
}

extension ScanQuery {
  package func encode(into writer: inout ByteWriter) {
    writer.writeSized(table)
    for part in [start, end, prefix, limit, order, columns, cursor] { writer.writeOptional(part) }
    writer.write(lines)
    writer.write(UInt8((hasTextBounds ? 1 : 0) | (index == nil ? 0 : 2)))
    if let index { writer.writeSized(index) }
  }
  package init(from reader: inout ByteReader) throws(DecodeError) {
    self.init(table: try reader.readText(limit: PeerLimits.textBytesMax))
    start = try reader.readOptionalBytes()
    end = try reader.readOptionalBytes()
    prefix = try reader.readOptionalBytes()
    limit = try reader.readOptionalBytes()
    order = try reader.readOptionalBytes()
    columns = try reader.readOptionalBytes()
    cursor = try reader.readOptionalBytes()
    lines = try reader.readFlag()
    let flags: UInt8 = try reader.read()
    guard flags < 4 else { throw .invalid("unknown flags of a scan") }
    hasTextBounds = flags & 1 != 0
    if flags & 2 != 0 { index = try reader.readText(limit: PeerLimits.textBytesMax) }
  }
}

extension Reply {
  package func encode(into writer: inout ByteWriter) {
    writer.write(outcome.rawValue)
    writer.write(etag?.rawValue ?? 0)
    if let resource { resource.encode(into: &writer) } else { writer.write(UInt8(0)) }
    writer.writeOptional(cursor)
    // Zero cannot stand for nil: it is the timestamp of a table that was never written.
    writer.write(snapshot?.rawValue ?? .max)
    writer.writeSized(body)
    var flags = UInt8((problem == nil ? 0 : 1) | (isReplayed ? 2 : 0) | (responseBytesNeeded == nil ? 0 : 4))
    if case .committed? = transactionChange { flags |= 8 }
    writer.write(flags)
    problem?.encode(into: &writer)
    if let responseBytesNeeded { writer.write(UInt32(clamping: responseBytesNeeded)) }
    if case .committed(let timestamp)? = transactionChange { writer.write(timestamp.rawValue) }
  }
  package init(from reader: inout ByteReader) throws(DecodeError) {
    guard let outcome = Outcome(rawValue: try reader.read()) else { throw .invalid("unknown outcome") }
    let etag: UInt64 = try reader.read()
    self.init(outcome: outcome, etag: etag == 0 ? nil : Timestamp(etag))
    resource = try Resource(from: &reader)
    cursor = try reader.readOptionalBytes()
    let timestamp: UInt64 = try reader.read()
    snapshot = timestamp == .max ? nil : Timestamp(timestamp)
    body = try reader.readOwned(limit: PeerLimits.bodyBytesMax)
    let flags: UInt8 = try reader.read()
    guard flags <= 15 else { throw .invalid("unknown flags in reply") }
    isReplayed = flags & 2 != 0
    problem = flags & 1 != 0 ? try Problem(from: &reader) : nil
    responseBytesNeeded = flags & 4 != 0 ? Int(try reader.read(UInt32.self)) : nil
    if flags & 8 != 0 { transactionChange = .committed(Timestamp(try reader.read())) }
  }
}

extension Reply.Resource {
  fileprivate func encode(into writer: inout ByteWriter) {
    switch self {
    case .row(let path):
      writer.write(UInt8(1))
      path.encode(into: &writer)
    case .table(let name):
      writer.write(UInt8(2))
      writer.writeSized(name)
    case .snapshot(let timestamp):
      writer.write(UInt8(3))
      writer.write(timestamp.rawValue)
    case .transaction(let id):
      writer.write(UInt8(4))
      id.encode(into: &writer)
    case .subscription(let name):
      writer.write(UInt8(5))
      writer.writeSized(name)
    }
  }

  /// Returns nil for the tag 0.
  fileprivate init?(from reader: inout ByteReader) throws(DecodeError) {
    switch try reader.read(UInt8.self) {
    case 0: return nil
    case 1: self = .row(try RowPath(from: &reader))
    case 2: self = .table(try reader.readText(limit: PeerLimits.textBytesMax))
    case 3: self = .snapshot(Timestamp(try reader.read()))
    case 4: self = .transaction(try TransactionID(from: &reader))
    case 5: self = .subscription(try reader.readText(limit: PeerLimits.textBytesMax))
    default: throw .invalid("unknown kind of resource")
    }
  }
}

extension Problem {
  package func encode(into writer: inout ByteWriter) {
    writer.write(code.rawValue)
    writer.write(retry.rawValue)
    writer.writeSized(detail)
    writer.writeOptional(leader)
    writer.writeOptional(table)
    writer.writeOptional(key)
    writer.writeVarint(operation.map { UInt64($0) + 1 } ?? 0)
    writer.write(currentETag?.rawValue ?? 0)
    writer.write(retryAfterSeconds ?? 0)
  }
  package init(from reader: inout ByteReader) throws(DecodeError) {
    guard let code = ErrorCode(rawValue: try reader.read()), let retry = Retry(rawValue: try reader.read()) else {
      throw .invalid("unknown error code")
    }
    self.init(code, try reader.readText(limit: PeerLimits.textBytesMax), retry: retry)
    leader = try reader.readOptionalText()
    table = try reader.readOptionalText()
    key = try reader.readOptionalText()
    let position = try reader.readVarint()
    guard position <= PeerLimits.operationsMax else { throw .invalid("batch position out of range") }
    operation = position == 0 ? nil : Int(position - 1)
    let version: UInt64 = try reader.read()
    currentETag = version == 0 ? nil : Timestamp(version)
    let seconds: UInt32 = try reader.read()
    retryAfterSeconds = seconds == 0 ? nil : seconds
  }
}
