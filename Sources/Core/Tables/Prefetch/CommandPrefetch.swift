import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// Names the keys that a command is going to use, so that the store can find all of its missing pages at once (Docs/Decisions/0275).
///
/// A command starts again after each miss, and one with scattered keys needs hundreds of pages. The keys here mirror those of the
/// components that stage the commands. A key that is omitted costs a serial read, and never changes a result.
struct CommandPrefetch {
  private(set) var pages: PagePrefetch
  /// The rows, intents or tombstones whose pages have been added.
  private(set) var entryCount = 0

  private let applied: ShardView
  /// For a command that continues where its predecessor has stopped: the number of such commands to cover.
  private let commandCount: Int

  /// The leaves that one command reads at most when it removes a range: rows of a dropped table, changes or records.
  private static let leavesPerRangeDeletion = 24
  /// The leaves of intents that a sweep reads with the largest `ShardRequest.intentsMax`.
  private static let leavesPerSweep = 18

  init(_ applied: ShardView, commandCount: Int, pagesMax: Int) {
    self.applied = applied
    self.commandCount = commandCount
    pages = PagePrefetch(applied.store, applied.shard, pagesMax: pagesMax)
  }

  /// Whether the command's keys are the first that its predecessors have left, and so cannot be known long before it is applied.
  static func dependsOnPredecessors(_ command: UnsafeRawBufferPointer) -> Bool {
    guard command.count > 2 else { return false }
    switch CommandKind(rawValue: command[1]) {
    case .transaction: return ShardRequest.actionTag(in: ByteReader(command, offset: 2)) == ShardRequest.resolveTag
    case .checkPart, .writePart, .advance, .expire, .expireRecords, .capture, .sharedTable, .splitOrMerge: return true
    default: return false
    }
  }

  // MARK: Commands

  /// Adds the pages of an encoded command. A malformed one has none, or some of its first keys.
  mutating func add(command: UnsafeRawBufferPointer) {
    let idempotent = IdempotentWriteView(command)
    idempotent?.recordKey.withBytes { pages.add($0, for: .reading) }
    let bytes = idempotent?.write ?? command
    guard bytes.count >= 2, bytes[0] == CommandFormat.version else { return }
    var reader = ByteReader(bytes, offset: 2)
    do throws(PageMissing) {
      switch CommandKind(rawValue: bytes[1]) {
      case .operation: addOperations(&reader, count: 1, areSized: false)
      case .batch: addOperations(&reader, count: Int((try? reader.read(UInt16.self)) ?? 0), areSized: false)
      case .checkPart, .writePart: if let part = try? reader.read(UInt8.self) { try addOperations(ofPart: part) }
      case .transaction: addRequest(&reader)
      case .advance: try addDueTombstones(&reader)
      case .expire: try addExpiredKeys(&reader)
      case .expireRecords: addRangeDeletion(kind: TransactionKey.recordKind, leaves: Self.leavesPerRangeDeletion / 4)
      case .capture: addRangeDeletion(kind: ChangeKey.kind, leaves: Self.leavesPerRangeDeletion)
      case .sharedTable: addPurgedRows()
      case .splitOrMerge:
        guard let command = try? SplitMergeCommand(from: &reader) else { return }
        for page in SpanPrefetch.missingPages(for: command, in: applied) { pages.add(page) }
      default: break
      }
    } catch { pages.add(hiding: error) }
  }

  private mutating func addOperations(_ reader: inout ByteReader, count: Int, areSized: Bool) {
    for _ in 0..<count where !pages.isFull {
      guard !areSized || (try? reader.read(UInt16.self)) != nil, let operation = try? OperationView(from: &reader),
        operation.stateKey.count <= StateKey.bytesMax
      else { return }
      addRow(operation.stateKey, endsChain: operation.kind == .delete)
    }
  }

  private mutating func addOperations(ofPart part: UInt8) throws(PageMissing) {
    let key = StagedKey.part(part)
    key.withBytes { pages.add($0, for: .reading) }
    guard let staged = try applied.get(key).map({ Array($0) }), staged.count >= StagedKey.countOffset else { return }
    staged.withBytes { value in
      var reader = ByteReader(value, offset: StagedKey.countOffset)
      addOperations(&reader, count: Int((try? reader.read(UInt16.self)) ?? 0), areSized: true)
    }
  }

