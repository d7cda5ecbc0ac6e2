import FSSQLTypes
import Glibc

/// The directory of the setting `extension-directory`, with the control files and scripts of extensions (Docs/Decisions/0228).
///
/// Only files that the directory's listing has are opened, so a name from a statement cannot reach any other file. Nothing is cached,
/// and a session must leave its lane before any call.
package struct ExtensionDirectory: Sendable {
  private let path: String

  private static let fileBytesMax = 16 << 20

  package init(path: String) { self.path = path }

  /// Returns the extensions in the order of their names, after `HintExtension`. That and the built-in extensions take precedence
  /// over files. Throws 58030.
  package static func extensions(on node: NodeClient) throws -> [ExtensionFiles] {
    let bundled = HintExtension.files
    guard let directory = node.engine.extensionDirectory else { return [bundled] }
    node.leaveLane()
    let files = try directory.fileNames()
    let suffix = ".control"
    let names = files.filter { $0.hasSuffix(suffix) }.map { String($0.dropLast(suffix.count)) }
      .filter { ExtensionFiles.isValidName($0) && BuiltInExtension(rawValue: $0) == nil && $0 != bundled.name }
    return [bundled]
      + names.map { name in
        ExtensionFiles(name: name, files: files.filter { $0.hasPrefix(name + "--") }, text: directory.text)
      }
  }

  private func fileNames() throws -> [String] {
    guard let stream = opendir(path) else { throw Self.failure("the directory of the setting extension-directory") }
    defer { closedir(stream) }
    var names: [String] = []
    while let entry = readdir(stream) {
      // An entry can be shorter than its structure, so the name is read in place.
      let nameOffset = MemoryLayout<dirent>.offset(of: \.d_name) ?? 0
      names.append(String(cString: (UnsafeRawPointer(entry) + nameOffset).assumingMemoryBound(to: CChar.self)))
    }
    return names.sorted()
  }

  /// Throws 58030, 54000, or 22021 unless the file is in UTF-8.
  func text(of file: String) throws -> [UInt8] {
    precondition(!file.utf8.contains { $0.is("/") }, "the name comes from the directory's listing")
    // Opening a FIFO must not block.
    let descriptor = open("\(path)/\(file)", O_RDONLY | O_CLOEXEC | O_NONBLOCK)
    guard descriptor >= 0 else { throw Self.failure("file \"\(file)\"") }
    defer { close(descriptor) }
    var bytes: [UInt8] = []
    var buffer = [UInt8](repeating: 0, count: 64 << 10)
    while case let count = read(descriptor, &buffer, buffer.count), count != 0 {
      guard count > 0 else { throw Self.failure("file \"\(file)\"") }
      bytes += buffer[..<count]
      guard bytes.count <= Self.fileBytesMax else {
        throw SQLError(.programLimitExceeded, "file \"\(file)\" is larger than \(Self.fileBytesMax >> 20) MiB")
      }
    }
    return try bytes.validatedText()
  }

  private static func failure(_ object: String) -> SQLError {
    let reason = String(cString: strerror(errno))
    return SQLError(.ioError, "could not read \(object): \(reason)", hint: "Check the extension's files on this node.")
  }
}
