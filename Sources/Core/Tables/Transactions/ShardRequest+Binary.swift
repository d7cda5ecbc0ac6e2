import FSEncoding
import FSPrimitives
import FSSchema

// The binary forms of `ShardRequest` and `ShardResponse` (Docs/Internals/Formats-tables.md, "Transactions"). A request has the
// same form between nodes and in the log.

extension ShardRequest {
  package func encode(into writer: inout ByteWriter) {
    transaction.encode(into: &writer)
    writer.writeGenerations(discarded)
    writer.writeVarint(UInt64(intentsMax))
    switch action {
    case .get(let keys, let timestamp):
      writer.write(1 as UInt8)
      writer.writeKeys(keys)
      writer.writeTimestamp(timestamp)
    case .scan(let range, let limit, let timestamp):
      writer.write(2 as UInt8)
      range.encode(into: &writer)
      writer.writeVarint(UInt64(limit))
      writer.writeTimestamp(timestamp)
    case .scanRanges(let ranges, let limit, let timestamp):
      writer.write(130 as UInt8)
      writer.writeList(ranges) { $1.encode(into: &$0) }
      writer.writeVarint(UInt64(limit))
      writer.writeTimestamp(timestamp)
    case .survey(let range, let rate, let timestamp):
      writer.write(RangeSurvey.tag)
      range.encode(into: &writer)
      writer.writeBool(rate != nil)
      rate?.encode(into: &writer)
      writer.writeTimestamp(timestamp)
    case .lock(let lock):
      writer.write(3 as UInt8)
      lock.encode(into: &writer)
    case .reclaim(let reclaim):
      writer.write(ReclaimRequest.tag)
      reclaim.encode(into: &writer)
    case .check(let checks, let since, let through):
      writer.write(4 as UInt8)
      writer.writeList(checks) { $1.encode(into: &$0) }
      writer.writeTimestamp(since)
      writer.writeTimestamp(through)
    case .checkRange(let range, let since, let through): writer.write(5, range, since: since, through: through)
    case .checkActive(let key): writer.write(6, key: key)
    case .write(let write):
      writer.write(Self.writeTag, key: write.key)
      writer.writeList(write.rows) { $1.encode(into: &$0) }
      writer.writeSized(write.anchor)
      let kind: UInt64 = write.part != nil ? 8 : write.storesLocks ? 4 : write.isReplicated ? 2 : 0
      writer.writeVarint(kind | (write.prepares ? 1 : 0))
      write.part?.encode(into: &writer)
    case .stage(let run):
      writer.write(run.isFill ? RunRequest.fillTag : RunRequest.tag)
      run.encode(into: &writer)
    case .commit(let writes, let checks):
      preparedParts?.encode(into: &writer)
      writer.write(CommitView.tag)
      writer.writeList(writes) { $1.encode(into: &$0) }
      writer.writeList(checks) { $1.encode(into: &$0) }
    case .decide(let decision):
      writer.write(9, key: decision.anchor)
      writer.writeTimestamp(decision.timestamp)
      writer.writeKeys(decision.participants)
      writer.writeBool(decision.result != nil)
      decision.result?.encode(into: &writer)
    case .abort(let key): writer.write(10, key: key)
    case .forceAbort(let key): writer.write(141, key: key)
    case .preventPrepare(let key, let part):
      writer.write(140, key: key)
      writer.writeVarint(UInt64(part))
    case .resolve(let key, let timestamp):
      writer.write(Self.resolveTag, key: key)
      writer.writeTimestamp(timestamp)
    case .forget(let key): writer.write(12, key: key)
    case .forgetAll(let key, let ids):
      writer.write(143, key: key)
      writer.writeList(ids) { $1.encode(into: &$0) }
    case .evaluate(let range, let program, let limit, let timestamp):
      writer.write(13 as UInt8)
      range.encode(into: &writer)
      program.encode(into: &writer)
      writer.writeVarint(UInt64(limit))
      writer.writeTimestamp(timestamp)
    case .checkTable(let range, let since, let through): writer.write(14, range, since: since, through: through)
    case .listChanges(let range, let since, let through): writer.write(176, range, since: since, through: through)
    case .lockTable(let key, let anchor, let generation):
      writer.write(77, key: key)
      writer.writeSized(anchor)
      writer.write(generation)
    case .releaseTable(let key): writer.write(78, key: key)
    case .raiseSchemaEpoch(let key, let epoch):
      writer.write(92, key: key)
      writer.writeTimestamp(epoch)
    case .changeFence(let key, let change):
      writer.write(110, key: key)
      change.encode(into: &writer)
    case .readRecords(let position):
      writer.write(79 as UInt8)
      position.encode(into: &writer)
    case .sequence(let key, let operation):
      writer.write(95, key: key)
      operation.encode(into: &writer)
    case .takeSnapshot(let read):
      writer.write(89 as UInt8)
      read.encode(into: &writer)
    case .leaseVersion(let key): writer.write(90, key: key)
    case .revokeLeases(let key): writer.write(91, key: key)
    case .leaseTable(let key): writer.write(150, key: key)
    }
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    transaction = try TransactionID(from: &reader)
    discarded = try reader.readGenerations()
    intentsMax = try reader.readCount(1...TransactionLimits.resolvedIntentsMax)
    var tag = try reader.read(UInt8.self)
    if tag == PreparedParts.tag {
      preparedParts = try PreparedParts(from: &reader)
      tag = CommitView.tag
    }
    action = try Action(tag: tag, from: &reader)
  }

