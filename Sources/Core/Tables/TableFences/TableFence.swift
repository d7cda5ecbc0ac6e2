import FSEncoding
import FSPrimitives
import FSSchema

/// A table's fence in one shard (Docs/Decisions/0173). It follows the table's description in the shard's `TableEntry`, so splits and
/// snapshots copy it.
///
///     level 1 | raised at 8 | [cached at 8]          little-endian
package struct TableFence: Equatable, Sendable {
  /// A request to change a fence. Repeating one is harmless.
  package enum Change: Equatable, Sendable {
    case raise(to: FenceLevel)
    /// `since` is a timestamp from before the sender has locked the table's descriptor and found that it requires no more.
    case lower(to: FenceLevel, unlessRaisedSince: Timestamp)
    /// Sets `cachedAt`, unless it is set.
    case beginCaching
    /// Clears `cachedAt` if it has this value.
    case endCaching(Timestamp)
  }

  package var level = FenceLevel.open
  /// The timestamp of the last command that was to raise it, even if it was high enough already.
  var raisedAt = Timestamp.zero
  /// The *mark* of a table that lanes may cache, which is the timestamp of the command that has set it. While it is set, the leader
  /// holds all writers back (Docs/Internals/Leases.md).
  var cachedAt: Timestamp?

  /// Returns the fence after the command with the timestamp `version`, or nil if a later raise has overtaken the change.
  func applying(_ change: Change, at version: Timestamp) -> TableFence? {
    switch change {
    case .raise(let wanted): TableFence(level: max(level, wanted), raisedAt: version, cachedAt: cachedAt)
    case .lower(let wanted, let since):
      raisedAt < since ? TableFence(level: min(level, wanted), raisedAt: raisedAt, cachedAt: cachedAt) : nil
    case .beginCaching: TableFence(level: level, raisedAt: raisedAt, cachedAt: cachedAt ?? version)
    case .endCaching(let mark):
      TableFence(level: level, raisedAt: raisedAt, cachedAt: cachedAt == mark ? nil : cachedAt)
    }
  }
}

/// The fences of a shard's tables, in memory.
struct TableFences {
  /// Only the tables whose fence has ever been raised, or that have a mark. Their order is never used.
  private var byTable: [TableID: TableFence] = [:]
  /// The number of fences that are not open.
  private(set) var raisedCount = 0
  /// The number of tables with a mark.
  private(set) var cachedCount = 0

  subscript(table: TableID) -> TableFence {
    get { byTable[table] ?? TableFence() }
    set {
      if self[table].level != .open { raisedCount -= 1 }
      if newValue.level != .open { raisedCount += 1 }
      if self[table].cachedAt != nil { cachedCount -= 1 }
      if newValue.cachedAt != nil { cachedCount += 1 }
      byTable[table] = newValue == TableFence() ? nil : newValue
    }
  }
}

// MARK: - Encoding

extension TableFence {
  func encode(into writer: inout ByteWriter) {
    writer.write(level.rawValue)
    writer.write(raisedAt.rawValue)
    if let cachedAt { writer.write(cachedAt.rawValue) }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    level = try FenceLevel(from: &reader)
    raisedAt = try reader.readTimestamp() ?? .zero
    cachedAt = reader.isAtEnd ? nil : try reader.readTimestamp()
  }
}

extension TableFence.Change {
  /// The codes that take the place of a level.
  private static var beginCachingCode: UInt8 { 3 }
  private static var endCachingCode: UInt8 { 4 }

  /// A raise has no timestamp.
  func encode(into writer: inout ByteWriter) {
    switch self {
    case .raise(let level):
      writer.write(level.rawValue)
      writer.writeTimestamp(nil)
    case .lower(let level, let since):
      precondition(since > .zero, "a fence is lowered with a timestamp of the oracle")
      writer.write(level.rawValue)
      writer.writeTimestamp(since)
    case .beginCaching:
      writer.write(Self.beginCachingCode)
      writer.writeTimestamp(nil)
    case .endCaching(let mark):
      writer.write(Self.endCachingCode)
      writer.writeTimestamp(mark)
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    let code: UInt8 = try reader.read()
    let timestamp = try reader.readTimestamp()
    if let level = FenceLevel(rawValue: code) {
      self = timestamp.map { .lower(to: level, unlessRaisedSince: $0) } ?? .raise(to: level)
    } else if code == Self.beginCachingCode, timestamp == nil {
      self = .beginCaching
    } else if code == Self.endCachingCode, let timestamp {
      self = .endCaching(timestamp)
    } else {
      throw .invalid("an unknown change of a fence")
    }
  }
}

extension FenceLevel {
  fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
    guard let level = FenceLevel(rawValue: try reader.read()) else { throw .invalid("an unknown level of a fence") }
    self = level
  }
}
