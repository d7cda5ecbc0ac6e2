import FSAPI
import FSSQLStorage
import FSTables

extension NodeClient {
  /// Like `SQLTransaction.earlierResult`, but the session's transaction continues.
  package func earlierResult(of write: IdempotentWrite) throws -> CommandResult? {
    try retrying {
      let storage = StorageTransaction(.autonomous, isolation: .readCommitted, self)
      defer { storage.rollBack() }
      return try storage.earlierResult(of: write)
    }
  }
}

extension StorageTransaction {
  /// Returns what the record of a write's key says, or nil if there is none. It records nothing, and ends the transaction.
  func earlierResult(of write: IdempotentWrite) throws -> CommandResult? {
    let found = try commit(once: write, .row(.malformed))
    return found == .row(.malformed) || found == .tooManyKeys ? nil : found
  }
}
