import FSSQLStorage
import FSSQLTypes

extension SQLTransaction {
  /// Runs `attempt`, which plans and starts one statement, and runs it again for as long as it throws `StaleCatalog` before its
  /// first effect. This is the only place that repeats a statement without a rollback.
  ///
  /// - Parameter reloadsCatalog: False for a statement that has to keep the snapshot of its caller.
  /// - Throws: 40001 if the catalog turns out to be stale after an effect, or `plansMax` times. Never `StaleCatalog`.
  @inline(__always) func replanning<Result>(reloadsCatalog: Bool = true, _ attempt: () throws -> Result) throws
    -> Result
  {
    let before = effectCount
    let noticeCount = session.notices.pending.count
    for _ in 0..<Self.plansMax {
      do { return try attempt() } catch is StaleCatalog {
        let isRepeatable = effectCount == before
        // Even a statement that fails loads the catalog, so that the next transaction does not begin with the stale one.
        if reloadsCatalog { try reloadCatalog() }
        guard isRepeatable else { break }
        session.notices.discard(after: noticeCount)
      }
    }
    throw SQLError.concurrentSchemaChange
  }

  /// Increases with each effect of the transaction's statements.
  @inline(__always) private var effectCount: UInt64 {
    node.effects.count &+ UInt64(truncatingIfNeeded: storage.writeCount)
  }
}

extension SQLError {
  package static let concurrentSchemaChange = SQLError(
    .serializationFailure, "the schema was changed concurrently", hint: "Run the transaction again.")
}