  /// Adds a row that is read and replaced. A deletion or a late write ends its chain of versions, and leaves a tombstone.
  private mutating func addRow(_ row: UnsafeRawBufferPointer, endsChain: Bool) {
    entryCount += 1
    pages.add(row, for: endsChain ? .deleting : .reading)
    if endsChain, applied.totals.history.isRetained { add(HistoryKey.deletedKind, of: row, for: .inserting) }
  }

  /// Adds the entry whose key consists of a kind, the rest of a row's key, and a suffix.
  private mutating func add(
    _ kind: UInt8, of row: UnsafeRawBufferPointer, suffix: UnsafeRawBufferPointer = .init(start: nil, count: 0),
    for access: PagePrefetch.Access
  ) {
    let byteCount = row.count + suffix.count
    withUnsafeTemporaryAllocation(byteCount: byteCount, alignment: 8) { buffer in
      guard let start = buffer.baseAddress else { preconditionFailure("a temporary buffer has an address") }
      var fields = FieldWriter(start, capacity: byteCount)
      fields.write(kind)
      fields.writeBytes(row.rest(1))
      fields.writeBytes(suffix)
      pages.add(UnsafeRawBufferPointer(start: start, count: byteCount), for: access)
    }
  }

  /// Adds the leaf to which the entries of a kind are appended.
  private mutating func addEnd(of kind: UInt8) { [kind, .max].withBytes { pages.add($0, for: .inserting) } }

  // MARK: Transactions

  private mutating func addRequest(_ reader: inout ByteReader) {
    if let (_, commit) = ShardRequest.commit(in: reader) {
      for write in commit.writes where !pages.isFull { addRow(write.key, endsChain: write.row == nil) }
      for check in commit.checks where !pages.isFull { pages.add(check.key, for: .reading) }
    } else if let request = try? ShardRequest(from: &reader) {
      add(request, entriesMax: request.storesIntents ? .max : request.intentsMax * commandCount)
    }
  }

  /// Adds the pages of the first rows that a command stores as intents, or of the first intents that are left to resolve.
  mutating func add(_ request: ShardRequest, entriesMax: Int) {
    let id = request.transaction
    do throws(PageMissing) {
      switch request.action {
      case .write(let write): addStoredIntents(write, countMax: entriesMax)
      case .stage(let run) where run.isFill && RunStager.storesFillsAsRows(in: applied):
        addFilledRows(run.entries, countMax: entriesMax)
      case .stage(let run): addStoredIntents(run.entries, countMax: entriesMax)
      case .resolve(_, let timestamp): try addResolvedIntents(of: id, commits: timestamp != nil, countMax: entriesMax)
      case .decide(let decision):
        try addResolvedIntents(of: id, commits: decision.timestamp != nil, countMax: entriesMax)
      case .abort, .forceAbort: try addResolvedIntents(of: id, commits: false, countMax: entriesMax)
      default: break
      }
    } catch { pages.add(hiding: error) }
  }

  private mutating func addStoredIntents(_ write: WriteRequest, countMax: Int) {
    addEnd(of: write.storesLocks ? StoredLocks.listKind : TransactionKey.listKind)
    for row in write.rows.prefix(countMax) where !pages.isFull {
      row.key.withBytes { key in
        addRow(key, endsChain: false)
        add(write.storesLocks ? StoredLocks.kind : TransactionKey.intentKind, of: key, for: .inserting)
      }
    }
  }

  private mutating func addStoredIntents(_ run: SortedRun, countMax: Int) {
    run.countWhile { entry in
      guard entryCount < countMax, !pages.isFull else { return false }
      entryCount += 1
      add(TransactionKey.intentKind, of: entry.key, for: .inserting)
      if entry.kind == .insert { pages.add(entry.key, for: .inserting) }
      return true
    }
  }

  /// No other row lies between those of a fill, so they go into the leaves at its ends.
  private mutating func addFilledRows(_ run: SortedRun, countMax: Int) {
    entryCount += min(run.count, countMax)
    for key in [run.firstKey, run.lastKey] { key.withBytes { pages.add($0, for: .seeking) } }
  }

  /// Follows the order of `TransactionCommands.resolveIntents`: listed intents, then those of runs, then stored locks.
  private mutating func addResolvedIntents(of id: TransactionID, commits: Bool, countMax: Int) throws(PageMissing) {
    guard let own = try TransactionLookup(applied: applied).participant(id), own.intents > 0 else {
      return
    }
    let writesRows = own.isDecided ? own.committedAt != nil : commits
    if writesRows, applied.totals.history.isRetained {
      addEnd(of: HistoryKey.retainedKind)
      addEnd(of: HistoryKey.deletionKind)
    }
    try addListedIntents(of: own.id.begin, writesRows: writesRows, countMax: countMax)
    if own.hasRuns { try addExtents(of: own.id.begin, writesRows: writesRows, countMax: countMax) }
    if own.storedLocks > 0 { try addStoredLocks(of: own.id.begin, countMax: countMax) }
  }

