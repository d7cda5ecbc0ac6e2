import Glibc

/// The descriptor and the disk space of a temporary file. The session's `MemoryAccount` lists it, so that both can be freed even
/// if the session's objects are never released.
package final class TemporaryFileSpace: @unchecked Sendable {
  package let descriptor: Int32
  package let pool: MemoryPool
  /// What the file has taken from the pool, in bytes. Only the session changes it.
  package var size = 0

  package init(descriptor: Int32, pool: MemoryPool) {
    self.descriptor = descriptor
    self.pool = pool
  }

  /// Deletes the file, which can block. Call it once.
  package func free() {
    close(descriptor)
    pool.give(size)
  }
}
