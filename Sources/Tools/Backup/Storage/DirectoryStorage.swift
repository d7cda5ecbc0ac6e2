import FSRing
import FoundationEssentials
import Glibc

/// Backups in a directory. The lock is `flock` on the file `lock`, so it ends with its process.
package final class DirectoryStorage: BackupStorage {
  package let location: String
  private var lock: Int32?

  package init(_ path: String) { location = path }

  package var fullLocation: String { ProcessInfo.processInfo.hostName + ":" + URL(fileURLWithPath: location).path }

  package func list() throws(BackupError) -> [String: Int] {
    var sizes: [String: Int] = [:]
    for name in try attempt({ () throws(SystemError) in try FileSystem.list(location) }) ?? [] {
      var status = stat()
      if stat(path(name), &status) == 0 {
        sizes[name] = Int(status.st_size)
      } else if errno != ENOENT {
        throw Self.error(SystemError("stat", path(name)))
      }
    }
    return sizes
  }

  package func read(_ name: String) throws(BackupError) -> [UInt8]? {
    try attempt { () throws(SystemError) in try FileSystem.read(path(name), limit: BackupFile.bytesMax) }
  }

  package func write(_ name: String, _ bytes: [UInt8]) throws(BackupError) {
    do throws(SystemError) { try FileSystem.replace(path(name), with: bytes) } catch {
      unlink(path(name) + Self.temporarySuffix)
      throw Self.error(error)
    }
  }

  package func remove(_ name: String) throws(BackupError) {
    try attempt { () throws(SystemError) in
      try FileSystem.remove(path(name))
      try FileSystem.synchronizeDirectory(location)
    }
  }

  package func holdLock() throws(BackupError) {
    guard lock == nil else { return }
    do throws(SystemError) { try Self.makeDirectories(location) } catch { throw Self.error(error) }
    let descriptor = open(path("lock"), O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { throw Self.error(SystemError("open", path("lock"))) }
    guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
      let error = SystemError("flock", path("lock"))
      close(descriptor)
      guard error.code == EWOULDBLOCK else { throw Self.error(error) }
      throw .locked(holder: "\(path("lock")) is locked", expiresInSeconds: nil)
    }
    lock = descriptor
    // A writer that was killed may have left a temporary file.
    for name in try list().keys where name.hasSuffix(Self.temporarySuffix) && BackupID(fileName: name) != nil {
      try remove(name)
    }
  }

  package func releaseLock() {
    if let descriptor = lock.take() { File.unlockAndClose(descriptor) }
  }

  /// The suffix that `FileSystem.replace` uses.
  private static let temporarySuffix = ".new"

  private func path(_ name: String) -> String { location + "/" + name }

  private static func makeDirectories(_ path: String) throws(SystemError) {
    guard !FileSystem.exists(path) else { return }
    let parent = URL(fileURLWithPath: path).deletingLastPathComponent().path
    if parent.utf8.count < path.utf8.count || !path.hasPrefix("/") { try makeDirectories(parent) }
    do throws(SystemError) { try FileSystem.makeDirectory(path) } catch { guard error.exists else { throw error } }
    try FileSystem.synchronizeDirectory(parent)
  }

  /// Returns nil if the file or directory does not exist.
  private func attempt<Value>(_ body: () throws(SystemError) -> Value) throws(BackupError) -> Value? {
    do throws(SystemError) { return try body() } catch {
      guard error.isMissing else { throw Self.error(error) }
      return nil
    }
  }

  private static func error(_ error: SystemError) -> BackupError {
    error.isFull ? .storageFull(error.description) : .storageFailed(error.description)
  }
}
