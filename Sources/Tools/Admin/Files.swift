import FoundationEssentials
import Glibc

/// Operations on files that FoundationEssentials lacks, or whose errors it cannot describe.
package enum Files {
  private static let writeErrors: [CocoaError.Code: String] = [
    .fileNoSuchFile: "The file doesn’t exist.",
    .fileWriteNoPermission: "You don’t have permission.",
    .fileWriteInvalidFileName: "The file name is invalid.",
    .fileWriteFileExists: "A file with the same name already exists.",
    .fileWriteOutOfSpace: "There isn’t enough space.",
    .fileWriteVolumeReadOnly: "The volume is read only.",
  ]

  /// Writes `text` to a temporary file and renames that to `path`. Throws `.failed`.
  package static func replace(_ path: String, with text: String) throws(CommandError) {
    do {
      try Data(text.utf8).write(to: URL(fileURLWithPath: path), options: .atomic)
    } catch {
      let code = (error as? CocoaError)?.code ?? .fileWriteUnknown
      let reason = writeErrors[code] ?? "(NSCocoaErrorDomain error \(code.rawValue).)"
      throw .failed("cannot write \(path): The operation could not be completed. \(reason)")
    }
  }

  /// Throws a usage error if this user may not read `path`, or may not search a directory above it. A missing file passes.
  package static func checkPermission(toRead path: String) throws(CommandError) {
    guard access(path, R_OK) != 0, errno == EACCES else { return }
    throw .usage("cannot read \(path): permission denied", next: "Run the command as the user who owns the directory.")
  }

  /// Reads until the end of the file or an error.
  package static func readToEnd(_ descriptor: Int32) -> [UInt8] {
    var bytes: [UInt8] = []
    var buffer = [UInt8](repeating: 0, count: 4096)
    while true {
      let count = read(descriptor, &buffer, buffer.count)
      if count < 0, errno == EINTR { continue }
      guard count > 0 else { return bytes }
      bytes += buffer[..<count]
    }
  }

  /// Returns the absolute path of the file to which a symbolic link leads. Returns `path` itself if it is not a link, or if the
  /// link leads nowhere.
  package static func resolvingLink(_ path: String) -> String {
    var status = stat()
    guard lstat(path, &status) == 0, status.st_mode & S_IFMT == S_IFLNK, let target = realpath(path, nil) else {
      return path
    }
    defer { free(target) }
    return String(cString: target)
  }
}
