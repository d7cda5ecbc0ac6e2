import FSSchema

/// What the pools have to know about a role. It decides who gets capacity, and grants no right.
package struct RoleStanding: Sendable {
  package var isSuperuser = false
  /// Whether the role is a member of `fs_backup`.
  package var takesBackups = false
  /// False after NOLOGIN, and for a role that has been dropped.
  package var canLogIn = true
  /// The role's CONNECTION LIMIT.
  package var connectionLimit: Int?

  package init() {}
}

/// Tells the claimant for a user's name.
///
/// The node does not read the access policy, so its driver supplies the facts. Until then, every role is an ordinary one.
package final class RoleDirectory {
  private var lookUp: (String) -> RoleStanding = { _ in RoleStanding() }
  private var listSuperusers: () -> [String] = { [] }
  /// Never iterated.
  private var known: [Name: RoleStanding] = [:]
  /// The last result. A run of calls for one user needs no hashing.
  private var recent: (name: Name, standing: RoleStanding)?
  private var wasConsulted = false

  private static let knownMax = 10_000

  package init() {}

  /// Replaces the source of the facts. Its results must not change until the next call.
  package func install(superusers: @escaping () -> [String], lookUp: @escaping (String) -> RoleStanding) {
    listSuperusers = superusers
    self.lookUp = lookUp
    known = [:]
    recent = nil
  }

  /// Returns whether a role has been looked up since the last call. The driver then checks that its policy is current.
  package func takeWasConsulted() -> Bool { exchange(&wasConsulted, with: false) }

  /// Visits all roles, so it is slow.
  func superusers() -> [String] {
    wasConsulted = true
    return listSuperusers()
  }

  package func standing(of user: String) -> RoleStanding {
    wasConsulted = true
    let name = Name(user)
    if let recent, recent.name == name { return recent.standing }
    if known.count >= Self.knownMax { known = [:] }
    let standing = known[name] ?? lookUp(user)
    known[name] = standing
    recent = (name, standing)
    return standing
  }

  package func claimant(_ user: String) -> Claimant {
    Claimant(user, standing(of: user).isSuperuser ? .superuser : .ordinary)
  }

  /// Like `claimant`, for a resource that backups need. A role that takes backups uses the system's reserve.
  package func backupClaimant(_ user: String) -> Claimant {
    let standing = standing(of: user)
    return Claimant(user, standing.isSuperuser ? .superuser : standing.takesBackups ? .system : .ordinary)
  }
}
