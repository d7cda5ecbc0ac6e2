import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// Stores the entries of a run as intents (Docs/Decisions/0102).
///
/// They are the same intents as those of locked rows, so reads, locks and validations need not know about runs. Only the way in
/// which they are found for their resolution differs: a `RunExtent` for the whole table replaces the list entry of each row.
///
/// No lock has confirmed the rows. The run is therefore merged with the shard's intents and rows, in one pass over each:
///
///     the row has                                      put or delete      insert
///     an intent or stored lock of another transaction  the command stops before this entry
///     an intent of this run                            nothing to do: the command is a repetition
///     an earlier intent of this transaction            stored             a duplicate, unless that intent deletes the row
///     a committed version                              stored             a duplicate
///
/// The entries of a fill become rows instead, unless the shard captures changes (Docs/Decisions/0356).
struct RunStager {
  let area: StagingArea

  /// Skipping an intent during resolution is about this many times cheaper than resolving a listed one.
  private static let skipsPerListedIntent: UInt64 = 256

  private var locks: TableLockLookup { TableLockLookup(applied: area.applied) }
  private var transactionEntries: TransactionEntryWriter { TransactionEntryWriter(area: area) }
  private var transactions: TransactionLookup { TransactionLookup(applied: area.applied) }

  /// Whether the keys and rows are valid for their table.
  func isValid(_ run: SortedRun) -> Bool {
    guard !area.catalog.isSystemCatalog, let table = area.state.table(run.table) else { return false }
    let validCount = run.countWhile { entry in
      table.isValidKey(entry.key.rest(StateKey.rowPrefixBytes))
        && (entry.kind == .delete || table.isValidRow(entry.row))
    }
    return validCount == run.count
  }

  /// Stages a valid run, all of whose rows belong to this shard.
  func stage(_ run: RunRequest, _ request: ShardRequest, _ version: Timestamp) throws(PrepareFailure)
    -> ShardResponse
  {
    let id = request.transaction
    let first = run.entries.firstKey
    let all = try staging { () throws(PageMissing) in try transactions.participants() }
    var own = all.first { $0.id.begin == id.begin } ?? Participant(id, anchor: run.anchor, key: first)
    let recorded = try staging { () throws(PageMissing) in try transactions.recordedStatus(of: id) }
    // A coordinator prepares only after its runs are finished, so a later request is delayed or was rolled back.
    guard own.id == id, !own.isDecided, own.preparedAt == nil, recorded == nil else {
      return .conflict(Conflict(.aborted, key: first))
    }
    guard run.attempt >= own.runAttempt ?? 0 else { return .staged(RunResponse(area.shard, count: 0)) }
    let holder = try staging { () throws(PageMissing) in try locks.lockHolder(of: run.entries.table) }
    guard holder?.id ?? id == id else { return .staged(RunResponse(area.shard, count: 0, isBlocked: true)) }

    let response: RunResponse
    if run.isFill, id.begin < version, Self.storesFillsAsRows(in: area.applied) {
      try storeRows(run.entries, at: id.begin)
      response = RunResponse(area.shard, count: run.entries.count)
    } else {
      response = try storeIntents(run, request, for: &own, among: all)
    }
    guard response.count > 0 else { return .staged(response) }
    own.cover(first)
    own.cover(run.entries.lastKey)
    own.runAttempt = run.attempt
    if run.isFill { own.hasFills = true }
    try transactionEntries.save(own)
    return .staged(response)
  }

  /// A consumer takes its snapshot after the capture has started. It therefore finds the rows of earlier fills in that snapshot, and
  /// gets the intents of later ones as changes at the commit.
  static func storesFillsAsRows(in applied: ShardView) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.fillIgnoresCapture.isPlanted { return true }
    #endif
    return !applied.totals.changes.isCapturing
  }

  /// Adds the rows that an earlier copy of the request has not. Their version is the transaction's begin, so all of its snapshots see them.
  private func storeRows(_ entries: SortedRun, at begin: Timestamp) throws(PrepareFailure) {
    var rows = SortedChanges(.insertion, capacity: entries.byteCount + entries.count * StoredValue.headerBytes)
    try staging { () throws(PageMissing) in
      var stored = try ForwardProbe(kind: StateKey.rowKind, in: area.applied)
      try entries.bytes.withBytes { (bytes) throws(PageMissing) in
        var offset = 0
        while offset < bytes.count {
          let entry = SortedRun.Entry(at: offset, in: bytes)
          try stored.advance(to: entry.key)
          if stored.suffix(after: entry.key, bytes: 0) == nil { rows.insertNewRow(entry.key, entry.row, at: begin) }
          offset += entry.byteCount
        }
      }
    }
    try area.stage(rows, mayUseReserve: false)
  }

  private func storeIntents(
    _ run: RunRequest, _ request: ShardRequest, for own: inout Participant, among all: [Participant]
  ) throws(PrepareFailure) -> RunResponse {
    let isListed = shouldList(run.entries, of: own, among: all)
    let merge = try staging { () throws(PageMissing) in
      var merge = try RunMerge(run, request, isListed: isListed, in: area.applied)
      try merge.run()
      return merge
    }
    guard merge.response.count > 0 else { return merge.response }
    for changes in [merge.intents, merge.list] {
      try area.stage(changes, mayUseReserve: !run.entries.addsData)
      area.buffers.staging.transactions.bytes += UInt64(changes.byteCount)
    }
    if !isListed, !merge.intents.isEmpty {
      try add(RunExtent(first: run.entries.firstKey, last: run.entries.lastKey), to: &own)
    }
    own.intents += UInt64(merge.intents.count)
    return merge.response
  }

  /// Resolving an extent skips the intents of other transactions within it. Beside a much larger load, a list is cheaper.
  private func shouldList(_ run: SortedRun, of own: Participant, among all: [Participant]) -> Bool {
    let range = run.range
    let others = all.reduce(UInt64(0)) { $0 + ($1.id != own.id && $1.mayHaveIntents(in: range) ? $1.intents : 0) }
    return others > Self.skipsPerListedIntent * (own.intents + UInt64(run.count))
  }

  private func add(_ new: RunExtent, to own: inout Participant) throws(PrepareFailure) {
    let key = RunExtent.key(own.id.begin, StateKey.table(of: new.first))
    var extent = new
    if let old = try area.entry(key) { extent.include(.stored(old.value)) } else { own.intents += 1 }
    try transactionEntries.set(key, to: extent.encoded)
  }
}

