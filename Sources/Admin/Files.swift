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

  /// Replaces symbolic links in `path` with their targets, as Foundation's `NSString.resolvingSymlinksInPath` does on Linux.
  ///
  /// The file need not exist. The first component of a relative path is kept, and so is a link whose target is not found.
  /// A relative target is looked up in the working directory, not in the directory of the link.
  package static func resolvingLinks(in path: String) -> String {
    let isAbsolute = path.hasPrefix("/")
    var names = path.split(separator: "/")[...]
    var resolved = isAbsolute ? "/" : String(names.popFirst() ?? "")
    for name in names where name != "." {
      if name == "..", isAbsolute {
        resolved = "/" + resolved.split(separator: "/").dropLast().joined(separator: "/")
      } else {
        resolved += resolved == "/" ? name : "/" + name
        resolved = target(of: resolved) ?? resolved
      }
    }
    return resolved
  }

  private static func target(of link: String) -> String? {
    guard let target = try? FileManager.default.destinationOfSymbolicLink(atPath: link),
      let absolute = realpath(target, nil)
    else { return nil }
    defer { free(absolute) }
    return String(cString: absolute)
  }
}
