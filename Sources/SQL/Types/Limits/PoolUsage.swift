/// What one role and one database hold of a `MemoryPool`, and the shares that follow from that. All values are in bytes.
///
/// Nothing can be taken back from an idle cursor, so nobody may take the last bytes. Each holder has to leave a fixed fraction of
/// what it could otherwise get:
///
///     a database's share = 15/16 of (what it holds + what is free)
///     a role's share     =   5/6 of (what it holds + what is left of the database's share)
///
/// A role that is alone thus gets 78 % of the pool. A second one then gets 13 % in the same database, or 17 % in another. The share
/// of a large holder shrinks as others take memory, so it fails first, and roles that keep competing converge on equal amounts.
///
/// This is the algorithm of Choudhury and Hahne, "Dynamic queue length thresholds for shared-memory packet switches" (1998), on
/// two levels (Docs/Decisions/0191).
package struct PoolUsage: Equatable, Sendable {
  package let limit: Int
  /// What everybody holds.
  package let total: Int
  /// What all roles hold in the database.
  package let database: Int
  /// What the role holds in all databases.
  package let role: Int

  package var databaseShare: Int { max(0, limit - total + database) / 16 * 15 }
  package var roleShare: Int { max(0, databaseShare - database + role) / 6 * 5 }

  /// What the role can still take in the database.
  package var available: Int { max(0, roleShare - role) }

  var holdsHalfOfShare: Bool { role > 0 && role >= roleShare / 2 }

  /// Whether a request fails because of what other roles hold in the same database.
  private func exceedsDatabaseShare(_ bytes: Int) -> Bool {
    database > 2 * role && bytes > (databaseShare - database) / 6 * 5
  }

  /// Returns the error for a request of `bytes` that exceeds `available`. `resource` names the pool, as in "memory for SQL".
  package func error(
    _ state: SQLState, _ message: String, resource: String, requested bytes: Int, by owner: PoolOwner, hint: String
  ) -> SQLError {
    let isDatabase = exceedsDatabaseShare(bytes)
    let holder = isDatabase ? "database \"\(owner.database)\"" : "role \"\(owner.role)\""
    let held = isDatabase ? database : role
    let share = isDatabase ? databaseShare : roleShare
    return SQLError(
      state, "\(message): \(holder) would exceed its share of the \(resource)",
      detail: "It holds \(Self.text(held)) on this node, and needs \(Self.text(bytes)) more. "
        + "Its share is \(Self.text(share)) of \(Self.text(limit)) while others hold \(Self.text(total - held)).",
      hint: hint)
  }

  private static func text(_ bytes: Int) -> String { bytes < 10 << 20 ? "\(bytes >> 10) KiB" : "\(bytes >> 20) MiB" }
}
