import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// A transaction's runs that are not finished, in the order in which the session has staged them.
///
/// It cuts them into *parts* of one command each. The result must be that of applying the runs in order, although the parts in
/// flight can overtake each other.
///
/// Invariant: no two parts in flight have a key in common, because a run starts only when all earlier ones that overlap it are
/// finished.
final class RunQueue {
  final class Run {
    let number: Int
    let generation: UInt32
    /// How long one entry may wait for another transaction. Nil if there is no limit.
    let lockTimeout: Nanoseconds?
    fileprivate let entries: SortedRun
    fileprivate let range: KeyRange
    /// The bytes and the entries that have been cut into parts.
    fileprivate var cutBytes = 0
    fileprivate var cutCount = 0
    fileprivate var partsInFlight = 0
    fileprivate var duplicates: [Int] = []
    /// Whether the run was rolled back, or its transaction has ended. Responses to its parts are then ignored.
    fileprivate(set) var isAbandoned = false
    /// Set once an entry has exceeded `lockTimeout`, or has been the victim of a deadlock. The run then never finishes.
    var failedWait: SessionFailure?

    init(_ entries: SortedRun, number: Int, generation: UInt32, lockTimeout: Nanoseconds?) {
      self.entries = entries
      self.number = number
      self.generation = generation
      self.lockTimeout = lockTimeout
      range = entries.range
    }

    /// See `SortedRun.mayBeFill`.
    var mayBeFill: Bool { entries.mayBeFill }

    fileprivate var isFinished: Bool { cutCount == entries.count && partsInFlight == 0 }
    /// The share of the window. The constant also limits the number of small runs.
    fileprivate var weight: Int { entries.byteCount + 4_096 }

    fileprivate func overlaps(_ other: Run) -> Bool {
      [UInt8].precedes(range.lower, other.range.upper) && [UInt8].precedes(other.range.lower, range.upper)
    }
  }

  /// Consecutive entries of a run that are still to be stored.
  struct Part {
    let run: Run
    fileprivate(set) var entries: SortedRun
    /// The position of the first entry in the run.
    fileprivate var position: Int
  }

  private var runs: [Run] = []
  /// The duplicates of finished runs that have not yet been reported to the session, with their runs' generations.
  private var unreported: [(duplicate: RunDuplicate, generation: UInt32)] = []
  /// The memory of the runs, in bytes.
  private(set) var byteCount = 0
  /// See `RunRequest.attempt`.
  var attempt: UInt32 = 0
  /// See `ShardRequest.intentsMax`.
  let intentsMax: Int
  /// Continues the session's call that waits for runs.
  var waiter: (() -> Void)?
  /// Whether a timer will wake the waiter.
  var hasTimer = false
  /// The most rows in a part of a fill. A leader beside active clients stores only the head of a large part, and the rest then arrives
  /// after later parts. Rows that are inserted out of order leave their pages half full, so parts follow the size that the leader takes.
  private var fillRowsMax = TransactionLimits.writtenRowsMax

  private static let partsInFlightMax = 8
  private static let partBytesMax = 128 << 10
  /// Only this many runs at the front are considered for the next part.
  private static let lookahead = 16

  init(intentsMax: Int) { self.intentsMax = intentsMax }

  var isEmpty: Bool { runs.isEmpty }
  /// Whether all runs are finished, and the session knows their duplicates.
  var isSettled: Bool { runs.isEmpty && unreported.isEmpty }
  var failedWait: SessionFailure? { runs.prefix(Self.lookahead).first { $0.failedWait != nil }?.failedWait }
  var unfinishedTables: [TableID] {
    var tables: [TableID] = []
    for run in runs where !tables.contains(run.entries.table) { tables.append(run.entries.table) }
    return tables
  }

  func append(_ run: Run) {
    runs.append(run)
    byteCount += run.weight
  }

  /// Returns the next part that may be sent now.
  ///
  /// - Parameter shardEnd: Returns the key at which the first shard of a range ends.
  func nextPart(countMax: Int, shardEnd: (KeyRange) -> [UInt8]) -> Part? {
    let front = runs.prefix(Self.lookahead)
    guard front.reduce(0, { $0 + $1.partsInFlight }) < Self.partsInFlightMax else { return nil }
    for (index, run) in front.enumerated() where run.cutCount < run.entries.count {
      guard run.cutCount > 0 || !front[..<index].contains(where: { !$0.isFinished && $0.overlaps(run) }) else {
        continue
      }
      let end = shardEnd(KeyRange(lower: run.entries.key(at: run.cutBytes), upper: run.range.upper))
      let rowsMax = run.mayBeFill ? min(countMax, fillRowsMax) : countMax
      let entries = run.entries.part(from: run.cutBytes, countMax: rowsMax, bytesMax: Self.partBytesMax, before: end)
      let part = Part(run: run, entries: entries, position: run.cutCount)
      run.cutBytes += entries.byteCount
      run.cutCount += entries.count
      run.partsInFlight += 1
      return part
    }
    return nil
  }

  /// Records a shard's response to a part of a run that is not abandoned. Returns the rest of the part, or nil if it is finished.
  func record(_ response: RunResponse, to part: Part) -> Part? {
    part.run.duplicates += response.duplicates.map { part.position + $0 }
    if part.run.mayBeFill, response.count > 0 {
      fillRowsMax = response.count < part.entries.count ? response.count : fillRowsMax + 1
    }
    guard response.count >= part.entries.count else {
      return Part(
        run: part.run, entries: part.entries.dropFirst(response.count), position: part.position + response.count)
    }
    part.run.partsInFlight -= 1
    while let run = runs.first, run.isFinished {
      unreported += run.duplicates.sorted().map { (RunDuplicate(run: run.number, position: $0), run.generation) }
      byteCount -= run.weight
      runs.removeFirst()
    }
    return nil
  }

  func takeProgress() -> RunProgress {
    defer { unreported = [] }
    return RunProgress(firstUnfinished: runs.first?.number, duplicates: unreported.map { $0.duplicate })
  }

  /// Forgets the runs of this generation and later ones. Shards ignore their intents.
  func abandon(from generation: UInt32) {
    while let run = runs.last, run.generation >= generation {
      run.isAbandoned = true
      byteCount -= run.weight
      runs.removeLast()
    }
    unreported.removeAll { $0.generation >= generation }
  }

  func wakeWaiter() {
    let waiter = self.waiter
    self.waiter = nil
    waiter?()
  }
}
