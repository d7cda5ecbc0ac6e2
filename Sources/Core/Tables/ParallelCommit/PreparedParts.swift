import FSEncoding
import FSPrimitives

/// The parts for which the `commit` of a last agent also decides (Docs/Internals/Commits.md).
///
///     tag 1 | keys | timestamp 8          before the action's tag
package struct PreparedParts: Equatable, Sendable {
  /// A key in each other shard.
  package let keys: [[UInt8]]
  /// The largest timestamp of their prepares. A shard would discard its part if the commit's timestamp were below its own.
  package var timestamp: Timestamp

  static let tag: UInt8 = 142

  package init(keys: [[UInt8]], timestamp: Timestamp) {
    self.keys = keys
    self.timestamp = timestamp
  }

  func encode(into writer: inout ByteWriter) {
    writer.write(Self.tag)
    writer.writeKeys(keys)
    writer.writeTimestamp(timestamp)
  }

  /// Reads what follows `tag`, through the action's tag.
  init(from reader: inout ByteReader) throws(DecodeError) {
    keys = try reader.readKeys(1...CommitPart.countMax - 1)
    timestamp = try reader.readTimestamp() ?? .zero
    guard try reader.read(UInt8.self) == CommitView.tag else { throw .invalid("prepared parts without a commit") }
  }
}
