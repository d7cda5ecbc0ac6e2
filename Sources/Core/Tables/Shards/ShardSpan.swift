import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// The key range that a shard owns. The shard's own log is authoritative, and the catalog has a copy for routing.
package struct ShardSpan: Hashable, Sendable {
  /// The bounds, which are encoded keys or key prefixes of at most `keyBytesMax` bytes. `end` is exclusive, and an
  /// empty bound is unbounded.
  package var start: [UInt8] = []
  package var end: [UInt8] = []
  /// Incremented by every split or merge, including cancelled ones. A command planned for another epoch has no effect.
  package var epoch: UInt64 = 1
  /// Whether the rows are being merged into the left neighbour. A frozen shard serves none of them.
  package var isFrozen = false

  package static let keyBytesMax = 256

  /// Creates a span that covers a whole table.
  package init() {}

  /// Whether the shard has never been split, so that no key comparison is needed.
  @inline(__always) package var isPristine: Bool { epoch == 1 }

  /// Whether the span holds every key.
  @inline(__always) var isWhole: Bool { !isFrozen && start.isEmpty && end.isEmpty }

  /// Whether the span holds the row with this encoded key.
  package func holds(_ key: UnsafeRawBufferPointer) -> Bool {
    guard !isFrozen, start.isEmpty || start.withBytes({ compareBytes(key, $0) >= 0 }) else { return false }
    return end.isEmpty || end.withBytes { compareBytes(key, $0) < 0 }
  }

  package func holds(_ key: some Collection<UInt8>) -> Bool {
    !isFrozen && !key.lexicographicallyPrecedes(start) && (end.isEmpty || key.lexicographicallyPrecedes(end))
  }

  package func canSplit(at key: [UInt8]) -> Bool { key.count <= Self.keyBytesMax && key != start && holds(key) }

  /// The same range in the next epoch.
  var inNextEpoch: ShardSpan {
    var next = self
    next.epoch += 1
    return next
  }

  func split(at key: [UInt8]) -> (left: ShardSpan, right: ShardSpan) {
    var (left, right) = (inNextEpoch, inNextEpoch)
    (left.end, right.start) = (key, key)
    return (left, right)
  }

  func extended(to end: [UInt8]) -> ShardSpan {
    var next = inNextEpoch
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
    guard flag <= 1, (1..<1 << 62).contains(epoch) else { throw .invalid("an invalid shard span") }
    isFrozen = flag == 1
    start = Array(try reader.readSized(limit: Self.keyBytesMax))
    end = Array(try reader.readSized(limit: Self.keyBytesMax))
  }

  /// Formats a bound as the API shows it.
  package static func text(_ key: [UInt8]) -> String {
    var out: [UInt8] = []
    key.withBytes { Base64.standard.append($0, to: &out) }
    return String(decoding: out, as: UTF8.self)
  }
}

/// The position in a table's key space that determines a request's shard.
package enum KeyPlace: Equatable, Sendable {
  case at([UInt8])
  /// The start of a descending scan; nil means after all keys.
  case before([UInt8]?)

  /// Whether this position is at or after a shard boundary at `start`.
  func reaches(_ start: [UInt8]) -> Bool {
    switch self {
    case .at(let key): !key.lexicographicallyPrecedes(start)
    case .before(let key): start.isEmpty || key.map(start.lexicographicallyPrecedes) ?? true
    }
  }

  package func isIn(_ span: ShardSpan) -> Bool {
    !span.isFrozen && reaches(span.start) && (span.end.isEmpty || !reaches(span.end))
  }
}

extension ShardSpan {
  /// Returns a split point near an encoded key, such that rows with the same first key value stay together.
  ///
  /// Returns nil unless `key` is a row's whole key. Requests are also addressed by range bounds and key prefixes, and a
  /// client's key is validated only when its request is executed.
  package static func splitKey(near key: [UInt8], of table: Table) -> [UInt8]? {
    key.withBytes { key in
      #if PLANTED_BUGS
        if PlantedBug.sampledKeyNotValidated.isPlanted { _ = table.component(0, of: key) }
      #endif
      guard table.isValidKey(key) else { return nil }
      return Array(key.prefix(min(table.keyOffset + table.component(0, of: key).count, keyBytesMax)))
    }
  }
}
