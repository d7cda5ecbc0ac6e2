import FSAPI
import FSPrimitives
import FSTables

/// Supplies timestamps that identify read committed transactions, without waiting for the oracle (Docs/Internals/Locks.md).
///
/// The node that runs the oracle takes each one from it directly. Every other node fetches a block in advance, and the next block
/// before this one is used up or too old.
///
/// Such a timestamp is unique, but may be older than a commit that was acknowledged before the transaction began. **It must never
/// be a snapshot or a command's timestamp.** Everything else that uses a transaction's begin remains safe if that is too early:
/// it retains more history and records, asks more shards for the transaction's status, or rejects the transaction as too old.
///
/// Invariant: at most one request for a block is in flight.
package final class TransactionIDSource {
  private struct Block {
    var next: Timestamp
    var remaining: Int
    let requestedAt: Instant
    let state: CatalogState
  }

  /// A block is discarded when this changes. Dropping a table raises the horizon of transaction records to the time of the drop,
  /// and linking a cluster changes which timestamps count as its own.
  private struct CatalogState: Equatable {
    let generation: UInt64
    let usesUpperTimestamps: Bool

    init(_ catalog: Catalog) {
      generation = catalog.generation
      usesUpperTimestamps = catalog.usesUpperTimestamps
    }
  }

  private let lane: Lane
  private let client: ShardClient
  private let timestamps: TimestampClient

  private var block: Block?
  private var isFetching = false

  /// Bounds the error in a transaction's age, by which deadlock victims are chosen.
  private static let lifetime = Nanoseconds.seconds(1)
  /// The oracle recognizes a block by this size, so that it does not count it as writes in its `WriteCensus`.
  package static let blockSize = 1_024

  init(lane: Lane, client: ShardClient, timestamps: TimestampClient) {
    self.lane = lane
    self.client = client
    self.timestamps = timestamps
  }

  /// Returns nil if no timestamp is at hand.
  func take() -> Timestamp? {
    if let timestamp = timestamps.takeFromLocalOracle() { return timestamp }
    guard var current = block, current.remaining > 0, lane.now - current.requestedAt < Self.lifetime,
      current.state == CatalogState(lane.catalog)
    else {
      fetch()
      return nil
    }
    let timestamp = current.next
    current.next = timestamp + 1
    current.remaining -= 1
    block = current
    let isAging = 2 * (lane.now - current.requestedAt).rawValue > Self.lifetime.rawValue
    if isAging || 2 * current.remaining <= Self.blockSize { fetch() }
    return timestamp
  }

  private func fetch() {
    guard !isFetching else { return }
    isFetching = true
    let requestedAt = lane.now
    let state = CatalogState(lane.catalog)
    lane.tasks.soon { [self] in
      client.call(.takeTimestamps(UInt32(Self.blockSize)), until: requestedAt + Self.lifetime) { [self] reply in
        isFetching = false
        guard let first = reply.snapshot else { return }
        block = Block(next: first, remaining: Self.blockSize, requestedAt: requestedAt, state: state)
      }
    }
  }
}
