import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// Applies or discards the intents of a decided transaction that are not listed (Docs/Decisions/0102).
///
/// They are resolved after all listed intents, by a sweep through each `RunExtent` in key order. However the runs overlapped, the
/// sweep thus visits each leaf once, and writes only the last version of each row.
///
/// Invariant: an intent that remains on a row, and is not discarded, is newer than all that have been applied to that row. The
/// sweep takes a row's intents oldest first, and a listed intent removes the older ones when it is applied.
struct RunResolver {
  let area: StagingArea

  private var transactionEntries: TransactionEntryWriter { TransactionEntryWriter(area: area) }

  /// Removes the intents on a row that precede a listed one, which is being applied. Returns their number.
  func removeIntents(on row: UnsafeRawBufferPointer, of begin: Timestamp, before generation: UInt32)
    throws(PrepareFailure) -> UInt64
  {
    #if PLANTED_BUGS
      if PlantedBug.runOverwritesLaterWrite.isPlanted { return 0 }
    #endif
    let older = try staging { () throws(PageMissing) -> [UInt32] in
      var generations: [UInt32] = []
      var intents = try ForwardProbe(kind: TransactionKey.intentKind, in: area.applied)
      try intents.advance(to: row)
      while let suffix = intents.suffix(after: row, bytes: TransactionKey.writerBytes) {
        let writer = TransactionKey.writer(ofIntent: suffix)
        if writer.begin == begin, writer.generation < generation { generations.append(writer.generation) }
        try intents.step()
      }
      return generations
    }
    // This command may already have removed those that were listed.
    var count: UInt64 = 0
    for generation in older {
      try TransactionKey.withIntent(row, begin, generation) { (key) throws(PrepareFailure) in
        if try transactionEntries.set(Array(key), to: nil) != nil { count += 1 }
      }
    }
    return count
  }

  /// Resolves the first intents of the participant's first extent, if it has one. The command must not have changed any row or
  /// intent. It needs no more pages than `intentsMax` listed intents would.
  func resolveExtent(of own: inout Participant, intentsMax: Int, _ version: Timestamp) throws(PrepareFailure) {
    let prefix = RunExtent.prefix(own.id.begin)
    guard let entry = try area.firstEntries(from: prefix, withPrefix: prefix, max: 1).copied.first else { return }
    var extent = RunExtent.stored(entry.value)
    var sweep = try RunSweep(area, own, intentsMax: intentsMax, version)
    let next = try sweep.run(through: extent)
    try sweep.stageChanges()
    own.intents -= UInt64(sweep.removed.count)
    if let next {
      extent.first = next
      try transactionEntries.set(entry.key, to: extent.encoded)
    } else {
      try transactionEntries.set(entry.key, to: nil)
      own.intents -= 1
    }
  }
}

/// The work that a sweep counts. It depends only on the entries, so all replicas stop at the same intent.
enum SweepWork {
  /// The budget for each unit of `ShardRequest.intentsMax`.
  static let perListedIntent = 8 * TransactionLimits.sweptPerListedIntent
  static let bytesPerListedIntent = 1_280
  static let skippedIntent = 1
  static let ownIntent = 8
  /// In addition: for a new row that is not next to the previous one, and for a row that exists.
  static let distantRow = 12
  static let existingRow = 32
}

/// One command's part of the sweep through an extent.
private struct RunSweep {
  private(set) var removed = SortedChanges(.deletion)
  private var newRows: SortedChanges
  private var changes = SortedChanges(.insertion)

  private let area: StagingArea
  private let begin: Timestamp
  private let committedAt: Timestamp?
  private let discarded: [Range<UInt32>]
  private let version: Timestamp
  private let isCapturing: Bool
  private var storedRows: ForwardProbe
  private var workLeft: Int
  private var bytesLeft: Int

  init(_ area: StagingArea, _ own: Participant, intentsMax: Int, _ version: Timestamp) throws(PrepareFailure) {
    storedRows = try staging { () throws(PageMissing) in try ForwardProbe(kind: StateKey.rowKind, in: area.applied) }
    self.area = area
    begin = own.id.begin
    committedAt = own.committedAt
    discarded = own.discarded
    self.version = version
    isCapturing = ChangeCapture(area: area).capturesChanges(at: own.committedAt ?? .zero)
    workLeft = intentsMax * SweepWork.perListedIntent
    bytesLeft = intentsMax * SweepWork.bytesPerListedIntent
    newRows = SortedChanges(.insertion, capacity: own.committedAt == nil ? 0 : min(bytesLeft, 256 * Int(own.intents)))
  }

