import FSEncoding
import FSPrimitives
import FSSQLTypes
import FSSchema

/// What a statement did during one Execute message, or as part of one simple query.
package struct StatementCounters {
  /// The rows that were returned, or else those that were changed or copied.
  package var rows = 0
  package var retries = 0
  package var cacheHits = 0
  package var crossGroupCalls = 0
  /// The `StatementPlan.id` with which the statement has started, or 0.
  package var planID: Int64 = 0
}

/// What is measured for a finished execution.
package struct StatementSample: Sendable {
  /// Microseconds since 1970.
  let startedAt: Int64
  let duration: Nanoseconds
  let counters: StatementCounters
  let hasFailed: Bool
  /// Whether the statement is an INSERT, UPDATE, DELETE or MERGE.
  let isWrite: Bool
  /// Whether the execution continued a suspended portal, whose call has been counted.
  let isResumed: Bool
}

/// A finished execution of a statement.
package struct StatementRecord: Sendable {
  let summary: StatementSummary
  let database: String
  let user: String
  let processID: Int32
  let sample: StatementSample
  /// Nil if the statement succeeded.
  let sqlState: String?
}

/// The totals of one normalized text for one database and user. A prepared statement keeps them, and so needs no lookup.
package final class StatementTotals: Sendable {
  fileprivate struct State {
    /// False after an eviction or a reset.
    var isListed = true
    /// The number of executions, which is halved each time the totals escape an eviction.
    var usage = 0.0
    var calls: UInt64 = 0
    var errors: UInt64 = 0
    var counters = StatementCounters()
    var totalTime = Nanoseconds.zero
    var maxTime = Nanoseconds.zero
    var minTime = Nanoseconds(UInt64.max)
    /// The sum of the squares of the durations, in ns².
    var squares = 0.0
    var lastCall: Int64 = 0
    var durations = DurationHistogram()
    /// How often an execution has had another plan than the one before it. The time is in microseconds since 1970.
    var planChanges: UInt64 = 0
    var lastPlanChange: (previousID: Int64, time: Int64)?

    mutating func notePlan(_ id: Int64, at time: Int64) {
      guard id != counters.planID, id != 0 else { return }
      if counters.planID != 0 {
        planChanges += 1
        lastPlanChange = (counters.planID, time)
      }
      counters.planID = id
    }
  }

  fileprivate let summary: StatementSummary
  fileprivate let key: StatementStatistics.Key
  fileprivate let state = SessionMutex(State())

  fileprivate init(_ summary: StatementSummary, key: StatementStatistics.Key) {
    self.summary = summary
    self.key = key
  }

  /// Returns false, and adds nothing, if the statistics no longer list these totals.
  @discardableResult func add(_ sample: StatementSample) -> Bool {
    state.withLock { state in
      guard state.isListed else { return false }
      state.usage += 1
      if !sample.isResumed || state.calls == 0 { state.calls += 1 }
      if sample.hasFailed { state.errors += 1 }
      state.counters.rows += sample.counters.rows
      state.counters.retries += sample.counters.retries
      state.counters.cacheHits += sample.counters.cacheHits
      let crossings = state.counters.crossGroupCalls + sample.counters.crossGroupCalls
      // Several Execute messages for one portal are one call.
      state.counters.crossGroupCalls = min(crossings, Int(clamping: state.calls))
      state.totalTime = Nanoseconds(state.totalTime.rawValue &+ sample.duration.rawValue)
      state.maxTime = max(state.maxTime, sample.duration)
      state.minTime = min(state.minTime, sample.duration)
      state.squares += Double(sample.duration.rawValue) * Double(sample.duration.rawValue)
      state.lastCall = max(state.lastCall, sample.startedAt)
      state.durations.add(sample.duration)
      state.notePlan(sample.counters.planID, at: sample.startedAt)
      return true
    }
  }
}

