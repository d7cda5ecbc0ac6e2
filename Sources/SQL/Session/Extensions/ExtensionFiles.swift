import FSSQLTypes

/// The files of one extension, as in PostgreSQL's manual ("Packaging Related Objects into an Extension"):
///
///     NAME.control              its properties
///     NAME--VERSION.control     properties that differ in one version
///     NAME--VERSION.sql         installs a version
///     NAME--OLD--NEW.sql        updates one version to another
///
/// The update scripts are the edges of a graph of versions. An update follows the path with the fewest scripts.
package struct ExtensionFiles {
  package let name: String
  /// The versions that one script installs, and all versions, in ascending order of their text.
  private let installable: [String]
  package let versions: [String]
  /// For each version, those to which one script updates it. Never iterated.
  private let updates: [String: [String]]
  private let files: [String]
  /// Returns the text of the file with a name.
  private let text: (String) throws -> [UInt8]

  /// `files` are sorted, and begin with `NAME--`.
  init(name: String, files: [String], text: @escaping (String) throws -> [UInt8]) {
    var installable: [String] = []
    var updates: [String: [String]] = [:]
    var versions: Set<String> = []
    for file in files where file.hasSuffix(".sql") {
      let stem = file.dropFirst(name.count + 2).dropLast(4)
      let parts: [String] = stem.split(separator: "--", omittingEmptySubsequences: false).map { String($0) }
      guard parts.count <= 2, parts.allSatisfy(Self.isValidName) else { continue }
      versions.formUnion(parts)
      if parts.count == 1 { installable.append(parts[0]) } else { updates[parts[0], default: []].append(parts[1]) }
    }
    self.name = name
    self.installable = installable.sorted()
    self.versions = versions.sorted()
    self.updates = updates
    self.files = files
    self.text = text
  }

  /// Whether an extension or a version can have this name.
  package static func isValidName(_ name: String) -> Bool {
    !name.isEmpty && !name.hasPrefix("-") && !name.hasSuffix("-") && !name.contains("--")
      && !name.utf8.contains { $0.is("/") }
  }

  /// Returns the properties of a version, or for nil those of the main control file. Throws 42601, 22023 or 58030.
  package func control(of version: String? = nil) throws -> ExtensionControl {
    var control = ExtensionControl()
    try control.read(text(name + ".control"), from: name + ".control", isSecondary: false)
    if let version, let file = files.first(where: { $0 == "\(name)--\(version).control" }) {
      try control.read(text(file), from: file, isSecondary: true)
    }
    return control
  }

  /// Returns the script that installs a version, or that updates an old one to it.
  package func script(from old: String?, to new: String) throws -> [UInt8] {
    try text(([name] + (old.map { [$0] } ?? []) + [new]).joined(separator: "--") + ".sql")
  }

  /// Returns the versions through which an update passes, including both ends, or nil if there is no path. This is a breadth-first
  /// search, so it finds a shortest path.
  package func path(from start: String, to target: String) -> [String]? {
    var previous: [String: String] = [start: start]
    var waiting = [start][...]
    while let version = waiting.popFirst(), version != target {
      for next in updates[version] ?? [] where previous[next] == nil {
        previous[next] = version
        waiting.append(next)
      }
    }
    guard previous[target] != nil else { return nil }
    return sequence(first: target) { $0 == start ? nil : previous[$0] }.reversed()
  }

  /// Returns the version whose script is run first, followed by the updates. Of equally short paths, it takes the one that starts
  /// with the version whose text sorts last.
  package func installationPath(to target: String) -> [String]? {
    installable.reversed().compactMap { path(from: $0, to: target) }.min { $0.count < $1.count }
  }
}