  private mutating func addListedIntents(of begin: Timestamp, writesRows: Bool, countMax: Int) throws(PageMissing) {
    try addEntries(withPrefix: TransactionKey.list(begin), countMax: countMax) {
      (prefetch, cursor) throws(PageMissing) in
      let listed = try cursor.key()
      let row = TransactionKey.decodeListed(listed).row
      prefetch.add(
        TransactionKey.intentKind, of: row, suffix: listed.part(1, TransactionKey.writerBytes), for: .deleting)
      if writesRows { prefetch.addRow(row, endsChain: true) } else { prefetch.entryCount += 1 }
      return true
    }
  }

  private mutating func addStoredLocks(of begin: Timestamp, countMax: Int) throws(PageMissing) {
    let list = TransactionKey.withKey(StoredLocks.listKind, begin) { Array($0) }
    try addEntries(withPrefix: list, countMax: countMax) { (prefetch, cursor) throws(PageMissing) in
      let listed = try cursor.key()
      let holder = listed.part(1, StoredLocks.holderBytes)
      prefetch.add(StoredLocks.kind, of: listed.rest(list.count), suffix: holder, for: .deleting)
      prefetch.entryCount += 1
      return true
    }
  }

  private mutating func addExtents(of begin: Timestamp, writesRows: Bool, countMax: Int) throws(PageMissing) {
    try addEntries(withPrefix: RunExtent.prefix(begin), countMax: countMax) { (prefetch, cursor) throws(PageMissing) in
      guard let extent = RunExtent(try cursor.value()) else { return false }
      try prefetch.addSweep(through: extent, of: begin, writesRows: writesRows, countMax: countMax)
      return true
    }
  }

  /// A sweep covers several new rows in place of one listed intent, and each may be in another leaf. This counts `SweepWork` as the sweep
  /// does, or less, and advances `entryCount` by the listed intents that the work amounts to.
  private mutating func addSweep(through extent: RunExtent, of begin: Timestamp, writesRows: Bool, countMax: Int)
    throws(PageMissing)
  {
    let start = [TransactionKey.intentKind] + extent.first.dropFirst()
    let end = prefixEnd([TransactionKey.intentKind] + extent.last.dropFirst())
    let leaves = (countMax - entryCount) * Self.leavesPerSweep / TransactionLimits.resolvedIntentsMax + 2
    withBytes(start, end) { pages.addRange(from: $0, to: $1, countMax: leaves) }
    let cursor = try applied.cursor()
    var isOn = try cursor.seek(atOrAfter: start)
    let countBefore = entryCount
    var work = 0
    var bytes = 0
    while isOn, entryCount < countMax, !pages.isFull, case let key = try cursor.key(),
      end.withBytes({ key.order($0) < 0 })
    {
      if TransactionKey.writer(ofIntent: key).begin == begin {
        let intent = try cursor.value()
        bytes += key.count + intent.count
        let row = key.part(0, key.count - TransactionKey.writerBytes)
        guard let rowWork = writesRows ? addSweptRow(row, intent: intent, of: extent) : 0 else {
          entryCount = countMax
          return
        }
        work += SweepWork.ownIntent + rowWork
      } else {
        work += SweepWork.skippedIntent
      }
      entryCount = countBefore + max(1, work / SweepWork.perListedIntent, bytes / SweepWork.bytesPerListedIntent)
      do throws(PageMissing) { isOn = try cursor.next() } catch {
        // The intents of other transactions can spread the sweep over more leaves than were expected.
        end.withBytes { pages.addRange(from: key, to: $0, countMax: Self.leavesPerSweep) }
        throw error
      }
    }
  }

