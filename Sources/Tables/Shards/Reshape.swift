import Primitives

/// What a split or merge asks of a table's shard. It does nothing in another epoch, so it may be repeated, and come late.
///
///     epoch 8 | step 1 | of a split: shard 8, sized key | of a piece: its bytes, sized
package struct Reshape: Equatable, Sendable {
  package enum Step: Equatable, Sendable {
    /// Only the epoch rises: what was planned on it will never happen.
    case fence
    case split(at: [UInt8], into: ShardID)
    /// As `fence` while older versions of rows are kept.
    case freeze
    /// A `MergePiece` of the right neighbour.
    case absorb([UInt8])
  }

  package var epoch: UInt64
  package var step: Step

  package init(_ step: Step, epoch: UInt64) { (self.step, self.epoch) = (step, epoch) }

  /// The first half of a piece's entries as a piece, and where the next one begins. Nil when it has fewer than two.
  package static func half(of bytes: [UInt8]) -> (bytes: [UInt8], next: [UInt8])? {
    guard var piece = try? MergePiece(bytes), piece.entries.count > 1 else { return nil }
    let kept = piece.entries.count / 2
    let next = piece.entries[kept].key
    (piece.entries, piece.isLast) = (Array(piece.entries[..<kept]), false)
    return (piece.encoded, next)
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
    case .absorb(let piece):
      writer.write(UInt8(4))
      writer.writeSized(piece)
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
    default: throw .invalid("an unknown step of a split or merge")
    }
  }
}

/// Entries of a frozen shard, on their way into its left neighbour's log.
///
///     span | horizon 8 | clock 8 | last 1 | of each entry: key, value, sized
struct MergePiece {
  var span: ShardSpan
  /// Its rows can be read as of this moment and later ones.
  var horizon: Timestamp
  /// Of its `IdempotencyTotals`.
  var clock: UInt64
  var isLast = false
  var entries: [ShardMachine.Entry] = []

  var encoded: [UInt8] {
    var writer = ByteWriter()
    span.encode(into: &writer)
    writer.write(horizon.rawValue)
    writer.write(clock)
    writer.write(UInt8(isLast ? 1 : 0))
    for entry in entries {
      writer.writeSized(entry.key)
      writer.writeSized(entry.value)
    }
    return writer.bytes
  }
}

extension MergePiece {
  init(_ bytes: [UInt8]) throws(DecodeError) {
    self = try decode(bytes) { (reader) throws(DecodeError) in
      var piece = MergePiece(
        span: try ShardSpan(from: &reader), horizon: Timestamp(try reader.read()), clock: try reader.read())
      piece.isLast = try reader.read(UInt8.self) == 1
      while !reader.isAtEnd, piece.entries.count < TableLimits.partOperationsMax {
        let key = Array(try reader.readSized(limit: StateKey.bytesMax + IdempotencyKey.nameBytes))
        guard (piece.entries.last?.key ?? []).lexicographicallyPrecedes(key) else {
          throw .invalid("entries out of order")
        }
        piece.entries.append(.init(key: key, value: Array(try reader.readSized(limit: StoredValue.bytesMax))))
      }
      return piece
    }
  }
}
