import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLTypes
import FSTables

/// A point in the past, as a client names it.
package enum PastTime {
  /// In microseconds since 2000.
  case time(Int64)
  case snapshot(Timestamp)

  /// Reads a time, an interval with a sign, or `@` and a timestamp. An interval counts from `now`. Throws 22007, 22008 or 22023.
  package init(_ text: String, now: Int64, _ context: any TypeContext) throws {
    switch text.utf8.first {
    case UInt8(ascii: "@"):
      guard let snapshot = Self.snapshot(in: text) else {
        throw SQLError.invalidParameter("invalid snapshot: \"\(text.prefix(100))\"")
      }
      self = .snapshot(snapshot)
    case UInt8(ascii: "-"), UInt8(ascii: "+"):
      self = try PastTime(TextFormat.parse(Array(text.utf8), as: .interval, context).interval, now: now)
    default: self = .time(try TextFormat.parse(Array(text.utf8), as: .timestamptz, context).int)
    }
  }

  /// The interval is added to `now`, so only a negative one is in the past. Throws 22023.
  package init(_ interval: Interval, now: Int64) throws {
    guard interval.isFinite, let time = Int64(exactly: Int128(now) + interval.span) else {
      throw SQLError.invalidParameter("the interval for a past time is out of range")
    }
    self = .time(time)
  }

  /// Returns nil unless the text is `@` and a positive timestamp.
  static func snapshot(in text: String) -> Timestamp? {
    guard text.hasPrefix("@"), let number = Int64(text.dropFirst()), number > 0 else { return nil }
    return Timestamp(UInt64(number))
  }
}

/// Turns a `PastTime` into one timestamp for all shards.
package struct PastResolver {
  private let access: SessionAccess
  private let node: NodeClient
  private let statement: StatementContext

  init(_ access: SessionAccess, _ node: NodeClient, _ statement: StatementContext) {
    self.access = access
    self.node = node
    self.statement = statement
  }

  /// Throws 55000 before cluster version 4, on a standby, if the time is ambiguous, or if only the other datacenter knows the point.
  /// Throws 42501 without the role `fs_history`, 22023 for the future, and 72000 for a time that is no longer retained.
  package func snapshot(at point: PastTime) throws -> Timestamp {
    try node.require(.fourth, for: "reading the past")
    try access.require(.history, to: "read the past")
    let retention = try node.readRetention()
    guard !node.isStandby else {
      throw SQLError(
        .objectNotInPrerequisiteState, "cannot read the past on a standby", hint: "Connect to the primary.")
    }
    let now = node.clockTime
    let present = try node.takeTimestamp()
    let limit = now - Int64(retention.historyDuration.rawValue / 1_000)
    switch point {
    case .time(let time):
      guard time <= now else { throw SQLError.invalidParameter("time \(try text(of: time)) is in the future") }
      let marks = try TimeMarks(after: .zero, through: present, node)
      if time >= limit, let period = marks.ambiguousPeriod(around: time, now: now) { throw try ambiguity(in: period) }
      guard time >= limit, let mark = marks.last(by: time) else { throw try tooOld(marks, limit: limit, now: now) }
      if try LinkHistory(node, retention).mayLackChanges(at: mark.timestamp, before: time, present: present) {
        throw try notPrimary(at: time, snapshot: mark.timestamp)
      }
      return mark.timestamp
    case .snapshot(let snapshot):
      guard !retention.isForeign(snapshot) else {
        throw SQLError(
          .objectNotInPrerequisiteState, "snapshot \(snapshot) belongs to the other datacenter",
          detail: "A replicated row keeps its etag, but each cluster has its own timestamps.", hint: "Name a time.")
      }
      guard snapshot <= present else { throw SQLError.invalidParameter("snapshot \(snapshot) is in the future") }
      // The clocks may be the reason for naming a snapshot, so only the shards decide whether it is too old.
      guard try isCatalogRetained(at: snapshot) else {
        throw try tooOld(TimeMarks(after: .zero, through: present, node), limit: limit, now: now)
      }
      return snapshot
    }
  }

  private func isCatalogRetained(at snapshot: Timestamp) throws -> Bool {
    guard let location = try node.catalogLocation(of: statement.database) else { return true }
    do { _ = try node.reading(at: snapshot) { try $0.get([location.versionKey]) } } catch let error as SQLError
      where error.state == .snapshotTooOld
    {
      return false
    }
    return true
  }

  private func tooOld(_ marks: TimeMarks, limit: Int64, now: Int64) throws -> SQLError {
    let oldest = max(limit, marks.marks.first?.time ?? now)
    return SQLError(
      .snapshotTooOld, "that time is no longer retained: the oldest retained time is \(try text(of: oldest))",
      hint: "The setting history-retention decides how far back the history reaches. Earlier data needs a backup.")
  }

  private func ambiguity(in period: ClosedRange<Int64>) throws -> SQLError {
    SQLError(
      .objectNotInPrerequisiteState,
      "times from \(try text(of: period.lowerBound)) to \(try text(of: period.upperBound)) are ambiguous",
      detail: "The clock that has recorded them was wrong or was changed.",
      hint: "Choose a time outside that period, or name a snapshot, as in '@123'.")
  }

  private func notPrimary(at time: Int64, snapshot: Timestamp) throws -> SQLError {
    SQLError(
      .objectNotInPrerequisiteState, "at \(try text(of: time)), this cluster may have lacked changes of the primary",
      detail: "It has been a standby since, and had not received the primary's state of that time.",
      hint: "To read what this cluster had then, name the snapshot '@\(snapshot.rawValue)'.")
  }

  private func text(of time: Int64) throws -> String {
    String(utf8: try TextFormat.format(.int(time), as: .timestamptz, statement))
  }
}
