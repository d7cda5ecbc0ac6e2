import FSRing
import Glibc

/// The destination of the log, which can be reopened after its file has been rotated.
///
/// That works for the file of the setting `log`, and also for a file to which standard error was redirected, as
/// `fscluster start` does.
struct LogOutput {
  /// Stays the same, and open, for the lifetime of the process.
  let descriptor: Int32
  /// Nil if the log goes to a terminal, a pipe or a socket.
  private let path: String?

  /// Opens `file`, or uses standard error if it is nil.
  init(file: String?) throws(SystemError) {
    guard let file else {
      descriptor = STDERR_FILENO
      path = Self.regularFile(of: STDERR_FILENO)
      return
    }
    let opened = try File(file, [.create, .append])
    descriptor = dup(opened.descriptor)
    path = file
    guard descriptor >= 0 else { throw SystemError("dup", file) }
  }

  /// Opens the path again if it no longer names the open file, and returns whether it did. After an error, the log
  /// continues in the old file.
  func reopen() throws(SystemError) -> Bool {
    var named = stat()
    guard let path, let old = Self.status(of: descriptor), stat(path, &named) != 0 || !Self.isSameFile(named, old)
    else { return false }
    let file = try File(path, [.create, .append])
    // Standard output may share the old file, and would keep its space allocated after it is deleted.
    for target in [descriptor, STDOUT_FILENO] {
      guard let status = Self.status(of: target), Self.isSameFile(status, old) else { continue }
      guard dup2(file.descriptor, target) >= 0 else { throw SystemError("dup2", path) }
    }
    return true
  }

  private static func regularFile(of descriptor: Int32) -> String? {
    guard let status = Self.status(of: descriptor), status.st_mode & S_IFMT == S_IFREG, status.st_nlink > 0,
      let path = realpath("/proc/self/fd/\(descriptor)", nil)
    else { return nil }
    defer { free(path) }
    return String(cString: path)
  }

  private static func status(of descriptor: Int32) -> stat? {
    var status = stat()
    return fstat(descriptor, &status) == 0 ? status : nil
  }

  private static func isSameFile(_ one: stat, _ other: stat) -> Bool {
    one.st_dev == other.st_dev && one.st_ino == other.st_ino
  }
}
