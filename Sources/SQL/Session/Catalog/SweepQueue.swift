import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLTypes
import FSSchema

/// Tells a lane's `StorageSweeper` where its sessions may have left something to remove.
///
/// The queue is only in memory. Whatever it loses is found by the next *survey*, which reads all catalogs.
package final class SweepQueue: Sendable {
  /// A row of a catalog that the sweeper has to examine: a claim, a dropped database or an index build. It need not exist.
  package struct Candidate: Hashable, Sendable {
    package let database: DatabaseDescriptor
    package let key: CatalogKey
  }

  package struct Contents: Sendable {
    package var candidates: [Candidate] = []
    /// The stored tables whose fences may be higher than required.
    package var fences: Set<Name> = []
    package var needsSurvey = false
  }

  /// Summarizes the stored tables that the sweeper keeps for reads of the past.
  package struct Retained: Sendable {
    /// When it found the oldest one.
    let since: Instant
    let count: Int
    let bytes: UInt64

    package init(since: Instant, count: Int, bytes: UInt64) {
      self.since = since
      self.count = count
      self.bytes = bytes
    }

    /// Whether a sweep would release one of them.
    package func exceeds(_ limits: RetirementLimits, at now: Instant) -> Bool {
      now >= since + limits.time || count > limits.count || bytes > limits.bytes
    }
  }

  /// A limit has removed stored tables that a role had dropped or replaced, before their time was over.
  package struct Eviction: Sendable {
    package let role: String
    package let database: String
    /// When the last of them would have been removed in any case.
    var end: Instant
  }

  private let contents = SessionMutex(Contents())
  private let retainedStorage = SessionMutex(Retained?.none)

  /// The sweeper sets it, and rests until the lane finds that the limits are exceeded. Nil if it keeps nothing.
  package var retained: Retained? {
    get { retainedStorage.withLock { $0 } }
    set { retainedStorage.withLock { $0 = newValue } }
  }

  private let recentEvictions = SessionMutex([Eviction]())
  private static let evictionsMax = 20

  /// At most one for each role and database. The latest is the last.
  package var evictions: [Eviction] { recentEvictions.withLock { $0 } }

  package func noteEviction(of role: String, in database: String, until end: Instant) {
    recentEvictions.withLock { evictions in
      var eviction = Eviction(role: role, database: database, end: end)
      if let position = evictions.firstIndex(where: { $0.role == role && $0.database === database }) {
        eviction.end = max(end, evictions.remove(at: position).end)
      }
      evictions.append(eviction)
      if evictions.count > Self.evictionsMax { evictions.removeFirst() }
    }
  }

  package func forgetEvictions(endedAt now: Instant) {
    recentEvictions.withLock { evictions in evictions.removeAll { $0.end <= now } }
  }

  /// A survey replaces any further candidates.
  private static let candidatesMax = 10_000

  package func add(_ keys: [CatalogKey], in database: DatabaseDescriptor) {
    let added = keys.map { Candidate(database: database, key: $0) }
    contents.withLock { contents in
      if contents.candidates.count + added.count <= Self.candidatesMax {
        contents.candidates += added
      } else {
        contents.needsSurvey = true
      }
    }
  }

  /// Returns false if the fence is queued already, or the queue is full. The next call that meets the fence adds it again.
  func add(fence storage: String) -> Bool {
    contents.withLock { $0.fences.count < Self.candidatesMax && $0.fences.insert(Name(storage)).inserted }
  }

  package func requestSurvey() { contents.withLock { $0.needsSurvey = true } }

  /// Empties the queue.
  package func take() -> Contents { contents.withLock { exchange(&$0, with: Contents()) } }
}