  /// Returns the `SweepWork` of writing the row, or nil if the rest of the extent needs no other leaf.
  private mutating func addSweptRow(_ row: UnsafeRawBufferPointer, intent: UnsafeRawBufferPointer, of extent: RunExtent)
    -> Int?
  {
    // A run rarely replaces a row, and a new row has no tombstone.
    guard intent.first != IntentTag.delete else {
      add(StateKey.rowKind, of: row, for: .deleting)
      if applied.totals.history.isRetained { add(HistoryKey.deletedKind, of: row, for: .inserting) }
      return SweepWork.existingRow
    }
    let pagesBefore = pages.pageCount
    add(StateKey.rowKind, of: row, for: .seeking)
    guard pages.pageCount > pagesBefore else { return 0 }
    // The usual load appends all of its rows to one leaf.
    return extent.last.withBytes { pages.isInLatestLeaf($0) } ? nil : SweepWork.distantRow
  }

  /// Calls `visit` for the entries with a prefix, which the command deletes, until it returns false or `entryCount` reaches
  /// `countMax`. The leaf after the last one is added too.
  private mutating func addEntries(
    withPrefix prefix: [UInt8], countMax: Int,
    _ visit: (inout CommandPrefetch, TreeCursor) throws(PageMissing) -> Bool
  ) throws(PageMissing) {
    guard entryCount < countMax else { return }
    // A leaf has at least about a hundred of these small entries.
    let leaves = (countMax - entryCount) / 100 + 2
    withBytes(prefix, prefixEnd(prefix)) { pages.addRange(from: $0, to: $1, countMax: leaves) }
    let cursor = try applied.cursor()
    var isOn = try cursor.seek(atOrAfter: prefix)
    while isOn, entryCount < countMax, !pages.isFull, try cursor.key().starts(with: prefix), try visit(&self, cursor) {
      isOn = try cursor.next()
    }
  }

  // MARK: Garbage collection

  /// Follows `HistoryCollector.dropOldest`.
  private mutating func addDueTombstones(_ reader: inout ByteReader) throws(PageMissing) {
    guard let elapsed = try? reader.read(UInt32.self), let retention = try? reader.read(UInt32.self),
      let pinned = try? reader.read(UInt64.self)
    else { return }
    let cursor = try applied.cursor()
    guard try cursor.seek(atOrAfter: [HistoryKey.chunkKind]),
      let end = HistoryKey.version(try cursor.key(), of: HistoryKey.chunkKind),
      let chunk = HistoryChunk(try cursor.value()), pinned == 0 || end.rawValue <= pinned,
      chunk.clock + UInt64(retention) <= applied.totals.history.clock + UInt64(elapsed)
    else { return }
    // The range deletion of the retained versions needs the leaves at both of its ends.
    for version in [Timestamp.zero, end] {
      HistoryKey.retained(version, 0).withBytes { pages.add($0, for: .inserting) }
    }
    try addEntries(withPrefix: [HistoryKey.deletionKind], countMax: TableLimits.advanceStepsMax * commandCount) {
      (prefetch, cursor) throws(PageMissing) in
      let (key, value) = try cursor.row()
      guard Timestamp(key.bigEndian(1)) <= end else { return false }
      let version = value[0] == HistoryKey.deletedKind ? key.part(0, 0) : key.part(1, 8)
      prefetch.add(HistoryKey.deletedKind, of: value, suffix: version, for: .deleting)
      prefetch.entryCount += 1
      return true
    }
  }

  /// Follows `IdempotentWrites.expire`.
  private mutating func addExpiredKeys(_ reader: inout ByteReader) throws(PageMissing) {
    guard let elapsed = try? reader.read(UInt32.self) else { return }
    let clock = applied.totals.idempotency.clock + UInt64(elapsed)
    try addEntries(withPrefix: [IdempotencyRecord.expiryKind], countMax: TableLimits.expireStepsMax * commandCount) {
      (prefetch, cursor) throws(PageMissing) in
      let (key, record) = try cursor.row()
      guard key.bigEndian(1, as: UInt64.self) <= clock else { return false }
      prefetch.pages.add(record, for: .deleting)
      prefetch.entryCount += 1
      return true
    }
  }

  private mutating func addRangeDeletion(kind: UInt8, leaves: Int) {
    withBytes([kind], [kind + 1]) { pages.addRange(from: $0, to: $1, countMax: leaves * commandCount) }
  }

  private mutating func addPurgedRows() {
    guard let table = applied.catalog.dropping.first else { return }
    withBytes(StateKey.rowPrefix(table), StateKey.rowsEnd(of: table)) {
      pages.addRange(from: $0, to: $1, countMax: Self.leavesPerRangeDeletion / 2 * commandCount)
    }
  }
}

extension ShardRequest {
  fileprivate var storesIntents: Bool {
    switch action {
    case .write, .stage: true
    default: false
    }
  }
}
