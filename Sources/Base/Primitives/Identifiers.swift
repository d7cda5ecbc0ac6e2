// Strongly typed identifiers and quantities. Each has a fixed-width raw value because it is stored in a format.

/// A Raft term. It increases with each election and never decreases.
@usableFromInline package struct Term: Hashable, Comparable, Sendable, CustomStringConvertible {
  @usableFromInline package var rawValue: UInt64
  @inlinable package init(_ rawValue: UInt64) { self.rawValue = rawValue }
  @inlinable package static var zero: Self { Term(0) }
  @inlinable package static func < (a: Term, b: Term) -> Bool { a.rawValue < b.rawValue }
  @inlinable package var next: Term { Term(rawValue + 1) }
  @inlinable package var description: String { "t\(rawValue)" }
}

/// A number that rises when a cluster recovers from losing its majority, or is restored. It is stored in the upper bits of terms,
/// and is therefore as durable as they are.
@usableFromInline package struct Generation: Hashable, Comparable, Sendable, CustomStringConvertible {
  @usableFromInline package var rawValue: UInt8
  @inlinable package init(_ rawValue: UInt8) { self.rawValue = rawValue }
  @inlinable package init(of term: Term) { rawValue = UInt8(clamping: term.rawValue >> 32) }
  /// Creates the generation of the oracle that issued `timestamp`.
  @inlinable package init(of timestamp: Timestamp) { rawValue = UInt8(clamping: timestamp.rawValue >> 52) }

  @inlinable package static var zero: Generation { Generation(0) }
  /// The last generation whose timestamps fit in 18 digits.
  @inlinable package static var last: Generation { Generation(200) }
  /// The first generation of a new history. A recovery adds one, so a larger step shows that the data was restored.
  @inlinable package var ofNextHistory: Generation { Generation(UInt8(clamping: Int(rawValue) + 2)) }
  @inlinable package var firstTerm: Term { Term(UInt64(rawValue) << 32) }
  @inlinable package var description: String { String(rawValue) }
  @inlinable package static func < (a: Generation, b: Generation) -> Bool { a.rawValue < b.rawValue }
}

/// A position in one shard's log. The first entry has index 1; 0 means "before the log".
@usableFromInline package struct LogIndex: Hashable, Comparable, Sendable, CustomStringConvertible {
  @usableFromInline package var rawValue: UInt64
  @inlinable package init(_ rawValue: UInt64) { self.rawValue = rawValue }
  @inlinable package static var zero: Self { LogIndex(0) }
  @inlinable package static func < (a: LogIndex, b: LogIndex) -> Bool { a.rawValue < b.rawValue }
  @inlinable package static func + (a: LogIndex, n: UInt64) -> LogIndex { LogIndex(a.rawValue + n) }
  @inlinable package var next: LogIndex { LogIndex(rawValue + 1) }
  /// The previous index, saturating at zero.
  @inlinable package var previous: LogIndex { LogIndex(rawValue == 0 ? 0 : rawValue - 1) }
  @inlinable package var description: String { "i\(rawValue)" }
}