  static var writeTag: UInt8 { 7 }
  static var resolveTag: UInt8 { 11 }

  /// Returns the first byte of the action of the request at `reader`, or nil if that is malformed.
  static func actionTag(in reader: ByteReader) -> UInt8? {
    var reader = reader
    do throws(DecodeError) {
      _ = try TransactionID(from: &reader)
      _ = try reader.readGenerations()
      _ = try reader.readVarint()
      return try reader.read(UInt8.self)
    } catch { return nil }
  }

  /// Returns a view of the request that fills the rest of `reader`, or nil if that is malformed or not a commit.
  static func commit(in reader: ByteReader) -> (TransactionID, CommitView)? {
    var reader = reader
    do throws(DecodeError) {
      let id = try TransactionID(from: &reader)
      _ = try reader.readGenerations()
      _ = try reader.readCount(1...TransactionLimits.resolvedIntentsMax)
      let tag = try reader.read(UInt8.self)
      guard tag == CommitView.tag || tag == PreparedParts.tag else { return nil }
      let preparedParts = tag == CommitView.tag ? nil : try PreparedParts(from: &reader)
      var commit = try CommitView(from: &reader)
      commit.preparedParts = preparedParts
      return reader.isAtEnd ? (id, commit) : nil
    } catch { return nil }
  }
}

