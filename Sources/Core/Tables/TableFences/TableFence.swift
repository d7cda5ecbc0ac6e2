import FSEncoding
import FSPrimitives
import FSSchema

/// A table's fence in one shard (Docs/Decisions/0173). It follows the table's description in the shard's `TableEntry`, so splits and
/// snapshots copy it.
///
///     level 1 | raised at 8          little-endian
package struct TableFence: Equatable, Sendable {
  /// A request to change a fence. Repeating one is harmless.
  package enum Change: Equatable, Sendable {
    case raise(to: FenceLevel)
    /// `since` is a timestamp from before the sender has locked the table's descriptor and found that it requires no more.
    case lower(to: FenceLevel, unlessRaisedSince: Timestamp)
  }

  package var level = FenceLevel.open
  /// The timestamp of the last command that was to raise it, even if it was high enough already.
  var raisedAt = Timestamp.zero

  /// Returns the fence after the command with the timestamp `version`, or nil if a later raise has overtaken the change.
  func applying(_ change: Change, at version: Timestamp) -> TableFence? {
    switch change {
    case .raise(let wanted): TableFence(level: max(level, wanted), raisedAt: version)
    case .lower(let wanted, let since):
      raisedAt < since ? TableFence(level: min(level, wanted), raisedAt: raisedAt) : nil
    }
  }
}

/// The fences of a shard's tables, in memory.
struct TableFences {
  /// Only the tables whose fence has ever been raised. Their order is never used.
  private var byTable: [TableID: TableFence] = [:]
  /// The number of fences that are not open.
  private(set) var raisedCount = 0

  subscript(table: TableID) -> TableFence {
    get { byTable[table] ?? TableFence() }
    set {
      if self[table].level != .open { raisedCount -= 1 }
      if newValue.level != .open { raisedCount += 1 }
      byTable[table] = newValue == TableFence() ? nil : newValue
    }
  }
}

// MARK: - Encoding

extension TableFence {
  func encode(into writer: inout ByteWriter) {
    writer.write(level.rawValue)
    writer.write(raisedAt.rawValue)
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    level = try FenceLevel(from: &reader)
    raisedAt = try reader.readTimestamp() ?? .zero
  }
}

extension TableFence.Change {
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
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    let level = try FenceLevel(from: &reader)
    self = try reader.readTimestamp().map { .lower(to: level, unlessRaisedSince: $0) } ?? .raise(to: level)
  }
}

extension FenceLevel {
  fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
    guard let level = FenceLevel(rawValue: try reader.read()) else { throw .invalid("an unknown level of a fence") }
    self = level
  }
}
