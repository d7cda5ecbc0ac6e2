import FSAPI
import FSPrimitives
import FSTables

/// Supplies timestamps that identify read committed transactions, without waiting for the oracle (Docs/Decisions/0091).
///
/// The node that runs the oracle takes each one from it directly. Every other node fetches a block in advance, and the next block
/// before this one is used up or too old. Its size follows the demand.
///
/// Such a timestamp is unique, but may be older than a commit that was acknowledged before the transaction began. **It must never
/// be a snapshot or a command's timestamp.** Everything else that uses a transaction's begin remains safe if that is too early:
/// it retains more history and records, asks more shards for the transaction's status, or rejects the transaction as too old.
///
/// Invariant: at most one request for a block is in flight.
final class TransactionIDSource {
  private struct Block {
    var next: Timestamp
    var remaining: Int
    let size: Int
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
  /// The calls of `take` since the last request.
  private var demand = 0

  /// Bounds the error in a transaction's age, by which deadlock victims are chosen.
  private static let lifetime = Nanoseconds.seconds(1)
  private static let sizes = 4...1_024

  init(lane: Lane, client: ShardClient, timestamps: TimestampClient) {
    self.lane = lane
    self.client = client
    self.timestamps = timestamps
  }

  /// Returns nil if no timestamp is at hand.
  func take() -> Timestamp? {
    if let timestamp = timestamps.takeFromLocalOracle() { return timestamp }
    demand += 1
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
    if isAging || 2 * current.remaining <= current.size { fetch() }
    return timestamp
  }

  private func fetch() {
    guard !isFetching else { return }
    isFetching = true
    // A block is replaced when half of it is used, so one that was used up quickly doubles.
    let size = min(max(4 * demand, Self.sizes.lowerBound), Self.sizes.upperBound)
    let requestedAt = lane.now
    let state = CatalogState(lane.catalog)
    demand = 0
    lane.tasks.soon { [self] in
      client.call(.takeTimestamps(UInt32(size)), until: requestedAt + Self.lifetime) { [self] reply in
        isFetching = false
        guard let first = reply.snapshot else { return }
        block = Block(next: first, remaining: size, size: size, requestedAt: requestedAt, state: state)
      }
    }
  }
}