extension ShardRequest.Action {
  fileprivate init(tag: UInt8, from reader: inout ByteReader) throws(DecodeError) {
    switch tag {
    case 1: self = .get(try reader.readKeys(1...TransactionLimits.keysMax), at: try reader.readTimestamp())
    case 2:
      let (range, limit) = (try KeyRange(from: &reader), try reader.readCount(1...TableLimits.scanRowsMax))
      self = .scan(range, limit: limit, at: try reader.readTimestamp() ?? .zero)
    case 130:
      let ranges = try reader.readList(1...TransactionLimits.keysMax, KeyRange.init(from:))
      let limit = try reader.readCount(1...TableLimits.scanRowsMax)
      self = .scanRanges(ranges, limit: limit, at: try reader.readTimestamp() ?? .zero)
    case RangeSurvey.tag:
      let range = try KeyRange(from: &reader)
      guard !range.isDescending else { throw .invalid("a survey in descending order") }
      let rate = try reader.readBool() ? try RowSampleRate(from: &reader) : nil
      self = .survey(range, rate, at: try reader.readTimestamp() ?? .zero)
    case 3: self = .lock(try LockRequest(from: &reader))
    case ReclaimRequest.tag: self = .reclaim(try ReclaimRequest(from: &reader))
    case 4:
      let checks = try reader.readList(1...TransactionLimits.keysMax, RowCheck.init(from:))
      self = .check(checks, since: try reader.readTimestamp(), through: try reader.readTimestamp())
    case 5, 14, 176:
      let range = try KeyRange(from: &reader)
      guard !range.isDescending else { throw .invalid("a range check in descending order") }
      let (since, through) = (try reader.readTimestamp() ?? .zero, try reader.readTimestamp() ?? .zero)
      switch tag {
      case 5: self = .checkRange(range, since: since, through: through)
      case 14: self = .checkTable(range, since: since, through: through)
      default: self = .listChanges(range, since: since, through: through)
      }
    case 6: self = .checkActive(try reader.readKey())
    case 7:
      let (key, rows) = (try reader.readKey(), try RowWriteView.list(from: &reader, atLeast: 0))
      let (anchor, flags) = (try reader.readKey(), try reader.readCount(0...9))
      guard flags <= 4 || flags == 9 else { throw .invalid("unknown write flags") }
      var write = WriteRequest(key: key, rows: rows.map { $0.copied }, anchor: anchor, prepares: flags & 1 != 0)
      write.isReplicated = flags & 2 != 0
      write.storesLocks = flags & 4 != 0
      if flags & 8 != 0 { write.part = try CommitPart(from: &reader) }
      self = .write(write)
    case RunRequest.tag: self = .stage(try RunRequest(from: &reader, isFill: false))
    case RunRequest.fillTag: self = .stage(try RunRequest(from: &reader, isFill: true))
    case CommitView.tag: self = try CommitView(from: &reader).copied
    case 9:
      let (anchor, timestamp) = (try reader.readKey(), try reader.readTimestamp())
      let participants = try reader.readKeys(0...TransactionLimits.participantsMax)
      let result = try reader.readBool() ? try RecordedResult(from: &reader, mayOnlyAsk: timestamp == nil) : nil
      self = .decide(CommitDecision(anchor: anchor, timestamp: timestamp, participants: participants, result: result))
    case 10: self = .abort(try reader.readKey())
    case 140: self = .preventPrepare(try reader.readKey(), part: try reader.readCount(1...CommitPart.countMax - 1))
    case 141: self = .forceAbort(try reader.readKey())
    case ShardRequest.resolveTag: self = .resolve(try reader.readKey(), committedAt: try reader.readTimestamp())
    case 12: self = .forget(try reader.readKey())
    case 143:
      let key = try reader.readKey()
      self = .forgetAll(key, try reader.readList(1...TransactionLimits.forgottenMax, TransactionID.init(from:)))
    case 13:
      let (range, program) = (try KeyRange(from: &reader), try ScanProgram(from: &reader))
      let limit = try reader.readCount(1...TransactionLimits.resultsMax * ScanResult.countMax)
      self = .evaluate(range, program, limit: limit, at: try reader.readTimestamp() ?? .zero)
    case 77: self = .lockTable(try reader.readKey(), anchor: try reader.readKey(), generation: try reader.read())
    case 78: self = .releaseTable(try reader.readKey())
    case 92:
      let key = try reader.readKey()
      guard let epoch = try reader.readTimestamp() else { throw .invalid("a schema epoch of zero") }
      self = .raiseSchemaEpoch(key, to: epoch)
    case 110: self = .changeFence(try reader.readKey(), try TableFence.Change(from: &reader))
    case 79: self = .readRecords(try RecordPosition(from: &reader))
    case 89: self = .takeSnapshot(try SnapshotRead(from: &reader))
    case 90: self = .leaseVersion(try reader.readKey())
    case 91: self = .revokeLeases(try reader.readKey())
    case 150: self = .leaseTable(try reader.readKey())
    case 95: self = .sequence(try reader.readKey(), try SequenceOperation(from: &reader))
    default: throw .invalid("an unknown shard request")
    }
  }
}

extension RowCheck {
  fileprivate func encode(into writer: inout ByteWriter) {
    writer.writeSized(key)
    writer.writeTimestamp(version)
    writer.write(mode?.rawValue ?? 0)
  }

  fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
    self = try RowCheckView(from: &reader).copied
  }
}

extension RowWrite {
  func encode(into writer: inout ByteWriter) {
    writer.writeFields(bytesMax: key.count + (row?.count ?? 0) + 2 * FieldWriter.varintBytesMax + 14) { fields in
      fields.writeVarint(UInt64(key.count))
      key.withBytes { fields.writeBytes($0) }
      fields.write(version?.rawValue ?? 0)
      fields.write(UInt8(row == nil ? 0 : 1))
      if let row {
        fields.writeVarint(UInt64(row.count))
        row.withBytes { fields.writeBytes($0) }
      }
      fields.write(generation)
      let modeCode: UInt8 = mode == .update ? 0 : mode.rawValue
      var flags: UInt8 = modeCode << 1 | (releasesLock ? 1 : 0)
      if passesFence { flags |= RowWriteView.passesFenceFlag }
      if takesLock { flags |= RowWriteView.takesLockFlag }
      fields.write(flags)
    }
  }
}

extension RecordedResult {
  fileprivate func encode(into writer: inout ByteWriter) {
    writer.writeSized(key)
    for number in [sequence, fingerprint, bytesMax] { writer.write(number) }
    writer.write(ttlMilliseconds)
    reply.encode(into: &writer)
  }

