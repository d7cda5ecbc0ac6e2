import FSAPI
import FSSQLStorage
import FSTables

extension SQLTransaction {
  /// Leaves `commit(by:)` before it treats the transaction as committed.
  private struct NotCommitted: Error {
    let earlier: CommandResult
  }

  /// Commits a write that has succeeded together with the record of its result, unless its idempotency key has been used. The
  /// write's anchor must have been set.
  ///
  /// - Returns: The result with its versions. If it is `replayed` or a rejection instead, the caller must roll back.
  package func commit(once write: IdempotentWrite, _ result: CommandResult) throws -> CommandResult {
    precondition(result.needsCommit, "only a write that has succeeded is committed")
    var recorded = result
    do {
      try commit { storage in
        recorded = try storage.commit(once: write, result)
        guard storage.commitTimestamp != nil else { throw NotCommitted(earlier: recorded) }
      }
    } catch let error as NotCommitted { return error.earlier }
    return recorded
  }

  /// Returns what the record of a write's key says, or nil if there is none. It records nothing, and ends the node's transaction.
  package func earlierResult(of write: IdempotentWrite) throws -> CommandResult? {
    let found = try storage.commit(once: write, .row(.malformed))
    return found == .row(.malformed) || found == .tooManyKeys ? nil : found
  }
}