/// The totals of the executions on one node, by database, user and normalized text.
///
/// Invariant: there are at most `entriesMax` entries, and each has at least one call.
package struct StatementStatistics {
  fileprivate struct Key: Hashable {
    let fingerprint: Int64
    let database: Name
    let user: Name

    func hash(into hasher: inout Hasher) { hasher.combine(fingerprint) }
  }

  /// Never iterated.
  private var entries: [Key: StatementTotals] = [:]
  /// The same totals. New ones take the places of evicted ones.
  private var ordered: [StatementTotals] = []
  /// The position that eviction visits next.
  private var hand = 0

  package static let entriesMax = 1_000
  /// The entries that one eviction visits.
  private static let candidatesMax = 32

  package init() {}

  /// Returns the totals to which the record was added.
  @discardableResult package mutating func add(_ record: StatementRecord) -> StatementTotals {
    let key = Key(fingerprint: record.summary.fingerprint, database: Name(record.database), user: Name(record.user))
    let totals = entries[key] ?? addEntry(key, record.summary)
    totals.add(record.sample)
    return totals
  }

  private mutating func addEntry(_ key: Key, _ summary: StatementSummary) -> StatementTotals {
    let totals = StatementTotals(summary, key: key)
    if ordered.count < Self.entriesMax {
      ordered.append(totals)
    } else {
      let evicted = exchange(&ordered[chooseVictim()], with: totals)
      entries[evicted.key] = nil
      evicted.state.withLock { $0.isListed = false }
    }
    entries[key] = totals
    return totals
  }

  /// Returns the position of the next entry that has hardly been used, or else that of the least used candidate.
  ///
  /// This is the generalized clock algorithm. A flood of unique statements replaces its own entries, and leaves the frequent ones.
  private mutating func chooseVictim() -> Int {
    var leastUsed = (position: hand, usage: Double.infinity)
    for _ in 0..<Self.candidatesMax {
      let position = exchange(&hand, with: (hand + 1) % ordered.count)
      let usage = ordered[position].state.withLock { exchange(&$0.usage, with: $0.usage / 2) }
      if usage <= 1 { return position }
      if usage < leastUsed.usage { leastUsed = (position, usage) }
    }
    return leastUsed.position
  }

  mutating func removeAll() {
    for totals in ordered { totals.state.withLock { $0.isListed = false } }
    entries = [:]
    ordered = []
  }

  /// The rows of `fs_statement_statistics`, as JSON objects.
  package var rows: [[UInt8]] {
    ordered.map { totals in
      let entry = totals.state.withLock { $0 }
      var json = JSONObjectWriter()
      json.add(totals.summary, database: totals.key.database.text, user: totals.key.user.text)
      json.add("calls", entry.calls)
      json.add("errors", entry.errors)
      json.add(entry.counters)
      json.add("cross_group_calls", integer: entry.counters.crossGroupCalls)
      json.add("total_ms", milliseconds: entry.totalTime)
      json.add("mean_ms", milliseconds: Nanoseconds(entry.totalTime.rawValue / entry.calls))
      json.add("p99_ms", milliseconds: min(entry.durations.percentile99, entry.maxTime))
      json.add("max_ms", milliseconds: entry.maxTime)
      json.add("min_ms", milliseconds: entry.minTime)
      json.add("squares_ms", json: Array("\(entry.squares / 1e12)".utf8))
      json.add("last_call", integer: entry.lastCall)
      json.add("plan_changes", entry.planChanges)
      json.add("previous_plan_id", integer: entry.lastPlanChange?.previousID)
      json.add("last_plan_change", integer: entry.lastPlanChange?.time)
      return json.finish()
    }
  }
}

/// A log-linear histogram with four buckets for each power of two, from 4 µs to over an hour.
struct DurationHistogram {
  private static var bucketsMax: Int { 120 }
  /// It ends with the highest bucket that has been used.
  private var counts: [UInt64] = []

  mutating func add(_ duration: Nanoseconds) {
    let microseconds = max(4, duration.rawValue / 1_000)
    let shift = 61 - microseconds.leadingZeroBitCount
    let bucket = min(Self.bucketsMax - 1, 4 * shift + Int(microseconds >> shift) - 4)
    if bucket >= counts.count { counts += repeatElement(0, count: bucket + 1 - counts.count) }
    counts[bucket] += 1
  }

  /// The upper bound of the bucket that has the 99th percentile. It is at most 25 % too high.
  var percentile99: Nanoseconds {
    var bucket = max(0, counts.count - 1)
    var allowedAbove = counts.reduce(0, +) / 100
    while bucket > 0, counts[bucket] <= allowedAbove {
      allowedAbove -= counts[bucket]
      bucket -= 1
    }
    return .microseconds(UInt64(bucket % 4 + 5) << (bucket / 4))
  }
}

extension JSONObjectWriter {
  /// Adds a signed number, or nothing for nil.
  package mutating func add(_ field: String, integer: (some BinaryInteger)?) {
    if let integer { add(field, json: Array(String(integer).utf8)) }
  }

  /// Adds a duration in milliseconds, with a fraction.
  package mutating func add(_ field: String, milliseconds duration: Nanoseconds) {
    add(field, json: Array("\(Double(duration.rawValue / 1_000) / 1_000)".utf8))
  }

  mutating func add(_ summary: StatementSummary, database: String, user: String) {
    add("database", database)
    add("user_name", user)
    add("query", summary.text)
    add("fingerprint", integer: summary.fingerprint)
  }

  mutating func add(_ counters: StatementCounters) {
    add("rows", integer: counters.rows)
    add("retries", integer: counters.retries)
    add("cache_hits", integer: counters.cacheHits)
    add("plan_id", integer: counters.planID == 0 ? nil : counters.planID)
  }
}
