import FSSchema

/// The party whose share of a pool a unit counts against.
///
/// A holder keeps the claimant for which it took its unit, because a role's rank can change before the release.
package struct Claimant: Hashable, Sendable {
  /// Decides which reserve a claimant can use.
  package enum Rank: Sendable { case ordinary, superuser, system }

  /// The name of a role. Work that belongs to no role has the prefix `fs_`, which no user's role can have.
  package let name: Name
  package let rank: Rank

  package init(_ name: String, _ rank: Rank) {
    self.name = Name(name)
    self.rank = rank
  }

  /// The node's own work, of which a client cannot start an unlimited amount.
  package static let system = Claimant("fs_system", .system)
  /// Batches that span shards. The node does not know their users, so they count as one role.
  static let batches = Claimant("fs_batches", .ordinary)
  /// The temporary bookmarks that have no owner, because they were created before cluster version 4.
  package static let unownedFeeds = Claimant("fs_feeds", .ordinary)
  /// The bookmarks of replication slots, which have a limit of their own.
  package static let slots = Claimant("fs_slots", .system)

  /// The name at the start of a sentence.
  var title: String { name.isReserved ? "The work of \(name.text)" : "Role \(name.text)" }
}
