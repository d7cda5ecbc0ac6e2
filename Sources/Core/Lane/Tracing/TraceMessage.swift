import FSAPI
import FSEncoding
import FSPrimitives

/// Continues a trace on another node. Each message precedes the one that it is about, which is the same as without
/// tracing. Losing it loses only spans.
package enum TraceMessage: Equatable, Sendable {
  /// The request that is forwarded next, with this ID, is traced.
  case forward(id: UInt64, parent: SpanContext)
  /// This log entry has a traced command.
  case entry(ShardID, LogIndex, parent: SpanContext)
}

extension TraceMessage {
  func encode(into writer: inout ByteWriter) {
    switch self {
    case .forward(let id, let parent):
      writer.write(UInt8(1))
      writer.write(id)
      parent.encode(into: &writer)
    case .entry(let shard, let index, let parent):
      writer.write(UInt8(2))
      writer.write(shard.rawValue)
      writer.write(index.rawValue)
      parent.encode(into: &writer)
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    let kind: UInt8 = try reader.read()
    switch kind {
    case 1: self = .forward(id: try reader.read(), parent: try SpanContext(from: &reader))
    case 2:
      self = .entry(ShardID(try reader.read()), LogIndex(try reader.read()), parent: try SpanContext(from: &reader))
    default: throw .invalid("unknown trace message")
    }
  }
}
