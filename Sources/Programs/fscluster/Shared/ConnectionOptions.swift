import ArgumentParser
import FSAdmin
import FileStoreClient
import FoundationEssentials

/// The options that locate a cluster. In order of precedence: `--directory`, `--endpoints` with `--ca` and an identity,
/// `FS_ENDPOINTS`, `FS_DIRECTORY`, and the directory `./filestore`.
struct ConnectionOptions: ParsableArguments {
  @OptionGroup var place: LocationOptions

  @Option(help: ArgumentHelp("The same as --certificate-key.", valueName: "file"), completion: .file())
  var key: String?

  func clientConfiguration() throws(CommandError) -> ClientConfiguration {
    try place.clientConfiguration(key: key)
  }
}

/// `ConnectionOptions` without `--key`, for the commands in which that option names the key of a table or a row.
struct LocationOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp("Directory of a cluster on this machine (default: FS_DIRECTORY).", valueName: "dir"),
    completion: .directory)
  var directory: String?

  @Option(help: ArgumentHelp("Comma-separated https://HOST:PORT URLs (default: FS_ENDPOINTS).", valueName: "list"))
  var endpoints: String?

  @Option(help: ArgumentHelp("The node CA's certificate (default: FS_CA).", valueName: "file"), completion: .file())
  var ca: String?

  @Option(help: ArgumentHelp("A token from `fscluster token` (default with endpoints: FS_TOKEN).", valueName: "token"))
  var token: String?

  @Option(help: ArgumentHelp("A client certificate, instead of a token.", valueName: "file"), completion: .file())
  var certificate: String?

  @Option(
    help: ArgumentHelp("The private key for --certificate.", valueName: "file"),
    completion: .file())
  var certificateKey: String?

  /// Returns the client configuration for the cluster.
  func clientConfiguration(
    key: String? = nil, environment: [String: String] = ProcessInfo.processInfo.environment
  ) throws(CommandError) -> ClientConfiguration {
    let variables = ClusterEnvironment(environment)
    if directory == nil, let list = endpoints ?? variables.endpoints { return try remote(list, key, variables) }
    if let directory = try localDirectory(environment: environment) { return try local(directory, key) }
    throw .usage(
      "no cluster specified",
      next: "Pass --directory DIR, or --endpoints, --ca and --token, or set FS_ENDPOINTS, FS_CA and FS_TOKEN.")
  }

  /// Returns the cluster's directory, or nil if this machine is not known to have it.
  func localDirectory(
    environment: [String: String] = ProcessInfo.processInfo.environment
  ) throws(CommandError) -> ClusterDirectory? {
    if directory != nil, endpoints != nil {
      throw .usage("--directory and --endpoints cannot be combined", next: "Use only one of them.")
    }
    if let directory { return try ClusterDirectory(directory) }
    return endpoints == nil ? try ClusterEnvironment(environment).findDirectory() : nil
  }

  private func local(_ directory: ClusterDirectory, _ key: String?) throws(CommandError) -> ClientConfiguration {
    if let token { return try directory.clientConfiguration(identity: .token(token)) }
    if let identity = try certificateIdentity(key) { return try directory.clientConfiguration(identity: identity) }
    return try directory.clientConfiguration(identity: directory.adminIdentity())
  }

  private func remote(
    _ list: String, _ key: String?, _ environment: ClusterEnvironment
  ) throws(CommandError) -> ClientConfiguration {
    var nodes: [Endpoint] = []
    for text in list.split(separator: ",") {
      guard let endpoint = Endpoint(text) else {
        throw .usage("`\(text)` is not a valid endpoint", next: "Use https://HOST:PORT, with commas between nodes.")
      }
      nodes.append(endpoint)
    }
    guard !nodes.isEmpty else { throw .usage("no endpoints specified", next: "Pass --endpoints https://HOST:PORT.") }
    let authority = ca ?? environment.authority
    if authority == nil, nodes.contains(where: \.isSecure) {
      throw .usage("no CA certificate specified", next: "Pass --ca FILE or set FS_CA (DIR/ca/nodes.pem).")
    }
    var identity = try certificateIdentity(key) ?? token.map { .token($0) }
    if identity == nil { identity = try environment.identity() }
    guard let identity else {
      throw .usage(
        "no credentials specified",
        next: "Pass --token, or set FS_TOKEN, or FS_USER and FS_PASSWORD. `fscluster token --user NAME` issues a token."
      )
    }
    return ClientConfiguration(endpoints: nodes, authority: authority, identity: identity)
  }

  private func certificateIdentity(_ key: String?) throws(CommandError) -> ClientIdentity? {
    guard let certificate else { return nil }
    guard let key = key ?? certificateKey else {
      throw .usage("--certificate requires a private key", next: "Pass --certificate-key FILE.")
    }
    return .certificate(file: certificate, key: key)
  }
}

extension ClusterDirectory {
  var isInsecure: Bool { file.nodeNames.contains { isInsecure($0) } }

  /// Returns the admin identity. A plaintext connection carries no certificate, so it uses a token instead. The token
  /// is valid for 12 hours, because a membership change can take long.
  func adminIdentity() throws(CommandError) -> ClientIdentity {
    guard isInsecure else { return .certificate(file: adminCertificate, key: adminKey) }
    return .token(try issueToken(user: "admin", seconds: 43_200).0)
  }

  func clientConfiguration(identity: ClientIdentity) throws(CommandError) -> ClientConfiguration {
    var endpoints: [Endpoint] = []
    for node in file.nodeNames {
      let text = try endpoint(of: node)
      guard let endpoint = Endpoint(text) else { throw .usage("cluster.yaml: `\(text)` is not a valid endpoint") }
      endpoints.append(endpoint)
    }
    // If cluster.yaml and a node's config.yaml disagree, either may be the one that was edited.
    for node in file.nodeNames {
      guard let changed = changedAddress(of: node) else { continue }
      endpoints.append(Endpoint(isSecure: !isInsecure(node), host: changed.host, port: changed.port))
    }
    return ClientConfiguration(endpoints: endpoints, authority: nodeAuthority, identity: identity)
  }

  /// Opens the cluster directory at `path`, or else the one that the environment selects.
  static func named(_ path: String?) throws(CommandError) -> ClusterDirectory {
    if let path { return try ClusterDirectory(path) }
    return try ClusterEnvironment().requireDirectory()
  }
}
