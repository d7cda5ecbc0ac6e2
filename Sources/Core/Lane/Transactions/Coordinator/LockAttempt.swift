import FSAPI
import FSPrimitives
import FSTables

/// An attempt to take the locks of several shards in one round trip (Docs/Internals/Locks.md).
///
/// Statements do not deadlock because each waits only while it holds nothing that comes later in its order. An attempt keeps that rule:
/// none of its requests waits, and the caller releases everything after the first slice that has not been granted whole.
///
///     slices, in the order of locking     A         B          C         D
///     responses                         granted   conflict   granted   granted
///     the caller                        keeps     waits      releases both, and tries them again after B
///
/// Each slice is requested in a generation of its own, so the message that undoes a savepoint can release exactly the later slices. The
/// next request has a higher generation, so that message does no harm if it is late. If it is lost, a lock is only held too early.
final class LockAttempt {
  typealias Slice = [LockRequest.Row]
  typealias Grant = (state: RowState, shard: ShardID)

  let slices: [Slice]
  /// For each slice, those of its first rows that have been granted.
  private(set) var granted: [[Grant]]
  /// One for each slice.
  private let generations: Range<UInt32>
  private var bytes = 0

  /// The requests are small, and the locks of a loop alternate between the shards of a table and those of its indexes.
  private static let slicesMax = 4 * ShardClient.fanOut

  /// Takes the first slices. Returns nil, without an effect, if the first slice has to be requested alone.
  init?(_ candidates: ArraySlice<Slice>, _ lock: SessionLock, in transaction: Transaction, at version: ClusterVersion) {
    guard candidates.count > 1, version >= .third, lock.waits else { return nil }
    // A repeated upgrade keeps its first generation, so a late release would undo it.
    let later = candidates.dropFirst().prefix(Self.slicesMax - 1).prefix { $0.allSatisfy { $0.upgradedMode == nil } }
    guard !later.isEmpty, let generations = transaction.buffer.reserveGenerations(later.count + 1) else { return nil }
    self.generations = generations
    slices = Array(candidates.prefix(later.count + 1))
    granted = slices.map { _ in [] }
  }

  /// The transaction's generation until it adds a savepoint or rolls back to one.
  var nextGeneration: UInt32 { generations.upperBound }

  /// The generations of the slices after the one at `position`.
  func generations(after position: Int) -> Range<UInt32> {
    (generations.lowerBound + UInt32(position) + 1)..<generations.upperBound
  }

  /// Sends the requests, and calls `done` once all have ended. It reports no errors, because the request that waits meets them again.
  ///
  /// - Parameter bytesMax: No further rows are requested once the rows so far have this size.
  /// - Parameter request: Returns the request that would wait for some rows.
  func start(
    for transaction: Transaction, through client: ShardClient, bytesMax: Int, until deadline: Instant,
    request: @escaping (Slice) -> LockRequest, then done: @escaping () -> Void
  ) {
    let reclaimCount = transaction.reclaimCount
    client.forEach(Array(slices.indices), width: slices.count) { [self] position, next in
      client.sendAll(slices[position], until: deadline) { [self] rows in
        transaction.noteLocks(in: client.shard(of: rows[0].key))
        var lock = request(rows)
        lock.generation = generations.lowerBound + UInt32(position)
        lock.queueing = .never
        return transaction.request(.lock(lock))
      } take: { [self] response, rows in
        guard case .rows(let states, let shard) = response else { return nil }
        transaction.noteLocks(in: shard)
        granted[position] += states.map { (state: $0, shard: shard) }
        for state in states { bytes += state.row?.count ?? 0 }
        let continues = bytes <= bytesMax && transaction.end == nil && transaction.buffer.generation == nextGeneration
        return continues ? states.count : rows.count
      } then: { _ in
        next(nil)
      }
    } then: { [self] _ in
      // A reclaim names only the locks in the transaction's buffer, so a new leader may lack these.
      if transaction.reclaimCount != reclaimCount { granted = slices.map { _ in [] } }
      done()
    }
  }
}