/// The id of a node, or of one of its lanes (Docs/Decisions/0068). A node has the id of its lane 0.
///
/// It is displayed as its name: `n1`, `n2`, … for nodes, and `n2.3` for lane 3 of n2.
@usableFromInline package struct NodeID: Hashable, Comparable, Sendable, CustomStringConvertible {
  /// The lane in the highest 8 bits, and the node's number in the others.
  @usableFromInline package var rawValue: UInt32
  @inlinable package init(_ rawValue: UInt32) { self.rawValue = rawValue }
  @inlinable package static func < (a: NodeID, b: NodeID) -> Bool { a.rawValue < b.rawValue }
  @inlinable package var description: String { isHost ? "n\(rawValue)" : "n\(host.rawValue).\(lane.rawValue)" }

  @inlinable package static var numberMax: UInt32 { 0xFF_FFFF }

  /// The node to which this lane belongs.
  @inlinable package var host: NodeID { NodeID(rawValue & Self.numberMax) }
  @inlinable package var isHost: Bool { rawValue <= Self.numberMax }
  @inlinable package var lane: LaneID { LaneID(UInt16(rawValue >> 24)) }

  /// Returns the id of another lane of the same node.
  @inlinable package func with(_ lane: LaneID) -> NodeID { NodeID(UInt32(lane.rawValue) << 24 | host.rawValue) }

  /// Parses the name of a node. Returns nil for any other text.
  package init?(name: some StringProtocol) {
    let bytes = Array(name.utf8)
    self.init(name: bytes[...])
  }

  private init?(name: ArraySlice<UInt8>) {
    guard name.first == UInt8(ascii: "n"), let value = Self.number(name.dropFirst()),
      (1...Self.numberMax).contains(value)
    else { return nil }
    rawValue = value
  }

  /// Parses the name of a node or of a lane, which may be lane 0. Returns nil for any other text.
  package init?(laneName name: some StringProtocol) { self.init(laneName: Array(name.utf8)[...]) }

  package init?(laneName name: ArraySlice<UInt8>) {
    guard let dot = name.firstIndex(of: UInt8(ascii: ".")) else {
      self.init(name: name)
      return
    }
    guard let host = NodeID(name: name[..<dot]), let lane = Self.number(name[(dot + 1)...]), lane < LaneID.countMax
    else { return nil }
    self = host.with(LaneID(UInt16(lane)))
  }

  /// Parses up to nine decimal digits without leading zeros.
  private static func number(_ digits: ArraySlice<UInt8>) -> UInt32? {
    guard (1...9).contains(digits.count), digits.count == 1 || digits.first != UInt8(ascii: "0") else { return nil }
    var value: UInt32 = 0
    for digit in digits {
      guard (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(digit) else { return nil }
      value = 10 * value + UInt32(digit - UInt8(ascii: "0"))
    }
    return value
  }
}

/// A shard: a key range replicated by one Raft group.
@usableFromInline package struct ShardID: Hashable, Comparable, Sendable, CustomStringConvertible {
  @usableFromInline package var rawValue: UInt64
  @inlinable package init(_ rawValue: UInt64) { self.rawValue = rawValue }
  @inlinable package static func < (a: ShardID, b: ShardID) -> Bool { a.rawValue < b.rawValue }
  @inlinable package var description: String { "s\(rawValue)" }
}

/// A lane: one journal and one store of a node, and the thread that runs them.
@usableFromInline package struct LaneID: Hashable, Sendable {
  @usableFromInline package var rawValue: UInt16
  @inlinable package init(_ rawValue: UInt16) { self.rawValue = rawValue }
  @inlinable package init(index: Int) { rawValue = UInt16(index) }
  @inlinable package var index: Int { Int(rawValue) }

  /// The lanes of one node.
  @inlinable package static var countMax: Int { 32 }
}

/// A random number assigned to a data directory when it is formatted. It identifies a wiped or copied directory.
@usableFromInline package struct Incarnation: Hashable, Comparable, Sendable, CustomStringConvertible {
  @usableFromInline package var rawValue: UInt64
  @inlinable package init(_ rawValue: UInt64) { self.rawValue = rawValue }
  @inlinable package static func < (a: Incarnation, b: Incarnation) -> Bool { a.rawValue < b.rawValue }
  @inlinable package var description: String { String(rawValue, radix: 16) }

  /// The 16 hexadecimal digits used in the API and in files.
  package var digits: String {
    let text = String(rawValue, radix: 16)
    return String(repeating: "0", count: 16 - text.count) + text
  }

  /// Parses `digits`. Returns nil for any other text and for zero, which no directory has.
  package init?(digits text: String) {
    guard text.utf8.count == 16, text.first?.isHexDigit == true, let raw = UInt64(text, radix: 16), raw > 0 else {
      return nil
    }
    self.init(raw)
  }
}

/// The oracle's logical time at which a command took effect, used as a row's version and etag. It is unrelated to
/// clocks.
@usableFromInline package struct Timestamp: Hashable, Comparable, Sendable, CustomStringConvertible {
  @usableFromInline package var rawValue: UInt64
  @inlinable package init(_ rawValue: UInt64) { self.rawValue = rawValue }
  @inlinable package static var zero: Self { Timestamp(0) }
  @inlinable package static func < (a: Timestamp, b: Timestamp) -> Bool { a.rawValue < b.rawValue }
  @inlinable package static func + (a: Timestamp, n: UInt64) -> Timestamp { Timestamp(a.rawValue + n) }
  @inlinable package var description: String { String(rawValue) }
}

/// A CLOCK_BOOTTIME reading in nanoseconds. Never compared between machines.
@usableFromInline package struct Instant: Hashable, Comparable, Sendable, CustomStringConvertible {
  @usableFromInline package var nanoseconds: UInt64
  @inlinable package init(nanoseconds: UInt64) { self.nanoseconds = nanoseconds }
  @inlinable package static var zero: Self { Instant(nanoseconds: 0) }
  @inlinable package static var never: Self { Instant(nanoseconds: .max) }
  @inlinable package static func < (a: Instant, b: Instant) -> Bool { a.nanoseconds < b.nanoseconds }
  /// Returns the instant `duration` later, saturating at `never`.
  @inlinable package static func + (a: Instant, duration: Nanoseconds) -> Instant {
    let (sum, overflow) = a.nanoseconds.addingReportingOverflow(duration.rawValue)
    return overflow ? .never : Instant(nanoseconds: sum)
  }
  /// Returns the time from `b` to `a`, or zero if `a` is earlier.
  @inlinable package static func - (a: Instant, b: Instant) -> Nanoseconds {
    Nanoseconds(a.nanoseconds > b.nanoseconds ? a.nanoseconds - b.nanoseconds : 0)
  }
  @inlinable package var description: String {
    "\(nanoseconds / 1_000_000).\(String(nanoseconds / 1000 % 1000 + 1000).dropFirst())ms"
  }
}

/// A non-negative duration.
@usableFromInline package struct Nanoseconds: Hashable, Comparable, Sendable {
  @usableFromInline package var rawValue: UInt64
  @inlinable package init(_ rawValue: UInt64) { self.rawValue = rawValue }
  @inlinable package static var zero: Self { Nanoseconds(0) }
  @inlinable package static func microseconds(_ n: UInt64) -> Nanoseconds { Nanoseconds(n * 1000) }
  @inlinable package static func milliseconds(_ n: UInt64) -> Nanoseconds { Nanoseconds(n * 1_000_000) }
  @inlinable package static func seconds(_ n: UInt64) -> Nanoseconds { Nanoseconds(n * 1_000_000_000) }
  @inlinable package static func < (a: Nanoseconds, b: Nanoseconds) -> Bool { a.rawValue < b.rawValue }
  @inlinable package static func + (a: Nanoseconds, b: Nanoseconds) -> Nanoseconds {
    Nanoseconds(a.rawValue + b.rawValue)
  }
  /// The duration in milliseconds, rounded down and clamped to 32 bits (49 days).
  package var wholeMilliseconds: UInt32 { UInt32(min(rawValue / 1_000_000, UInt64(UInt32.max))) }
}