  /// With `mayOnlyAsk`, the reply may be `malformed`, which asks for an earlier result and is not recorded.
  fileprivate init(from reader: inout ByteReader, mayOnlyAsk: Bool) throws(DecodeError) {
    key = Array(try reader.readSized(limit: TableLimits.stateKeyBytesMax))
    (sequence, fingerprint, bytesMax) = (try reader.read(), try reader.read(), try reader.read())
    ttlMilliseconds = try reader.read()
    reply = try CommandResult(from: &reader, isReplayed: true)
    guard reply.isRowOutcome || mayOnlyAsk && reply == .row(.malformed), key.withBytes(IdempotencyRecord.isKey) else {
      throw .invalid("an invalid idempotency record")
    }
  }
}

extension KeyRange {
  func encode(into writer: inout ByteWriter) {
    writer.writeSized(lower)
    writer.writeSized(upper)
    writer.writeBool(isDescending)
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    let lower = try reader.readKey()
    // The end of a table's range is its prefix plus one, which may be shorter than a prefix.
    let upper = Array(try reader.readSized(limit: StateKey.bytesMax + 1))
    guard upper.first == StateKey.rowKind else { throw .invalid("an invalid key range") }
    self.init(lower: lower, upper: upper, isDescending: try reader.readBool())
  }
}

