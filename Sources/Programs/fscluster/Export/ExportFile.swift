import FSAdmin
import Glibc

/// The output of an export, which never looks complete unless it is.
///
/// A regular file is written as `NAME.partial` and renamed at the end. Standard output, a pipe or a device is written directly,
/// and after a failure it ends with a line that is neither valid CSV nor valid JSON.
struct ExportFile: Sendable {
  private static let failureLine = "\n\"fscluster: the export failed, and this output is incomplete\n"

  let isStandardOutput: Bool
  private let file: OutputFile
  /// The final name of a regular file.
  private let destination: String?

  /// Opens `name`, or standard output for `-`.
  init(_ name: String) throws(CommandError) {
    var status = stat()
    isStandardOutput = name == "-" || name == "/dev/stdout"
    if isStandardOutput {
      (file, destination) = (.standardOutput(), nil)
    } else if stat(name, &status) == 0, status.st_mode & S_IFMT != S_IFREG {
      (file, destination) = (try OutputFile(name, flags: 0), nil)
    } else {
      // Replace the target of a symbolic link, not the link.
      let path = Files.resolvingLink(name)
      (file, destination) = (try OutputFile(path + ".partial", flags: 0), path)
      guard flock(file.descriptor, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK else {
        throw .usage("another export is writing \(name)")
      }
      guard ftruncate(file.descriptor, 0) == 0 else { throw file.lastError }
      // Replacing a private file must not make its contents readable to others.
      if stat(path, &status) == 0, fchmod(file.descriptor, status.st_mode & 0o777) != 0 { throw file.lastError }
    }
  }

  func write(_ bytes: [UInt8]) throws(CommandError) {
    if isStandardOutput, Console.capture != nil { return Console.write(bytes, to: 1) }
    try file.write(bytes)
  }

  func finish() throws(CommandError) {
    guard let destination else { return }
    guard fsync(file.descriptor) == 0, rename(file.name, destination) == 0 else {
      defer { abandon() }
      throw file.lastError
    }
  }

  /// May be called from another thread while `write` is blocked.
  func abandon() {
    guard destination == nil else {
      unlink(file.name)
      return
    }
    var request = pollfd(fd: file.descriptor, events: Int16(POLLOUT), revents: 0)
    if poll(&request, 1, 1000) == 1, request.revents == Int16(POLLOUT) { try? write(Array(Self.failureLine.utf8)) }
  }
}
