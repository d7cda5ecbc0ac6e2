extension SessionState {
  /// Whether the session sees the statements and sessions of other users, and the cluster's events.
  var canMonitor: Bool { (try? access.allows { $0.has(.monitor) }) ?? false }

  /// Returns whether the session may cancel the statements of this user's sessions, and terminate them.
  func canSignal(_ user: String) throws -> Bool {
    try access.allows { principal in
      principal.isSuperuser
        || principal.policy.role(named: user)?.isSuperuser != true
          && (principal.inherits(user) || principal.has(.signalBackend))
    }
  }
}
