import FSEncoding
import FSPrimitives
import FSStore
import FSTables

/// Prefetches the memory that upcoming commands will touch: their leaves in groups, and each record's insertion point
/// shortly before its command is applied.
final class Lookahead {
  /// The number of commands whose leaves are looked up together.
  private static let groupCount = 8
  /// How many commands ahead an insertion point is prefetched. The leaf's header is in the cache by then.
  private static let insertionPointDistance: UInt32 = 2

  /// A ring buffer of two groups, indexed by the distance from `first`.
  private let keys = UnsafeMutableBufferPointer<PrefetchKey>.allocate(capacity: 2 * groupCount)
  private var first: UInt32 = 0
  /// The first command that has not been prefetched, or nil if none is left.
  private var front: EntryCursor?
  private var seen: UInt32 = 0

  init() { keys.initialize(repeating: PrefetchKey.none) }
  deinit { keys.deallocate() }

  /// Starts prefetching for the commands from `cursor` on.
  func begin(_ cursor: EntryCursor) {
    (first, seen) = (cursor.ordinal, cursor.ordinal)
    front = cursor.count - cursor.ordinal > 1 ? cursor : nil
  }

  /// Prefetches ahead of the command at `ordinal`, which is applied next. Returns the leaf of its row, if known.
  func prefetch(from ordinal: UInt32, _ shard: ShardID, _ store: Store) throws(DecodeError) -> LeafHint {
    if front != nil, (ordinal - first) % UInt32(Self.groupCount) == 0 {
      if ordinal == first { try prefetchGroup(shard, store) }
      try prefetchGroup(shard, store)
    }
    let next = ordinal + Self.insertionPointDistance
    if next < seen { store.prefetchInsertionPoint(keys[Int(next - first) % keys.count]) }
    return ordinal < seen ? keys[Int(ordinal - first) % keys.count].leaf : .none
  }

  private func prefetchGroup(_ shard: ShardID, _ store: Store) throws(DecodeError) {
    guard var cursor = front else { return }
    let start = Int(seen - first) % keys.count
    var count = 0
    let payload = cursor.payload
    try payload.withBytes { (raw) throws(DecodeError) in
      while count < Self.groupCount, !cursor.isAtEnd {
        let range = try cursor.command(raw)
        keys[start + count] = ShardMachine.keyAhead(UnsafeRawBufferPointer(rebasing: raw[range])) ?? .none
        cursor.advance(over: range)
        count += 1
      }
      store.prefetchLeaves(shard, UnsafeMutableBufferPointer(rebasing: keys[start..<start + count]))
    }
    seen += UInt32(count)
    front = cursor.isAtEnd ? nil : cursor
  }
}