extension ShardResponse {
  package func encode(into writer: inout ByteWriter) {
    switch self {
    case .rows(let rows, let shard):
      writer.write(1 as UInt8)
      writer.writeList(rows) { writer, state in
        writer.writeTimestamp(state.version)
        writer.writeVarint(UInt64(state.storedBytes))
        writer.writeRow(state.row)
        writer.writeBool(state.isOwn)
        writer.writeTimestamp(state.origin)
      }
      writer.write(shard.rawValue)
    case .page(let rows, let covered):
      writer.write(2 as UInt8)
      writer.writeRows(rows)
      covered.encode(into: &writer)
    case .evaluated(let result, let covered):
      writer.write(15 as UInt8)
      result.encode(into: &writer)
      covered.encode(into: &writer)
    case .pages(let pages, let covered):
      writer.write(130 as UInt8)
      writer.writeList(pages) { $0.writeRows($1) }
      covered.encode(into: &writer)
    case .evaluatedPages(let results, let covered):
      // Growing would copy the earlier results again. The rest is an estimate for the counts and the range.
      writer.bytes.reserveCapacity(results.reduce(writer.count + 256) { $0 + $1.byteCount + 16 })
      writer.write(131 as UInt8)
      writer.writeList(results) { $1.encode(into: &$0) }
      covered.encode(into: &writer)
    case .surveyed(let survey, let covered):
      writer.write(RangeSurvey.tag)
      survey.encode(into: &writer)
      covered.encode(into: &writer)
    case .checked(let count):
      writer.write(3 as UInt8)
      writer.writeVarint(UInt64(count))
    case .reclaimed(let term):
      writer.write(ReclaimRequest.tag)
      term.encode(into: &writer)
    case .written(let count, let shard, let timestamp):
      writer.write(4 as UInt8)
      writer.writeVarint(UInt64(count))
      writer.write(shard.rawValue)
      writer.writeTimestamp(timestamp)
    case .staged(let response):
      writer.write(RunRequest.tag)
      response.encode(into: &writer)
    case .status(let status, let spanEnd):
      writer.write(5, key: spanEnd)
      status.encode(into: &writer)
    case .undecided(let commit):
      writer.write(140 as UInt8)
      commit.encode(into: &writer)
    case .notExecuted(let result):
      writer.write(6 as UInt8)
      result.encode(into: &writer)
    case .done: writer.write(7 as UInt8)
    case .conflict(let conflict):
      writer.write(8, key: conflict.key)
      writer.write(conflict.reason.rawValue)
      writer.writeBool(conflict.other != nil)
      conflict.other?.encode(into: &writer)
      writer.writeTimestamp(conflict.committedAt)
    case .commitDeclined: writer.write(9 as UInt8)
    case .tableDropped: writer.write(10 as UInt8)
    case .shardLost: writer.write(11 as UInt8)
    case .wrongShard: writer.write(12 as UInt8)
    case .fenced: writer.write(14 as UInt8)
    case .tableLeased(let lease):
      writer.write(150 as UInt8)
      lease.encode(into: &writer)
    case .fenceChanged(let spanEnd): writer.write(110, key: spanEnd)
    case .schemaEpochRaised(let spanEnd): writer.write(92, key: spanEnd)
    case .tableLocked(let shard, let spanEnd):
      writer.write(77, key: spanEnd)
      writer.write(shard.rawValue)
    case .records(let page):
      writer.write(79 as UInt8)
      writer.writeList(page.records) { $1.encode(into: &$0) }
      writer.writeBool(page.next != nil)
      page.next?.encode(into: &writer)
    case .sequence(let values):
      writer.write(95 as UInt8)
      values.encode(into: &writer)
    case .snapshot(let response):
      writer.write(89 as UInt8)
      response.encode(into: &writer)
    case .declined: writer.write(90 as UInt8)
    case .blocked(let other, let key):
      writer.write(13, key: key)
      other.encode(into: &writer)
    }
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    switch try reader.read(UInt8.self) {
    case 1:
      let rows = try reader.readList(1...TransactionLimits.keysMax) { (reader) throws(DecodeError) in
        RowState(
          version: try reader.readTimestamp(), storedBytes: try reader.readCount(0...StoredValue.bytesMax),
          row: try reader.readRow(), isOwn: try reader.readBool(), origin: try reader.readTimestamp())
      }
      self = .rows(rows, ShardID(try reader.read()))
    case 2:
      let rows = try reader.readRows()
      self = .page(rows, covered: try KeyRange(from: &reader))
    case 130:
      let pages = try reader.readList(1...TransactionLimits.keysMax) { (reader) throws(DecodeError) in
        try reader.readRows()
      }
      self = .pages(pages, covered: try KeyRange(from: &reader))
    case 131:
      let results = try reader.readList(2...TransactionLimits.resultsMax, ScanResult.init(from:))
      self = .evaluatedPages(results, covered: try KeyRange(from: &reader))
    case RangeSurvey.tag: self = .surveyed(try RangeSurvey(from: &reader), covered: try KeyRange(from: &reader))
    case 3: self = .checked(try reader.readCount(1...TransactionLimits.keysMax))
    case 4:
      let count = try reader.readCount(0...TransactionLimits.writtenRowsMax)
      self = .written(count, ShardID(try reader.read()), at: try reader.readTimestamp() ?? .zero)
    case 5:
      let spanEnd = Array(try reader.readSized(limit: ShardSpan.keyBytesMax))
      self = .status(try TransactionStatus(from: &reader), spanEnd: spanEnd)
    case 6: self = .notExecuted(try CommandResult(from: &reader, isNested: true))
    case RunRequest.tag: self = .staged(try RunResponse(from: &reader))
    case ReclaimRequest.tag: self = .reclaimed(try LockTerm(from: &reader))
    case 140: self = .undecided(try UndecidedCommit(from: &reader))
    case 7: self = .done
    case 8:
      let key = try reader.readKey()
      guard let reason = Conflict.Reason(rawValue: try reader.read()) else { throw .invalid("an unknown conflict") }
      let other = try reader.readBool() ? try TransactionID(from: &reader) : nil
      self = .conflict(Conflict(reason, key: key, other: other, committedAt: try reader.readTimestamp()))
    case 9: self = .commitDeclined(.unreported)
    case 10: self = .tableDropped
    case 11: self = .shardLost
    case 12: self = .wrongShard
    case 14: self = .fenced
    case 15: self = .evaluated(try ScanResult(from: &reader), covered: try KeyRange(from: &reader))
    case 13:
      let key = try reader.readKey()
      self = .blocked(by: try TransactionID(from: &reader), key: key)
    case 150: self = .tableLeased(try TableLease(from: &reader))
    case 110: self = .fenceChanged(spanEnd: Array(try reader.readSized(limit: ShardSpan.keyBytesMax)))
    case 92: self = .schemaEpochRaised(spanEnd: Array(try reader.readSized(limit: ShardSpan.keyBytesMax)))
    case 77:
      let spanEnd = Array(try reader.readSized(limit: ShardSpan.keyBytesMax))
      self = .tableLocked(ShardID(try reader.read()), spanEnd: spanEnd)
    case 79:
      let records = try reader.readList(0...TransactionLimits.keysMax) { (reader) throws(DecodeError) in
        try RecordedResult(from: &reader, mayOnlyAsk: false)
      }
      self = .records(
        RecordPage(records: records, next: try reader.readBool() ? try RecordPosition(from: &reader) : nil))
    case 89: self = .snapshot(try SnapshotResponse(from: &reader))
    case 90: self = .declined
    case 95: self = .sequence(try SequenceValues(from: &reader))
    default: throw .invalid("an unknown shard response")
    }
  }
}

