import ArgumentParser
import FSTransport
import FileStoreClient
import Foundation

/// `fscluster token`: issues a token for a client (`--user`) or a new node (`--join`), or revokes one (`--revoke`).
struct Token: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Issue or revoke a token for a client or a joining node.",
    discussion:
      "Issuing needs the cluster directory (DIR/ca/clients.key signs tokens). Revoking needs a running node.")

  @Option(help: ArgumentHelp("The user that the token identifies.", valueName: "name")) var user: String?
  @Flag(help: "Issue a token that only lets one node join, with `fscluster join --via`.") var join =
    false
  @Option(
    help: ArgumentHelp("Lifetime: 45s, 90m, 12h or 30d (default: 30d; 12h with --join).", valueName: "time"))
  var expires: String?
  @Option(help: ArgumentHelp("With --join: restrict the new node to this host.", valueName: "host")) var host: String?
  @Option(help: ArgumentHelp("Revoke a token, given its serial or the token itself.", valueName: "serial"))
  var revoke: String?
  @Flag(help: "Print the result as JSON.") var json = false
  @OptionGroup var connection: ConnectionOptions

  func validate() throws {
    guard [user != nil, join, revoke != nil].count(where: { $0 }) == 1 else {
      throw ValidationError("Specify exactly one of --user NAME, --join or --revoke SERIAL.")
    }
    if let host, !join || !isHost(host) {
      throw ValidationError("--host requires --join, and must be a host name or an IP address.")
    }
    if let user, user.isEmpty || user.utf8.count > 64 { throw ValidationError("A user name must have 1 to 64 bytes.") }
    if let expires, Lifetime.seconds(expires) == nil {
      throw ValidationError("`\(expires)` is not a valid duration. Use 45s, 90m, 12h or 30d, up to 3650d.")
    }
  }

  func run() throws(CommandError) {
    if let user = join ? "join" : user { try issue(user) }
    if let revoke { try revokeToken(revoke) }
  }

  private struct Issued: Codable {
    var token: String
    var user: String
    var serial: String
    var expires: String
  }

  private func issue(_ user: String) throws(CommandError) {
    let directory = try ClusterDirectory.named(connection.place.directory)
    let seconds = Lifetime.seconds(expires ?? (join ? "12h" : "30d")) ?? 0
    let (token, claims) = try directory.issueToken(
      user: user, seconds: seconds, for: join ? .joining : .access, host: host)
    guard json else { return Console.out(token) }
    let date = Date(timeIntervalSince1970: Double(claims.expires))
    Console.out(
      Console.json(
        Issued(
          token: token, user: user, serial: claims.serial, expires: ISO8601DateFormatter().string(from: date))))
  }

  private struct Revocation: Codable {
    var kind = "token"
    var serial: String
  }

  private func revokeToken(_ text: String) throws(CommandError) {
    let serial = text.hasPrefix("fst1.") ? try Token.serial(of: text) : text
    guard text != serial || text.count == 16 && text.allSatisfy(\.isHexDigit) else {
      throw .usage(
        "\(text) is not a valid token serial",
        next: "Pass the 16 digits printed by `fscluster token --json`, or the whole token.")
    }
    let cluster = try Cluster(connection.clientConfiguration())
    let revocation = Revocation(serial: serial)
    var request = ClientRequest(
      .post, "/v1/revocations", body: Array(Console.json(revocation).utf8), isSafeToRetry: true)
    request.headers = [Header("content-type", "application/json")]
    _ = try cluster.send(request)
    Console.out(json ? Console.json(revocation) : "The token with serial \(serial) is revoked.")
  }

  /// Returns the serial number in a token, without verifying the signature.
  static func serial(of token: String) throws(CommandError) -> String {
    do throws(TokenFailure) { return try TokenClaims(unverified: token).serial } catch {
      throw .usage("malformed token", next: "Pass --revoke the serial, or the whole token (fst1.…).")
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
      return (try TokenAuthority(key: .file(clientAuthorityKey)).issue(claims), claims)
    } catch {
      throw .usage("cannot sign the token: \(error)", next: "Only the owner of \(path)/ca can issue tokens.")
    }
  }
}
