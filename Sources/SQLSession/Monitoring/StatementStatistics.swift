import FSEncoding
import FSPrimitives
import FSSchema

/// What a statement did during one Execute message, or as part of one simple query.
package struct StatementCounters {
  /// The rows that were returned, or else those that were changed or copied.
  package var rows = 0
  package var retries = 0
  package var cacheHits = 0
}

/// A finished execution of a statement.
package struct StatementRecord: Sendable {
  package let summary: StatementSummary
  package let database: String
  package let user: String
  package let processID: Int32
  /// Microseconds since 1970.
  package let startedAt: Int64
  package let duration: Nanoseconds
  package let counters: StatementCounters
  /// Nil if the statement succeeded.
  package let sqlState: String?
  /// Whether the execution continued a suspended portal, whose call has been counted.
  package let isResumed: Bool

  package init(
    summary: StatementSummary, database: String, user: String, processID: Int32, startedAt: Int64,
    duration: Nanoseconds, counters: StatementCounters, sqlState: String?, isResumed: Bool
  ) {
    self.summary = summary
    self.database = database
    self.user = user
    self.processID = processID
    self.startedAt = startedAt
    self.duration = duration
    self.counters = counters
    self.sqlState = sqlState
    self.isResumed = isResumed
  }
}

/// The totals of the executions on one node, by database, user and normalized text.
///
/// Invariant: there are at most `entriesMax` entries.
struct StatementStatistics {
  private struct Key: Hashable {
    let fingerprint: Int64
    let database: Name
    let user: Name

    func hash(into hasher: inout Hasher) { hasher.combine(fingerprint) }
  }

  private struct Entry {
    let summary: StatementSummary
    /// Increases with the order of creation.
    let number: UInt64
    /// The number of executions, which decays with each eviction.
    var usage = 0.0
    var calls: UInt64 = 0
    var errors: UInt64 = 0
    var totals = StatementCounters()
    var totalTime = Nanoseconds.zero
    var maxTime = Nanoseconds.zero
    var lastCall: Int64 = 0
    var durations = DurationHistogram()

    mutating func add(_ record: StatementRecord) {
      usage += 1
      if !record.isResumed || calls == 0 { calls += 1 }
      if record.sqlState != nil { errors += 1 }
      totals.rows += record.counters.rows
      totals.retries += record.counters.retries
      totals.cacheHits += record.counters.cacheHits
      totalTime = Nanoseconds(totalTime.rawValue &+ record.duration.rawValue)
      (maxTime, lastCall) = (max(maxTime, record.duration), max(lastCall, record.startedAt))
      durations.add(record.duration)
    }
  }

  /// Iterated only if followed by a sort.
  private var entries: [Key: Entry] = [:]
  private var lastNumber: UInt64 = 0

  static let entriesMax = 1_000

  mutating func add(_ record: StatementRecord) {
    let key = Key(fingerprint: record.summary.fingerprint, database: Name(record.database), user: Name(record.user))
    if let index = entries.index(forKey: key) { return entries.values[index].add(record) }
    if entries.count >= Self.entriesMax { evict() }
    lastNumber += 1
    entries[key, default: Entry(summary: record.summary, number: lastNumber)].add(record)
  }

  /// Removes the least used tenth, as pg_stat_statements does, so that a flood of unique statements leaves the frequent ones.
  private mutating func evict() {
    let ranked = entries.map { (key: $0.key, rank: ($0.value.usage, $0.value.number)) }.sorted { $0.rank < $1.rank }
    for (key, _) in ranked.prefix(Self.entriesMax / 10) { entries[key] = nil }
    for (key, _) in ranked { entries[key]?.usage *= 0.95 }
  }

  /// The rows of `fs_statement_statistics`, as JSON objects.
  var rows: [[UInt8]] {
    entries.sorted { $0.value.number < $1.value.number }.map { key, entry in
      var json = JSONObjectWriter()
      json.add(entry.summary, database: key.database.text, user: key.user.text)
      json.add("calls", entry.calls)
      json.add("errors", entry.errors)
      json.add(entry.totals)
      json.add("total_ms", milliseconds: entry.totalTime)
      json.add("mean_ms", milliseconds: Nanoseconds(entry.totalTime.rawValue / entry.calls))
      json.add("p99_ms", milliseconds: min(entry.durations.percentile99, entry.maxTime))
      json.add("max_ms", milliseconds: entry.maxTime)
      json.add("last_call", integer: entry.lastCall)
      return json.finish()
    }
  }
}

/// A log-linear histogram with four buckets for each power of two, from 4 µs to over an hour.
struct DurationHistogram {
  private var counts = [UInt64](repeating: 0, count: 120)

  mutating func add(_ duration: Nanoseconds) {
    let microseconds = max(4, duration.rawValue / 1_000)
    let shift = 61 - microseconds.leadingZeroBitCount
    counts[min(counts.count - 1, 4 * shift + Int(microseconds >> shift) - 4)] += 1
  }

  /// The upper bound of the bucket that has the 99th percentile. It is at most 25 % too high.
  var percentile99: Nanoseconds {
    var bucket = counts.count - 1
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
  }
}
