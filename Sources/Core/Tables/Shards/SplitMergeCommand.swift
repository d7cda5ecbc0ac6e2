import FSEncoding
import FSPrimitives
import FSSchema

/// One step of a split, detach or merge, applied by a user shard. It has no effect in any other epoch, so retries and late
/// delivery are safe.
///
///     epoch 8 | step 1 | for a split: shard 8, sized key | for a merge chunk: sized bytes
///         | for a detach: shard 8, table 4 | for a tally: goal 8, sized state key, and with parts their size 8
package struct SplitMergeCommand: Equatable, Sendable {
  package enum Step: Equatable, Sendable {
    /// Increments the epoch, which invalidates every command planned for the old one.
    case fence
    case split(at: [UInt8], into: ShardID)
    /// Moves a table from a shared shard to a shard of its own.
    case detach(TableID, into: ShardID)
    /// Freezes the shard for a merge.
    case freeze
    /// Absorbs a `MergeChunk` from the right neighbour.
    case absorb([UInt8])
    /// Prepares the split or detach of the rows from this state key on, until `SplitTally.progress` reaches `goal`.
    /// `partBytes` needs cluster version 4, and makes the tally keep `TallyParts` of that size.
    case tally(from: [UInt8], goal: Int64, partBytes: UInt64? = nil)
  }

  package var epoch: UInt64
  package var step: Step

  package init(_ step: Step, epoch: UInt64) { (self.step, self.epoch) = (step, epoch) }

  /// Returns a chunk with the first half of the entries, and the key at which the next chunk starts. Returns nil if
  /// there are fewer than two entries.
  package static func half(of bytes: [UInt8]) -> (bytes: [UInt8], next: [UInt8])? {
    guard var chunk = try? MergeChunk(bytes), chunk.entries.count > 1 else { return nil }
    let headCount = chunk.entries.count / 2
    let next = chunk.entries[headCount].key
    (chunk.entries, chunk.isLast) = (Array(chunk.entries[..<headCount]), false)
    return (chunk.encoded, next)
  }

  package func encode(into writer: inout ByteWriter) {
    writer.write(epoch)
    switch step {
    case .fence: writer.write(UInt8(1))
    case .split(let key, let child):
      writer.write(UInt8(2))
      writer.write(child.rawValue)
      writer.writeSized(key)
    case .freeze: writer.write(UInt8(3))
    case .absorb(let chunk):
      writer.write(UInt8(4))
      writer.writeSized(chunk)
    case .detach(let table, let child):
      writer.write(UInt8(5))
      writer.write(child.rawValue)
      writer.write(table.rawValue)
    case .tally(let start, let goal, let partBytes):
      writer.write(UInt8(partBytes == nil ? 6 : 7))
      writer.write(UInt64(bitPattern: goal))
      writer.writeSized(start)
      if let partBytes { writer.write(partBytes) }
    }
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    epoch = try reader.read()
    switch try reader.read(UInt8.self) {
    case 1: step = .fence
    case 2:
      let child = ShardID(try reader.read())
      step = .split(at: Array(try reader.readSized(limit: ShardSpan.keyBytesMax)), into: child)
    case 3: step = .freeze
    case 4: step = .absorb(Array(try reader.readSized(limit: TableLimits.commandBytesMax)))
    case 5:
      let child = ShardID(try reader.read())
      step = .detach(TableID(try reader.read()), into: child)
    case 6:
      let goal = try SplitTally.readProgress(&reader)
      step = .tally(from: try SplitTally.readStart(&reader), goal: goal)
    case 7:
      let goal = try SplitTally.readProgress(&reader)
      let start = try SplitTally.readStart(&reader)
      step = .tally(from: start, goal: goal, partBytes: try TallyParts.readPartBytes(&reader))
    default: throw .invalid("an unknown split or merge step")
    }
  }
}

/// A group of entries from a frozen shard, to be replicated through its left neighbour's log.
///
///     span | horizon 8 | changes after 8 | clock 8 | last 1 | per entry: sized key, sized value
struct MergeChunk {
  var span: ShardSpan
  /// The earliest timestamp at which the rows can be read.
  var horizon: Timestamp
  /// The source shard has every change after this timestamp.
  var changesAfter: Timestamp
  /// The source shard's idempotency clock.
  var clock: UInt64
  var isLast = false
  var entries: [TreeEntry] = []

  var encoded: [UInt8] {
    var writer = ByteWriter()
    span.encode(into: &writer)
    writer.write(horizon.rawValue)
    writer.write(changesAfter.rawValue)
    writer.write(clock)
    writer.write(UInt8(isLast ? 1 : 0))
    for entry in entries {
      writer.writeSized(entry.key)
      writer.writeSized(entry.value)
    }
    return writer.bytes
  }
}

extension MergeChunk {
  init(_ bytes: [UInt8]) throws(DecodeError) {
    self = try decode(bytes) { (reader) throws(DecodeError) in
      var chunk = MergeChunk(
        span: try ShardSpan(from: &reader), horizon: Timestamp(try reader.read()),
        changesAfter: try reader.readTimestamp() ?? .zero, clock: try reader.read())
      chunk.isLast = try reader.read(UInt8.self) == 1
      while !reader.isAtEnd, chunk.entries.count < TableLimits.partOperationsMax {
        let key = Array(try reader.readSized(limit: StateKey.bytesMax + IdempotencyKey.nameBytes))
        guard (chunk.entries.last?.key ?? []).lexicographicallyPrecedes(key) else {
          throw .invalid("entries out of order")
        }
        chunk.entries.append(.init(key: key, value: Array(try reader.readSized(limit: StoredValue.bytesMax))))
      }
      return chunk
    }
  }
}