  /// Returns the row at which the next command continues, or nil if the extent is finished.
  mutating func run(through extent: RunExtent) throws(PrepareFailure) -> [UInt8]? {
    let keyBuffer = UnsafeMutableRawBufferPointer.allocate(byteCount: StateKey.bytesMax, alignment: 8)
    defer { keyBuffer.deallocate() }
    var pending = PendingRow(key: keyBuffer)
    let applied = area.applied
    let cursor = try staging { () throws(PageMissing) in try applied.cursor() }
    let start = [TransactionKey.intentKind] + extent.first.dropFirst()
    var isOn = try staging { () throws(PageMissing) in try cursor.seek(atOrAfter: start) }
    var next: [UInt8]?
    while isOn {
      let key = try staging { () throws(PageMissing) in try cursor.key() }
      guard key[0] == TransactionKey.intentKind else { break }
      let row = key.part(1, key.count - 1 - TransactionKey.writerBytes)
      guard extent.last.withBytes({ compareBytes(row, $0.rest(1)) <= 0 }) else { break }
      if !pending.isEmpty, !pending.key.rest(1).equals(row) { try apply(&pending) }
      guard workLeft > 0, bytesLeft > 0 else {
        next = [StateKey.rowKind] + row
        break
      }
      let writer = TransactionKey.writer(ofIntent: key)
      if writer.begin == begin {
        let value = try staging { () throws(PageMissing) in try cursor.value() }
        removed.delete(key: key, value: value)
        if committedAt != nil, !discarded.covers(writer.generation) { pending.set(row, intent: value) }
        workLeft -= SweepWork.ownIntent
        bytesLeft -= key.count + value.count
      } else {
        workLeft -= SweepWork.skippedIntent
      }
      isOn = try staging { () throws(PageMissing) in try cursor.next() }
    }
    if !pending.isEmpty { try apply(&pending) }
    return next
  }

  private mutating func apply(_ pending: inout PendingRow) throws(PrepareFailure) {
    guard let timestamp = committedAt else { preconditionFailure("only a committed transaction writes rows") }
    let key = pending.key
    let searches = storedRows.searches
    do throws(PageMissing) { try storedRows.advance(to: key) } catch { throw .missing(error) }
    if storedRows.suffix(after: key, bytes: 0) != nil {
      let versions = VersionWriter(area: area)
      let version = version
      workLeft -= SweepWork.existingRow
      bytesLeft -= try pending.withRow { (row) throws(PrepareFailure) in
        try versions.writeLate(key, row, mayBeStaged: false, at: timestamp, version)
      }
    } else {
      if storedRows.searches > searches { workLeft -= SweepWork.distantRow }
      pending.withRow { if let row = $0 { insert(key, row, at: timestamp) } }
    }
    pending.clear()
  }

  /// A new row replaces no version, so it needs no history, and its change has no other entry.
  @inline(__always) private mutating func insert(
    _ key: UnsafeRawBufferPointer, _ row: UnsafeRawBufferPointer, at timestamp: Timestamp
  ) {
    newRows.insertNewRow(key, row, at: timestamp)
    guard isCapturing else { return }
    #if PLANTED_BUGS
      if PlantedBug.runNotCaptured.isPlanted { return }
    #endif
    changes.insertChange(ofNewRow: key, row, at: timestamp)
  }

  /// A decided transaction must finish even on a full disk, and its intents free as much as its rows take.
  func stageChanges() throws(PrepareFailure) {
    for sorted in [removed, newRows, changes] { try area.stage(sorted, mayUseReserve: true) }
    area.buffers.staging.transactions.bytes -= UInt64(removed.byteCount)
    area.buffers.staging.changeBytes += changes.byteCount
  }
}

/// A copy of the newest intent that the sweep has seen on a row. A later intent of that row replaces it.
private struct PendingRow {
  private let keyBuffer: UnsafeMutableRawBufferPointer
  private var keyBytes = 0
  /// The intent's value. Only a prefix is in use, so that a row allocates nothing.
  private var intent: [UInt8] = []
  private var intentBytes = 0

  /// The caller owns the buffer, which has space for any state key.
  init(key buffer: UnsafeMutableRawBufferPointer) { keyBuffer = buffer }

  var isEmpty: Bool { keyBytes == 0 }
  /// The row's state key.
  var key: UnsafeRawBufferPointer { UnsafeRawBufferPointer(keyBuffer).part(0, keyBytes) }

  /// `row` is a state key without its kind.
  mutating func set(_ row: UnsafeRawBufferPointer, intent value: UnsafeRawBufferPointer) {
    precondition(row.count < keyBuffer.count, "a key is within its limit")
    keyBuffer[0] = StateKey.rowKind
    UnsafeMutableRawBufferPointer(rebasing: keyBuffer[1...]).copyMemory(from: row)
    keyBytes = 1 + row.count
    if intent.count < value.count { intent = [UInt8](repeating: 0, count: 2 * value.count) }
    intent.withUnsafeMutableBytes { $0.copyMemory(from: value) }
    intentBytes = value.count
  }

  mutating func clear() { keyBytes = 0 }

  /// Calls `body` with the row, or with nil for a deletion.
  @inline(__always) func withRow<Result, Failure: Error>(_ body: (UnsafeRawBufferPointer?) throws(Failure) -> Result)
    throws(Failure) -> Result
  {
    try intent.withBytes { (bytes) throws(Failure) in try body(bytes[0] == 0 ? nil : bytes.part(1, intentBytes - 1)) }
  }
}
