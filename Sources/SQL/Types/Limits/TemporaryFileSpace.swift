import Glibc

/// The descriptor and the disk space of a temporary file. The session's `MemoryAccount` lists it, so that both can be freed even
/// if the session's objects are never released.
package final class TemporaryFileSpace: @unchecked Sendable {
  package let descriptor: Int32
  private let claim: PoolClaim
  /// What the file has taken from the pool, in bytes. Only the session changes it.
  package private(set) var size = 0

  package init(descriptor: Int32, claim: PoolClaim) {
    self.descriptor = descriptor
    self.claim = claim
  }

  /// Throws 53100 if that would exceed the share of the role or of the database.
  package func grow(by bytes: Int) throws {
    if let usage = claim.take(bytes) {
      throw usage.error(
        .diskFull, "temporary files are too large", resource: "space for them", requested: bytes, by: claim.owner,
        hint: "Process fewer rows at a time, add an index, close unused cursors, drop temporary tables, "
          + "or increase the node's memory setting.")
    }
    size += bytes
  }

  /// Throws 53100 if the role or the database exceeds its share of a disk on which `freeBytes` remain for temporary files. A disk
  /// can be much smaller than the pool's limit.
  package func checkShareOfDisk(freeBytes: Int) throws {
    let held = claim.usage
    let usage = PoolUsage(limit: held.total + freeBytes, total: held.total, database: held.database, role: held.role)
    guard usage.role > usage.roleShare else { return }
    throw usage.error(
      .diskFull, "temporary files are too large", resource: "free disk space", requested: usage.role - usage.roleShare,
      by: claim.owner,
      hint: "Process fewer rows at a time, close unused cursors, drop temporary tables, or enlarge the disk.")
  }

  /// Deletes the file, which can block. Call it once.
  package func free() {
    close(descriptor)
    claim.give(size)
  }
}
