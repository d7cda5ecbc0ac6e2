import FSEncoding
import FSPrimitives

/// The parts of a response that an idempotency record keeps besides the outcomes: the results of increments, generated keys, the
/// counts of range deletions, or the result of an SQL statement. Shards do not interpret them.
///
///     varint count | each part, sized
package struct ReturnedValues: Hashable, Sendable {
  package var parts: [[UInt8]]

  /// The limit on all parts together. With the outcomes of the largest batch, a record is then smaller than the largest row.
  package static let bytesMax = 512 << 10

  package init(_ parts: [[UInt8]]) { self.parts = parts }

  func encode(into writer: inout ByteWriter) { writer.writeList(parts) { $0.writeSized($1) } }

  init(from reader: inout ByteReader) throws(DecodeError) {
    parts = try reader.readList(0...Int(UInt16.max)) { (reader) throws(DecodeError) in
      Array(try reader.readSized(limit: Self.bytesMax))
    }
  }
}

extension CommandResult {
  /// Whether this is the result of a session's write that has succeeded, and so has to be committed.
  package var needsCommit: Bool {
    switch self {
    case .batch, .returned: true
    default: false
    }
  }

  /// Returns the result of a write once its transaction has committed at `timestamp`.
  package func committed(at timestamp: Timestamp) -> CommandResult {
    switch self {
    case .batch(let outcomes): .batch(outcomes.map { $0.committed(at: timestamp) })
    case .returned(let outcomes, let values): .returned(outcomes.map { $0.committed(at: timestamp) }, values)
    default: self
    }
  }
}
