import ArgumentParser
import FSAdmin
import FSEncoding
import FSSealing
import FSTransport
import FileStoreClient
import FoundationEssentials

/// `fscluster token`: issues a token for a client (`--user`) or a new node (`--join`), lists tokens
/// (`--list`), or revokes one (`--revoke`).
struct Token: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Issue, list or revoke tokens for clients and joining nodes.",
    discussion: """
      A token is signed with DIR/ca/clients.key if that key is on this machine. Otherwise the cluster issues it, to a \
      superuser or to a user who has logged in with a password. The user must exist when the token is used.

      In psql, give the token as the password. If the user also has a password, set \
      PGOPTIONS='-c filestore.authentication=token'.
      """)

  @Option(help: ArgumentHelp("The user that the token identifies.", valueName: "name")) var user: String?
  @Flag(help: "Issue a token that only lets one node join, with `fscluster join --via`.") var join =
    false
  @Option(
    help: ArgumentHelp("Lifetime: 45s, 90m, 12h or 30d (default: 30d; 12h with --join).", valueName: "time"))
  var expires: String?
  @Option(help: ArgumentHelp("With --join: restrict the new node to this host.", valueName: "host")) var host: String?
  @Option(help: ArgumentHelp("Revoke a token, given its serial or the token itself.", valueName: "serial"))
  var revoke: String?
  @Flag(help: "With --user: let the cluster issue the token, even if the CA key is on this machine.")
  var online = false
  @Flag(help: "List the tokens that the cluster has issued. Tokens that were signed with the CA key are not recorded.")
  var list = false
  @Flag(help: "Print the result as JSON.") var json = false
  @OptionGroup var connection: ConnectionOptions

  func validate() throws {
    guard [user != nil, join, list, revoke != nil].count(where: { $0 }) == 1 else {
      throw ValidationError("Specify exactly one of --user NAME, --join, --list or --revoke SERIAL.")
    }
    if online, user == nil { throw ValidationError("--online requires --user.") }
    if let host, !join || !isHost(host) {
      throw ValidationError("--host requires --join, and must be a host name or an IP address.")
    }
    if let user, user.isEmpty || user.utf8.count > 64 { throw ValidationError("A user name must have 1 to 64 bytes.") }
    if let expires, Lifetime.seconds(expires) == nil {
      throw ValidationError("`\(expires)` is not a valid duration. Use 45s, 90m, 12h or 30d, up to 3650d.")
    }
  }

  func run() throws(CommandError) {
    if let user, online || !hasAuthorityKey {
      try request(for: user)
    } else if let user = join ? "join" : user {
      try issue(user)
    }
    if list { try listTokens() }
    if let revoke { try revokeToken(revoke) }
  }

  private struct Issued: Codable {
    var token: String
    var user: String
    var serial: String
    var expires: String
  }

  private var seconds: UInt64 { Lifetime.seconds(expires ?? (join ? "12h" : "30d")) ?? 0 }

  private var hasAuthorityKey: Bool {
    guard connection.place.endpoints == nil, let directory = try? ClusterDirectory.named(connection.place.directory)
    else { return false }
    return FileManager.default.isReadableFile(atPath: directory.clientAuthorityKey)
  }

  private func request(for user: String) throws(CommandError) {
    struct Body: Encodable {
      var user: String
      var lifetimeSeconds: UInt64
    }
    let body = Array(Console.json(Body(user: user, lifetimeSeconds: seconds)).utf8)
    let response = try Cluster(connection.clientConfiguration()).send(ClientRequest(.post, "/v1/tokens", body: body))
    let issued = try Cluster.decode(Issued.self, response.body, of: "/v1/tokens")
    Console.out(json ? Console.json(issued) : issued.token)
  }

  private func listTokens() throws(CommandError) {
    let tokens = try Cluster(connection.clientConfiguration()).tokens()
    guard !json else { return Console.out(Console.json(["tokens": tokens])) }
    let rows = tokens.map { [$0.serial, $0.user, $0.issuer, $0.created, $0.expires] }
    Pretty.listing(["serial", "user", "issuer", "created", "expires"], rows, ifEmpty: "No tokens.").forEach(Console.out)
    Console.note(
      "Tokens that were signed with the CA key are not listed. For a listed token, add --online to `fscluster token --user`."
    )
  }

  private func issue(_ user: String) throws(CommandError) {
    let directory = try ClusterDirectory.named(connection.place.directory)
    let (token, claims) = try directory.issueToken(
      user: user, seconds: seconds, for: join ? .joining : .access, host: host)
    guard json else { return Console.out(token) }
    let date = Date(timeIntervalSince1970: Double(claims.expires))
    Console.out(
      Console.json(
        Issued(
          token: token, user: user, serial: claims.serial, expires: date.ISO8601Format())))
  }

  private struct Revocation: Codable {
    var kind = "token"
    var serial: String
  }

  private func revokeToken(_ text: String) throws(CommandError) {
    let serial = text.hasPrefix("fst") ? try Token.serial(of: text) : text
    guard text != serial || text.count == 16 && text.allSatisfy(\.isHexDigit) else {
      throw .usage(
        "\(text) is not a valid token serial",
        next: "Pass the 16 digits printed by `fscluster token --json`, or the whole token.")
    }
    let cluster = try Cluster(connection.clientConfiguration())
    let revocation = Revocation(serial: serial)
    let isSigned = text.hasPrefix("fst1.") || text.hasPrefix("fst3.")
    let wasIssued = isSigned ? false : try deleteIssuedToken(serial, on: cluster)
    if !wasIssued {
      guard !text.hasPrefix("fst2.") else {
        throw CommandError(
          outcome: .notFound, message: "the cluster has no such token",
          next: "It has expired, was revoked, or belongs to another user.")
      }
      var request = ClientRequest(
        .post, "/v1/revocations", body: Array(Console.json(revocation).utf8), isSafeToRetry: true)
      request.headers = [Header("content-type", "application/json")]
      _ = try cluster.send(request)
    }
    Console.out(json ? Console.json(revocation) : "The token with serial \(serial) is revoked.")
  }

  /// Returns false if the caller sees no token with this serial among those that the cluster has issued.
  private func deleteIssuedToken(_ serial: String, on cluster: Cluster) throws(CommandError) -> Bool {
    let request = ClientRequest(.delete, "/v1/tokens/" + serial.lowercased())
    guard let problem = try cluster.response(to: request).problem else { return true }
    guard problem.status == 404 else { throw Cluster.error(problem) }
    return false
  }

  /// Returns the serial number of a token, without verifying the token.
  static func serial(of token: String) throws(CommandError) -> String {
    if token.hasPrefix("fst2.") { return Hex.encode(sha256(Array(token.utf8)).prefix(8)) }
    do throws(TokenFailure) { return try TokenClaims(unverified: token).serial } catch {
      throw .usage("malformed token", next: "Pass --revoke the serial, or the whole token.")
    }
  }
}

