import FSAdmin
import FileStoreClient
import FoundationEssentials

/// The environment variables that locate a cluster. An empty variable counts as unset.
///
/// `FS_ENDPOINTS` may name a remote cluster while a directory holds a local one. A command must never send requests to
/// the former and stop processes of the latter, so such a directory is not used implicitly.
struct ClusterEnvironment {
  let directory: String?
  let endpoints: String?
  let authority: String?
  let token: String?
  let user: String?
  let password: String?

  init(_ variables: [String: String] = ProcessInfo.processInfo.environment) {
    func value(_ name: String) -> String? { variables[name].flatMap { $0.isEmpty ? nil : $0 } }
    directory = value("FS_DIRECTORY")
    endpoints = value("FS_ENDPOINTS")
    authority = value("FS_CA")
    token = value("FS_TOKEN")
    user = value("FS_USER")
    password = value("FS_PASSWORD")
  }

  /// Returns the credentials for `endpoints`, or nil if there are none. A user takes precedence over a token.
  func identity() throws(CommandError) -> ClientIdentity? {
    guard let user else { return token.map { .token($0) } }
    guard let password else { throw .usage("FS_USER is set, but FS_PASSWORD is not") }
    return .password(user: user, password: password)
  }

  /// Returns the directory of the cluster that requests go to, or nil if there is none.
  func findDirectory() throws(CommandError) -> ClusterDirectory? {
    let path = directory ?? ClusterDirectory.standard
    guard endpoints == nil else { return (try? ClusterDirectory(path)).flatMap { matchesEndpoints($0) ? $0 : nil } }
    if FileManager.default.fileExists(atPath: path) { try Files.checkPermission(toRead: path + "/cluster.yaml") }
    guard directory != nil || FileManager.default.fileExists(atPath: path + "/cluster.yaml") else { return nil }
    return try ClusterDirectory(path)
  }

  /// Returns the directory for a command that works on a cluster's files. Throws a usage error if there is none.
  func requireDirectory() throws(CommandError) -> ClusterDirectory {
    guard directory == nil, endpoints != nil else {
      return try ClusterDirectory(directory ?? ClusterDirectory.standard)
    }
    if let found = try findDirectory() { return found }
    throw .usage(
      "this command needs the directory of the cluster that FS_ENDPOINTS names",
      next: "Pass --directory DIR, or set FS_DIRECTORY.")
  }

  /// Returns whether one of the endpoints is a node in `directory`.
  private func matchesEndpoints(_ directory: ClusterDirectory) -> Bool {
    (endpoints ?? "").split(separator: ",").contains { text in
      guard let endpoint = Endpoint(text) else { return false }
      return directory.file.nodes.values.contains(NodeAddress.text(endpoint.host, endpoint.port))
    }
  }
}
