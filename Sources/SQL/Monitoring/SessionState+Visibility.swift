extension SessionState {
  /// Whether the session sees the statements and sessions of other users and the cluster's events, and may reset statistics.
  var canMonitor: Bool { user == "admin" }

  /// Returns whether the session may cancel the statements of this user's sessions, and terminate them.
  func canSignal(_ user: String) -> Bool { self.user == "admin" || self.user.utf8.elementsEqual(user.utf8) }
}
