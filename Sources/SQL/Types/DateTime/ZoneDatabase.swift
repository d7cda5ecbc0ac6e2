import Glibc

/// The regions of the IANA time zone database, read from the system's `tzdata` (Docs/Decisions/0073).
///
/// The directory is listed once, and a client's name is only ever looked up in that list. It never becomes part of a path, so
/// it cannot reach another file. A region is read when it is first used and then kept, which bounds the cache by the size of
/// the database. A failed read is not remembered.
///
/// A session must leave its lane before a lookup, which may read files. The lock is not held meanwhile.
package final class ZoneDatabase: Sendable {
  package static let system = ZoneDatabase(directory: "/usr/share/zoneinfo")

  private struct Cache {
    /// The paths within the directory, by their lower-case forms. Iterated only if followed by a sort.
    var paths: [String: String]?
    /// By path. Nil for a file that is not a zone. Never iterated.
    var zones: [String: SQLTimeZone?] = [:]
  }

  /// The longest names have four parts, such as `posix/America/Indiana/Knox`.
  private static let depthMax = 4

  private let directory: String
  private let cache = SessionMutex(Cache())

  package init(directory: String) { self.directory = directory }

  /// Ignores the case of the name. Throws 58030 if the database cannot be read.
  package func zone(named name: String) throws -> SQLTimeZone? {
    guard let path = try paths()[name.asciiLowercased] else { return nil }
    if let known = cache.withLock({ $0.zones[path] }) { return known }
    let zone = ZoneRules(tzif: try contents(of: "\(directory)/\(path)")).map { SQLTimeZone(name: path, rules: $0) }
    cache.withLock { $0.zones[path] = .some(zone) }
    return zone
  }

  /// Returns all regions in the order of their names. Throws 58030.
  package func allZones() throws -> [SQLTimeZone] { try paths().values.sorted().compactMap(zone(named:)) }

  private func paths() throws -> [String: String] {
    if let paths = cache.withLock({ $0.paths }) { return paths }
    // `localtime` is the machine's own zone, which could differ between the nodes.
    let files = try files(under: "", depth: 1).filter { $0 != "localtime" }
    let paths = Dictionary(files.map { ($0.asciiLowercased, $0) }, uniquingKeysWith: min)
    if !paths.isEmpty { cache.withLock { $0.paths = paths } }
    return paths
  }

  /// `prefix` is empty or ends with a slash. Symbolic links are followed.
  private func files(under prefix: String, depth: Int) throws -> [String] {
    guard let stream = opendir("\(directory)/\(prefix)") else {
      guard errno == ENOENT else { throw Self.failure("\(directory)/\(prefix)") }
      return []
    }
    defer { closedir(stream) }
    var found: [String] = []
    while let entry = readdir(stream) {
      // An entry can be shorter than its structure, so the name is read in place.
      let nameOffset = MemoryLayout<dirent>.offset(of: \.d_name) ?? 0
      let name = String(cString: (UnsafeRawPointer(entry) + nameOffset).assumingMemoryBound(to: CChar.self))
      var status = stat()
      guard !name.hasPrefix("."), fstatat(dirfd(stream), name, &status, 0) == 0 else { continue }
      if status.st_mode & S_IFMT == S_IFREG {
        found.append(prefix + name)
      } else if status.st_mode & S_IFMT == S_IFDIR, depth < Self.depthMax {
        found += try files(under: "\(prefix)\(name)/", depth: depth + 1)
      }
    }
    return found
  }

  private func contents(of path: String) throws -> [UInt8] {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { throw Self.failure(path) }
    defer { close(descriptor) }
    var bytes: [UInt8] = []
    var buffer = [UInt8](repeating: 0, count: 4_096)
    while true {
      let count = read(descriptor, &buffer, buffer.count)
      guard count >= 0 else { throw Self.failure(path) }
      guard count > 0 else { return bytes }
      bytes += buffer[..<count]
    }
  }

  private static func failure(_ path: String) -> SQLError {
    let reason = String(cString: strerror(errno))
    return SQLError(
      .ioError, "could not read \"\(path)\": \(reason)",
      hint: "Check that the package tzdata is installed and readable.")
  }
}
