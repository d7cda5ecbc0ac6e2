import Primitives

/// Which rows of its table a shard has. Its own log decides that; the catalog has a copy to route by.
package struct ShardSpan: Hashable, Sendable {
  /// Encoded keys or beginnings of such, at most `keyBytesMax` bytes; `end` is not in it. Empty: no bound.
  package var start: [UInt8] = []
  package var end: [UInt8] = []
  /// Rises with each split or merge, also with one that is given up: a command that was planned on another epoch does nothing.
  package var epoch: UInt64 = 1
  /// Its rows are on their way to its left neighbour: it serves none of them any more.
  package var isFrozen = false

  package static let keyBytesMax = 256

  /// All of a table.
  package init() {}

  /// It was never split: nothing has to be compared.
  @inline(__always) package var isPristine: Bool { epoch == 1 }

  package func holds(_ key: some Collection<UInt8>) -> Bool {
    !isFrozen && !key.lexicographicallyPrecedes(start) && (end.isEmpty || key.lexicographicallyPrecedes(end))
  }

  package func canSplit(at key: [UInt8]) -> Bool { key.count <= Self.keyBytesMax && key != start && holds(key) }

  /// The same keys in the next epoch.
  var fenced: ShardSpan {
    var next = self
    next.epoch += 1
    return next
  }

  func split(at key: [UInt8]) -> (left: ShardSpan, right: ShardSpan) {
    var (left, right) = (fenced, fenced)
    (left.end, right.start) = (key, key)
    return (left, right)
  }

  func extended(to end: [UInt8]) -> ShardSpan {
    var next = fenced
    next.end = end
    return next
  }

  ///     epoch 8 | frozen 1 | start, end: sized
  package func encode(into writer: inout ByteWriter) {
    writer.write(epoch)
    writer.write(UInt8(isFrozen ? 1 : 0))
    writer.writeSized(start)
    writer.writeSized(end)
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    epoch = try reader.read()
    let flag: UInt8 = try reader.read()
    guard flag <= 1, (1..<1 << 62).contains(epoch) else { throw .invalid("a span that no shard has") }
    isFrozen = flag == 1
    start = Array(try reader.readSized(limit: Self.keyBytesMax))
    end = Array(try reader.readSized(limit: Self.keyBytesMax))
  }

  /// As the API shows a bound.
  package static func text(_ key: [UInt8]) -> String {
    var out: [UInt8] = []
    key.withBytes { appendBase64($0, .standard, to: &out) }
    return String(decoding: out, as: UTF8.self)
  }
}

/// The place among a table's keys by which a request finds its shard.
package enum KeyPlace: Equatable, Sendable {
  case at([UInt8])
  /// Where a descending scan begins; nil: behind all keys.
  case before([UInt8]?)

  /// A shard that begins with this key begins here or before.
  func reaches(_ start: [UInt8]) -> Bool {
    switch self {
    case .at(let key): !key.lexicographicallyPrecedes(start)
    case .before(let key): start.isEmpty || key.map(start.lexicographicallyPrecedes) ?? true
    }
  }

  func isIn(_ span: ShardSpan) -> Bool {
    !span.isFrozen && reaches(span.start) && (span.end.isEmpty || !reaches(span.end))
  }
}

extension Table {
  /// Where to split near this valid key: rows that have the same value in the first column of their keys stay together.
  package func splitKey(near key: [UInt8]) -> [UInt8] {
    key.withBytes { Array($0.prefix(min(keyOffset + component(0, of: $0).count, ShardSpan.keyBytesMax))) }
  }
}