extension ClusterDirectory {
  enum TokenPurpose { case access, joining, linking }

  /// Signs a token with the client CA's key.
  func issueToken(user: String, seconds: UInt64, for purpose: TokenPurpose = .access, host: String? = nil)
    throws(CommandError)
    -> (
      String, TokenClaims
    )
  {
    var claims = TokenClaims(user: user, cluster: file.id, expires: UInt64(Date().timeIntervalSince1970) + seconds)
    claims.isForLinking = purpose == .linking
    if purpose != .access {
      // The limit keeps the token below `TokenVerifier.tokenBytesMax`.
      guard let bytes = try? Certificate.all(in: .file(nodeAuthority)).flatMap(\.pem), bytes.count <= 4800 else {
        throw .usage(
          "\(nodeAuthority) is unreadable or too large for a join token",
          next: "Remove the certificates that are not needed, or join with --directory.")
      }
      let authority = String(decoding: bytes, as: UTF8.self)
      (claims.joinAuthority, claims.joinHost) = (authority, host)
    }
    do throws(TLSError) {
      return (try TokenAuthority(key: .file(clientAuthorityKey)).issueShortest(claims), claims)
    } catch {
      throw .usage("cannot sign the token: \(error)", next: "Only the owner of \(path)/ca can issue tokens.")
    }
  }
}
