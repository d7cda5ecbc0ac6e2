import FSSQLTypes

/// What a table says about the expiry of its rows, besides the column (Docs/Decisions/0318). It is stored from cluster version 4.
package struct ExpiryOptions: Codable, Equatable, Sendable {
  /// A row is due this long after the time in the table's own expiry column. Nil stands for zero.
  package var intervalSeconds: Int64?
  private var paused: Bool?
  /// Set if rows were due already when the table's expiry was last turned on or changed.
  package var wait: ExpiryWait?

  package static let intervalParameter = "expiry_interval"
  package static let pauseParameter = "expiry_paused"

  private static let intervalDaysMax: Int64 = 36_500
  private static let units: [(name: String, seconds: Int64)] = [("day", 86_400), ("hour", 3_600), ("minute", 60)]

  package init() {}

  /// Whether no row of the table or its partitions is deleted, by any expiry column.
  package var isPaused: Bool {
    get { paused == true }
    set { paused = newValue ? true : nil }
  }

  /// The value of `expiry_interval`, such as `30 days`. Nil if there is none.
  package var intervalText: String? {
    guard let intervalSeconds else { return nil }
    let unit = Self.units.first { intervalSeconds.isMultiple(of: $0.seconds) } ?? ("second", 1)
    let count = intervalSeconds / unit.seconds
    return "\(count) \(unit.name)\(count == 1 ? "" : "s")"
  }

  /// Sets `expiry_interval`. Nil resets it. Throws 22023, or the errors of an interval's syntax.
  package mutating func setInterval(_ text: String?) throws {
    guard let text else { return intervalSeconds = nil }
    func invalid(_ hint: String) -> SQLError {
      SQLError(
        .invalidParameterValue, "invalid value for parameter \"\(Self.intervalParameter)\": \"\(text)\"", hint: hint)
    }
    let interval = try IntervalParser.parse(Array(text.utf8), modifier: -1, style: .postgres)
    // PostgreSQL would take a number for seconds, and its author probably means days.
    guard interval == .zero || text.contains(where: { $0.isLetter || $0 == ":" }) else {
      throw invalid("Add a unit, as in '30 days'.")
    }
    guard interval.months == 0 else { throw invalid("Months and years have no fixed length. Use days.") }
    let seconds = Int64(interval.days) * 86_400 + interval.microseconds / 1_000_000
    guard interval.microseconds.isMultiple(of: 1_000_000), (0...Self.intervalDaysMax * 86_400).contains(seconds) else {
      throw invalid("The interval must be a whole number of seconds, from 0 to \(Self.intervalDaysMax) days.")
    }
    intervalSeconds = seconds == 0 ? nil : seconds
  }

  /// Sets `expiry_paused`. Nil resets it. Throws 22023.
  package mutating func setPause(_ text: String?) throws {
    switch text?.asciiLowercased {
    case "true", "on", "yes", "1": isPaused = true
    case "false", "off", "no", "0", nil: isPaused = false
    case let other?:
      throw SQLError.invalidParameter("invalid value for boolean option \"\(Self.pauseParameter)\": \(other)")
    }
  }

  var isValid: Bool {
    (1...Self.intervalDaysMax * 86_400).contains(intervalSeconds ?? 1)
      && (0...Int64(Int32.max)).contains(wait?.milliseconds ?? 0)
  }
}

/// The time that the owner of a table gets to take back a change of its expiry.
///
/// The job measures it on its monotonic clock from when it first sees the change, so it begins after the commit, and no wall clock
/// can shorten it. A job that starts on another node cannot know whether the wait has ended, and repeats it if it is recent.
package struct ExpiryWait: Codable, Equatable, Sendable {
  /// When the statement ran, in microseconds since 1970.
  package let announcedAt: Int64
  package let milliseconds: Int64

  /// The time that the transaction may take to commit, in microseconds.
  private static let commitTime: Int64 = 3_600_000_000

  package init(announcedAt: Int64, milliseconds: Int64) {
    self.announcedAt = announcedAt
    self.milliseconds = milliseconds
  }

  /// Whether an earlier job may not have finished it. `time` is in microseconds since 1970.
  package func isRecent(at time: Int64) -> Bool { time - Self.commitTime - 1_000 * milliseconds < announcedAt }

  /// Returns the wait that counts for a table, given its own and those of the tables above it.
  package static func latest(of waits: [ExpiryWait]) -> ExpiryWait? { waits.max { $0.announcedAt < $1.announcedAt } }

  /// Returns one wait that ends no earlier than any of several, or nil if there are none.
  package static func covering(_ waits: [ExpiryWait]) -> ExpiryWait? {
    guard let last = latest(of: waits) else { return nil }
    let lengths: [Int64] = waits.filter { $0.isRecent(at: last.announcedAt) }.map { $0.milliseconds }
    return ExpiryWait(announcedAt: last.announcedAt, milliseconds: lengths.max() ?? last.milliseconds)
  }
}

/// One condition under which the rows of a stored table are deleted.
package struct ExpiryRule: Equatable, Sendable {
  /// The id of the column in that table.
  package let column: UInt16
  package internal(set) var intervalSeconds: Int64
  /// The latest one of the table and those above it.
  package let wait: ExpiryWait?

  /// Returns the latest value of the column that is due, in microseconds since 2000. `time` is in microseconds since 1970.
  package func lastDueValue(at time: Int64) -> Int64 { time - Microseconds.unixEpoch - 1_000_000 * intervalSeconds }
}