// MARK: - Fields

extension ByteWriter {
  fileprivate mutating func write(_ tag: UInt8, key: [UInt8]) {
    write(tag)
    writeSized(key)
  }

  fileprivate mutating func write(_ tag: UInt8, _ range: KeyRange, since: Timestamp, through: Timestamp) {
    write(tag)
    range.encode(into: &self)
    writeTimestamp(since)
    writeTimestamp(through)
  }

  mutating func writeBool(_ flag: Bool) { write(UInt8(flag ? 1 : 0)) }

  /// Writes nil as zero, which is no command's timestamp.
  mutating func writeTimestamp(_ timestamp: Timestamp?) { write(timestamp?.rawValue ?? 0) }

  mutating func writeRow(_ row: [UInt8]?) {
    writeBool(row != nil)
    if let row { writeSized(row) }
  }

  package mutating func writeList<Element>(_ list: [Element], _ write: (inout ByteWriter, Element) -> Void) {
    writeVarint(UInt64(list.count))
    for element in list { write(&self, element) }
  }

  mutating func writeRows(_ rows: [KeyedRow]) {
    writeList(rows) { writer, row in
      writer.writeSized(row.key)
      writer.writeSized(row.row)
    }
  }

  mutating func writeKeys(_ keys: [[UInt8]]) { writeList(keys) { $0.writeSized($1) } }

  mutating func writeGenerations(_ ranges: [Range<UInt32>]) {
    writeList(ranges) { writer, range in
      writer.write(range.lowerBound)
      writer.write(range.upperBound)
    }
  }
}

extension ByteReader {
  mutating func readBool() throws(DecodeError) -> Bool { try readCount(0...1) == 1 }

  mutating func readCount(_ allowed: ClosedRange<Int>) throws(DecodeError) -> Int {
    guard let count = Int(exactly: try readVarint()), allowed.contains(count) else {
      throw .invalid("a count that is out of range")
    }
    return count
  }

  package mutating func readTimestamp() throws(DecodeError) -> Timestamp? {
    let number: UInt64 = try read()
    guard number < 1 << 63 else { throw .invalid("a timestamp that is out of range") }
    return number == 0 ? nil : Timestamp(number)
  }

  /// Reads a row's state key, or a bound that has at least its table's prefix.
  mutating func readKey() throws(DecodeError) -> [UInt8] { Array(try readKeyBytes()) }

  /// Like `readKey`, but without copying.
  mutating func readKeyBytes() throws(DecodeError) -> UnsafeRawBufferPointer {
    let key = try readSized(limit: StateKey.bytesMax + 1)
    guard key.count >= StateKey.rowPrefixBytes, key[0] == StateKey.rowKind else { throw .invalid("an invalid row key") }
    return key
  }

  mutating func readRow() throws(DecodeError) -> [UInt8]? {
    try readBool() ? Array(try readSized(limit: ReplicatedRow.bytesMax)) : nil
  }

  package mutating func readList<Element>(
    _ counts: ClosedRange<Int>, _ read: (inout ByteReader) throws(DecodeError) -> Element
  ) throws(DecodeError) -> [Element] {
    let count = try readCount(counts)
    var list: [Element] = []
    // The count is not trusted, so a long list still grows as its elements are read.
    if count > 0 { list.reserveCapacity(min(count, 64)) }
    for _ in 0..<count { list.append(try read(&self)) }
    return list
  }

  mutating func readRows() throws(DecodeError) -> [KeyedRow] {
    try readList(0...2 * TableLimits.scanRowsMax) { (reader) throws(DecodeError) in
      KeyedRow(key: try reader.readKey(), row: Array(try reader.readSized(limit: TableLimits.rowBytesMax)))
    }
  }

  mutating func readKeys(_ counts: ClosedRange<Int>) throws(DecodeError) -> [[UInt8]] {
    try readList(counts) { (reader) throws(DecodeError) in try reader.readKey() }
  }

  mutating func readGenerations() throws(DecodeError) -> [Range<UInt32>] {
    try readList(0...TransactionLimits.discardedMax) { (reader) throws(DecodeError) in try reader.readGenerationRange()
    }
  }

  package mutating func readGenerationRange() throws(DecodeError) -> Range<UInt32> {
    let (lower, upper) = (try read(UInt32.self), try read(UInt32.self))
    guard lower <= upper else { throw .invalid("an invalid range of generations") }
    return lower..<upper
  }
}
