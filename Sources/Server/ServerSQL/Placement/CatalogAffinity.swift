import FSPrimitives
import FSSQLSession
import Synchronization

/// Decides whether a session gains from the lane that has the shard with its database's catalog (Docs/Decisions/0374).
///
/// It gains if most of its statements use only tables of that shard. Otherwise that lane would only forward its requests, which
/// any lane can do, and would have to do so for all sessions of the database.
///
/// The counts do not depend on the session's lanes. So a session with a steady workload never moves in order to find out, which
/// would discard its plans.
final class CatalogAffinity {
  /// The statements since the last decision. The session's fiber adds to them from any thread.
  private let catalogStatements = Atomic(0)
  private let otherStatements = Atomic(0)
  /// Nil until there have been enough statements. Only the home lane uses this and `pauseEnd`.
  private var decision: Bool?
  private var pauseEnd = Instant.zero

  private static let statementsMin = 32
  /// A session that has left the catalog's lane stays away for this long, because its workload may alternate.
  private static let pause = Nanoseconds.seconds(60)

  func countStatement(using shards: ShardUse) {
    switch shards {
    case .catalogShard: catalogStatements.add(1, ordering: .relaxed)
    case .otherShards: otherStatements.add(1, ordering: .relaxed)
    }
  }

  /// Returns whether the session should follow the catalog's shard in the next round. A session without enough statements does so
  /// unless its database has further colocation groups, which exist in order to use other lanes.
  func review(databaseHasGroups: Bool, at now: Instant) -> Bool {
    let follows = decision ?? !databaseHasGroups
    let catalog = catalogStatements.load(ordering: .relaxed)
    let other = otherStatements.load(ordering: .relaxed)
    guard catalog + other >= Self.statementsMin else { return follows }
    catalogStatements.subtract(catalog, ordering: .relaxed)
    otherStatements.subtract(other, ordering: .relaxed)
    // Between the two thresholds, a session stays as it is.
    let willFollow = follows ? other < 2 * catalog : other < catalog && now >= pauseEnd
    if follows, !willFollow { pauseEnd = now + Self.pause }
    decision = willFollow
    return willFollow
  }
}
