import FSEncoding
import FSPrimitives
import FSStore

/// The address of a retained version: the command that superseded the version, and the version's ordinal in that command.
struct VersionLink {
  let supersededAt: Timestamp
  let ordinal: UInt16

  /// Whether the chain ends here.
  var isEnd: Bool { ordinal == StoredValue.noPrevious }
}

extension VersionLink {
  /// Creates the link from a stored value to its predecessor. `value` needs only its header.
  init(from value: UnsafeRawBufferPointer) {
    self.init(supersededAt: StoredValue.version(value), ordinal: StoredValue.previous(value))
  }

  @inline(__always) func withKey<Result>(_ body: (UnsafeRawBufferPointer) throws(PageMissing) -> Result)
    throws(PageMissing) -> Result
  {
    try withUnsafeTemporaryAllocation(byteCount: HistoryKey.byTimeBytes, alignment: 1) { (key) throws(PageMissing) in
      key[0] = HistoryKey.retainedKind
      key.storeBytes(of: supersededAt.rawValue.bigEndian, toByteOffset: 1, as: UInt64.self)
      key.storeBytes(of: ordinal.bigEndian, toByteOffset: 9, as: UInt16.self)
      return try body(UnsafeRawBufferPointer(key))
    }
  }
}

/// Follows the long version chains of one shard, in steps that are bounded and that keep their progress (Docs/Decisions/0280).
///
/// A *search* looks for the version of one row that is visible in one snapshot. It stops when it misses a page, or when the shard's
/// searches have used up their budget. Its position is then saved, and any later read of that row in that snapshot continues from
/// there. The result of a long search is saved too, so a repeated read takes one step.
///
///     newest ─► … ─► position ─► … ─► visible version
///     ├─ not read again ─┤
///
/// This is a cache, and not a part of the replicated state. A position stays valid while its snapshot is readable, because
/// the versions after the horizon never change.
///
/// Invariants:
/// - A position is a link of its row that was superseded after its snapshot.
/// - A search that has the pages for one step takes that step, whatever is left of the budget.
/// - A position is kept until others with a size of `generationBytesMax` have been saved after it.
package final class VersionSearches {
  private struct Position {
    let stateKey: [UInt8]
    let snapshot: Timestamp
    var link: VersionLink
    /// The number of leaves to read along with the next missing one.
    var leavesAhead = 0
  }

  /// The steps that the searches of a shard can take until `renewBudget` is called. They take about 0.2 ms.
  package static var budgetSteps: Int { 2_048 }
  /// The result of a shorter search is not saved.
  private static var savedStepsMin: Int { 64 }
  private static var leavesAheadMax: Int { 32 }
  private static var generationBytesMax: Int { 256 << 10 }
  /// The memory of a position, apart from the bytes of its key.
  private static var positionBytes: Int { 128 }

  /// The number of links that all searches have followed.
  package private(set) var stepCount = 0
  private var stepsLeft = VersionSearches.budgetSteps
  /// Two generations of positions, by the hash of the row's key and the snapshot. Never iterated.
  private var recent: [UInt64: Position] = [:]
  private var older: [UInt64: Position] = [:]
  private var recentBytes = 0
  /// No position has a later snapshot.
  private(set) var newestSnapshot = Timestamp.zero

  /// Lets the searches take another `budgetSteps`. The caller accounts for that work.
  package func renewBudget() { stepsLeft = Self.budgetSteps }

  /// Returns the stored value of a row in a snapshot, or nil if the row did not exist. The value is valid until the next call to the
  /// store. `link` is a link of the row that was superseded after the snapshot.
  ///
  /// Throws a missing page, or `PageMissing.yield` if the budget is used up. A later call continues in both cases.
  func value(_ stateKey: UnsafeRawBufferPointer, in snapshot: Snapshot, from link: VersionLink)
    throws(PageMissing) -> UnsafeRawBufferPointer?
  {
    let slot = stableHash(stateKey, seed: snapshot.version.rawValue)
    let saved = (recent[slot] ?? older[slot]).flatMap {
      $0.snapshot == snapshot.version && $0.stateKey.elementsEqual(stateKey) ? $0 : nil
    }
    var position: Position
    if let saved {
      position = saved
    } else {
      // If a chain has ended since the snapshot, the later chains are irrelevant.
      let start = try snapshot.nextTombstone(stateKey)?.link ?? link
      position = Position(stateKey: Array(stateKey), snapshot: snapshot.version, link: start)
    }
    let stepsBefore = stepCount
    do throws(PageMissing) {
      let value = try follow(&position, in: snapshot)
      if saved != nil || stepCount - stepsBefore >= Self.savedStepsMin { save(position, in: slot) }
      return value
    } catch {
      save(position, in: slot)
      throw error
    }
  }

  private func follow(_ position: inout Position, in snapshot: Snapshot) throws(PageMissing) -> UnsafeRawBufferPointer?
  {
    let cursor = try snapshot.store.cursor(snapshot.shard)
    var steps = 0
    var descents = 0
    while !position.link.isEnd {
      let retained = try locate(position, with: cursor, descents: &descents)
      // Only the header is needed of the versions on the way, which may have many overflow pages.
      let previous = VersionLink(from: try retained.piece(at: 0))
      stepCount += 1
      if previous.supersededAt <= snapshot.version { return try retained.whole() }
      position.link = previous
      steps += 1
      // Reading ahead pays only if the leaves have several of the row's versions each.
      position.leavesAhead = min(Self.leavesAheadMax, steps - descents)
      guard stepsLeft > 0 else { throw snapshot.store.yield() }
      stepsLeft -= 1
    }
    return nil
  }

  private func locate(_ position: Position, with cursor: Cursor, descents: inout Int) throws(PageMissing) -> LazyValue {
    do throws(PageMissing) {
      let retained = try position.link.withKey { (key) throws(PageMissing) in
        try cursor.locate(key, descents: &descents)
      }
      guard let retained else { preconditionFailure("a version chain must be complete above the horizon") }
      return retained
    } catch {
      HistoryKey.retained(position.snapshot, 0).withBytes {
        cursor.noteReadAhead(after: error, forward: false, bound: $0, leavesMax: position.leavesAhead)
      }
      throw error
    }
  }

  private func save(_ position: Position, in slot: UInt64) {
    if recentBytes >= Self.generationBytesMax {
      older = exchange(&recent, with: [:])
      recentBytes = 0
    }
    if recent.updateValue(position, forKey: slot) == nil { recentBytes += Self.positionBytes + position.stateKey.count }
    newestSnapshot = max(newestSnapshot, position.snapshot)
  }
}
