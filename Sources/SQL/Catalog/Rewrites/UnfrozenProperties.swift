import FSSQLTypes

/// The properties of a table that can change while an online rewrite has marked it (Docs/Decisions/0330).
///
/// The mark holds the table's future descriptor, so any other change would be lost. `RewriteReaction` rejects such a change, and the
/// exchange fails after one that no statement has made. The exchange takes these properties from the current descriptor.
package struct UnfrozenProperties {
  fileprivate var revision: UInt32 = 0
  fileprivate var referencedBy: [OID] = []
  /// The emergency stop of expiry must not wait for a job, and a restore sets it in all tables.
  fileprivate var isExpiryPaused = false
  /// Resuming sets it, and so does an exchange that moves rows or converts an expiry column.
  fileprivate var expiryWait: ExpiryWait?

  /// The values of a new table.
  static var initial: UnfrozenProperties { UnfrozenProperties() }
}

extension TableDescriptor {
  package var unfrozen: UnfrozenProperties {
    get {
      UnfrozenProperties(
        revision: revision, referencedBy: referencedBy, isExpiryPaused: expiryOptions.isPaused,
        expiryWait: expiryOptions.wait)
    }
    set {
      revision = newValue.revision
      referencedBy = newValue.referencedBy
      expiryOptions.isPaused = newValue.isExpiryPaused
      expiryOptions.wait = newValue.expiryWait
    }
  }
}