/// Compares a run with a shard's intents and rows, and collects the new intents. It changes nothing.
private struct RunMerge {
  private enum Verdict { case store, alreadyStored, duplicate, blocked }

  private(set) var response: RunResponse
  private(set) var intents: SortedChanges
  private(set) var list = SortedChanges(.insertion)

  private let entries: SortedRun
  private let begin: Timestamp
  private let generation: UInt32
  private let discarded: [Range<UInt32>]
  private let isListed: Bool
  private var storedIntents: ForwardProbe
  private var storedRows: ForwardProbe
  private let storedLocks: StoredLockLookup?

  init(_ run: RunRequest, _ request: ShardRequest, isListed: Bool, in applied: ShardView) throws(PageMissing) {
    storedLocks = try StoredLockLookup(applied)
    storedIntents = try ForwardProbe(kind: TransactionKey.intentKind, in: applied)
    storedRows = try ForwardProbe(kind: StateKey.rowKind, in: applied)
    response = RunResponse(applied.shard, count: 0)
    intents = SortedChanges(
      .insertion, capacity: run.entries.byteCount + run.entries.count * TransactionKey.writerBytes)
    entries = run.entries
    begin = request.transaction.begin
    generation = run.generation
    discarded = request.discarded
    self.isListed = isListed
  }

  mutating func run() throws(PageMissing) {
    let source = entries.bytes
    try source.withBytes { (bytes) throws(PageMissing) in
      var offset = 0
      while offset < bytes.count {
        let entry = SortedRun.Entry(at: offset, in: bytes)
        switch try verdict(on: entry) {
        case .store: store(entry)
        case .alreadyStored: break
        case .duplicate: response.duplicates.append(response.count)
        case .blocked:
          response.isBlocked = true
          return
        }
        response.count += 1
        offset += entry.byteCount
      }
    }
  }

  @inline(__always) private mutating func verdict(on entry: SortedRun.Entry) throws(PageMissing) -> Verdict {
    if try storedLocks?.holder(of: entry.key, conflictingWith: .update, besides: begin) != nil { return .blocked }
    // Whether the transaction's latest earlier intent writes the row. The intents of a row are ordered by generation.
    var hasOwnRow: Bool?
    try storedIntents.advance(to: entry.key)
    while let suffix = storedIntents.suffix(after: entry.key, bytes: TransactionKey.writerBytes) {
      let writer = TransactionKey.writer(ofIntent: suffix)
      #if PLANTED_BUGS
        if PlantedBug.runIgnoresIntents.isPlanted, writer.begin != begin || writer.generation != generation {
          try storedIntents.step()
          continue
        }
      #endif
      guard writer.begin == begin else { return .blocked }
      guard writer.generation != generation else { return .alreadyStored }
      if entry.kind == .insert, writer.generation < generation, !discarded.covers(writer.generation) {
        hasOwnRow = try storedIntents.value()[0] != 0
      }
      try storedIntents.step()
    }
    guard entry.kind == .insert else { return .store }
    if let hasOwnRow { return hasOwnRow ? .duplicate : .store }
    #if PLANTED_BUGS
      if PlantedBug.runIgnoresRows.isPlanted { return .store }
    #endif
    try storedRows.advance(to: entry.key)
    return storedRows.suffix(after: entry.key, bytes: 0) == nil ? .store : .duplicate
  }

  /// Writes the forms of `TransactionKey.intent` and `TransactionKey.listed`.
  @inline(__always) private mutating func store(_ entry: SortedRun.Entry) {
    let bigEndianBegin = begin.rawValue.byteSwapped
    let bigEndianGeneration = generation.byteSwapped
    intents.insert(keyBytes: entry.key.count + TransactionKey.writerBytes, valueBytes: 1 + entry.row.count) { fields in
      fields.write(TransactionKey.intentKind)
      fields.writeBytes(entry.key.rest(1))
      fields.write(bigEndianBegin)
      fields.write(bigEndianGeneration)
      fields.write(UInt8(entry.kind == .delete ? 0 : 1))
      fields.writeBytes(entry.row)
    }
    guard isListed else { return }
    list.insert(keyBytes: 1 + TransactionKey.writerBytes + entry.key.count, valueBytes: 0) { fields in
      fields.write(TransactionKey.listKind)
      fields.write(bigEndianBegin)
      fields.write(bigEndianGeneration)
      fields.writeBytes(entry.key)
    }
  }
}
