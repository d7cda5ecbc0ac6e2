import Glibc

/// An open file, pipe or device that is written with blocking calls.
package final class OutputFile: Sendable {
  package let name: String
  package let descriptor: Int32

  /// Opens `path` for writing, creating it if necessary. `flags` are further flags of open(2).
  package init(_ path: String, flags: Int32) throws(CommandError) {
    name = path
    descriptor = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | flags, 0o644)
    guard descriptor >= 0 else { throw .usage("cannot write \(path): \(String(cString: strerror(errno)))") }
  }

  private init(name: String, descriptor: Int32) {
    self.name = name
    self.descriptor = descriptor
  }

  package static func standardOutput() -> OutputFile { OutputFile(name: "standard output", descriptor: dup(1)) }

  deinit { close(descriptor) }

  /// Nil for anything but a regular file.
  package var size: UInt64? {
    var status = stat()
    return fstat(descriptor, &status) == 0 && status.st_mode & S_IFMT == S_IFREG ? UInt64(status.st_size) : nil
  }

  /// The error for a system call on this file that has just failed.
  package var lastError: CommandError { .failed("cannot write \(name): \(String(cString: strerror(errno)))") }

  package func write(_ bytes: [UInt8]) throws(CommandError) {
    var done = 0
    while done < bytes.count {
      let count = bytes.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress?.advanced(by: done), $0.count - done) }
      if count < 0, errno == EINTR { continue }
      guard count > 0 else { throw lastError }
      done += count
    }
  }
}
