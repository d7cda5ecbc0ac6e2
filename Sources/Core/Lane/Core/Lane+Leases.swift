extension Lane {
  /// Whether this lane may hold a lease that saves it a request: the node's setting `leases`.
  ///
  /// A lease is safe only if its *holder's* clock keeps running, so the holder decides, whatever the grantor's setting is. Every
  /// holder asks here before it requests one: `ReadIndexClient`, `CatalogLeaseHolder` and `TableLeaseHolder`. A leader requests none,
  /// and `RaftGroup.leaseExpiry` reads the same setting. Docs/Internals/Leases.md lists the leases that a lane cannot do without.
  var mayHoldLeases: Bool { settings.raft.leases }
}
