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

  private let contents = SessionMutex(Contents())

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
