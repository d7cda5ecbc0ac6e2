import FSCLinux
import Glibc

/// Blocking operations on paths and directories. Errors are thrown as `SystemError`.
package enum FileSystem {
  package static func exists(_ path: String) -> Bool { access(path, F_OK) == 0 }

  package static func isDirectory(_ path: String) -> Bool {
    var status = stat()
    return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
  }

  /// Returns whether the path is on tmpfs, where syncing is free.
  package static func isInMemory(_ path: String) throws(SystemError) -> Bool {
    let magic = fs_file_system_magic(path)
    guard magic >= 0 else { throw SystemError("statfs", path) }
    return magic == temporaryFileSystem
  }

  /// Returns the free space available to users other than root.
  package static func freeBytes(_ path: String) throws(SystemError) -> UInt64 {
    var disk = statvfs()
    guard statvfs(path, &disk) == 0 else { throw SystemError("statvfs", path) }
    return UInt64(disk.f_bavail) * UInt64(disk.f_frsize)
  }

  /// TMPFS_MAGIC of linux/magic.h.
  private static let temporaryFileSystem: Int64 = 0x0102_1994

  /// Returns the permission bits, for example to warn about a key that others can read.
  package static func mode(_ path: String) throws(SystemError) -> UInt32 {
    var status = stat()
    guard stat(path, &status) == 0 else { throw SystemError("stat", path) }
    return status.st_mode & 0o7777
  }

  /// Creates a directory. The error has `isMissing` if the parent is missing, and `exists` if the path exists.
  package static func makeDirectory(_ path: String, mode: UInt32 = 0o700) throws(SystemError) {
    guard mkdir(path, mode) == 0 else { throw SystemError("mkdir", path) }
  }

  /// Returns the sorted names in a directory, without `.` and `..`.
  package static func list(_ path: String) throws(SystemError) -> [String] {
    guard let directory = opendir(path) else { throw SystemError("opendir", path) }
    defer { closedir(directory) }
    var names: [String] = []
    while true {
      errno = 0
      guard let entry = readdir(directory) else {
        guard errno == 0 else { throw SystemError("readdir", path) }
        return names.sorted()
      }
      let name = withUnsafePointer(to: &entry.pointee.d_name) {
        $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
      }
      if name != ".", name != ".." { names.append(name) }
    }
  }

  /// Like `list`, but without the `lost+found` that a new file system has at its mount point.
  package static func contents(_ path: String) throws(SystemError) -> [String] {
    try list(path).filter { $0 != "lost+found" }
  }

  /// Renames atomically. The change is durable after `synchronizeDirectory`.
  package static func rename(_ old: String, to new: String) throws(SystemError) {
    guard Glibc.rename(old, new) == 0 else { throw SystemError("rename", old) }
  }

  package static func remove(_ path: String) throws(SystemError) {
    guard unlink(path) == 0 else { throw SystemError("unlink", path) }
  }

  package static func removeDirectory(_ path: String) throws(SystemError) {
    guard rmdir(path) == 0 else { throw SystemError("rmdir", path) }
  }

  /// Makes the creation, renaming and removal of a directory's entries durable.
  package static func synchronizeDirectory(_ path: String) throws(SystemError) {
    let directory = try File(path, .directory)
    guard fsync(directory.descriptor) == 0 else { throw SystemError("fsync", path) }
  }

  /// Reads a whole small file. Fails with EFBIG if it exceeds `limit` bytes.
  package static func read(_ path: String, limit: Int = 16 << 20) throws(SystemError) -> [UInt8] {
    let file = try File(path, .read)
    let size = try file.size()
    guard size <= UInt64(limit) else { throw SystemError("read", path, code: EFBIG) }
    var bytes = [UInt8](repeating: 0, count: Int(size))
    var failure: SystemError?
    var count = 0
    bytes.withUnsafeMutableBytes { buffer in
      do throws(SystemError) { count = try file.read(into: buffer, at: 0) } catch { failure = error }
    }
    if let failure { throw failure }
    bytes.removeLast(bytes.count - count)
    return bytes
  }

  /// Replaces a small file atomically, so that a crash leaves either the old or the new content: write a temporary
  /// file, fdatasync, rename, fsync the directory.
  package static func replace(_ path: String, with bytes: [UInt8], mode: UInt32 = 0o600) throws(SystemError) {
    let temporary = path + ".new"
    do {
      let file = try File(temporary, [.write, .create, .truncate], mode: mode)
      var failure: SystemError?
      bytes.withUnsafeBytes { buffer in
        do throws(SystemError) { try file.write(buffer, at: 0) } catch { failure = error }
      }
      if let failure { throw failure }
      try file.synchronize()
    }
    try rename(temporary, to: path)
    try synchronizeDirectory(parent(of: path))
  }

  /// Like `replace`, but also works on a full disk. Writes to `PATH.spare` and swaps the two files. From the second
  /// call on, both exist and have `reserving` bytes of disk space allocated.
  package static func exchange(_ path: String, with bytes: [UInt8], reserving capacity: Int) throws(SystemError) {
    let spare = path + ".spare"
    try write(bytes, to: spare, reserving: capacity)
    if !exists(path) {
      try rename(spare, to: path)
    } else if fs_exchange(spare, path) != 0 {
      // EINVAL means that the file system cannot exchange names.
      guard errno == EINVAL else { throw SystemError("rename", spare) }
      try rename(spare, to: path)
    }
    try synchronizeDirectory(parent(of: path))
  }

  /// Overwrites the file in place, reusing its blocks.
  private static func write(_ bytes: [UInt8], to path: String, reserving capacity: Int) throws(SystemError) {
    let file = try File(path, [.write, .create])
    // Truncating releases all space after the end, including reserved space.
    if try file.size() > UInt64(bytes.count) { try file.resize(UInt64(bytes.count)) }
    // If reserving fails, the write reports whether there is enough space.
    do throws(SystemError) { try file.reserve(capacity) } catch {}
    var failure: SystemError?
    bytes.withUnsafeBytes { buffer in
      do throws(SystemError) { try file.write(buffer, at: 0) } catch { failure = error }
    }
    if let failure { throw failure }
    try file.synchronize()
  }

  package static func parent(of path: String) -> String {
    guard let slash = path.lastIndex(of: "/") else { return "." }
    return slash == path.startIndex ? "/" : String(path[..<slash])
  }
}
