import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSRing
import FSTransport

import struct FSTables.JoinRecord
import struct FSTables.VersionRange

/// Serves `/v1/join`, the only endpoint that accepts a join token (Docs/API.md, section 8; Docs/Decisions/0030).
///
/// The node tracks whether a token has been used and by whom. This handler does the parts that need files, the wall clock or OpenSSL.
final class JoinHandler {
  private let node: Node
  private let clock: TurnClock
  private let log: ThrottledLog
  private let authenticator: Authenticator
  private let replies: ReplyWriter
  private let submitter: RequestSubmitter
  /// The directory given by the setting `ca`.
  private let authorities: String

  init(
    node: Node, clock: TurnClock, log: ThrottledLog, authenticator: Authenticator, replies: ReplyWriter,
    submitter: RequestSubmitter, authorities: String
  ) {
    self.node = node
    self.clock = clock
    self.log = log
    self.authenticator = authenticator
    self.replies = replies
    self.submitter = submitter
    self.authorities = authorities
  }

  /// Safety never depends on wall clocks, but the expiry of tokens and certificates does.
  private static let clockSkewSecondsMax: UInt64 = 60
  /// The highest node name that can be requested. Unnamed nodes get the next number, so there must be one left.
  private static let nameMax = NodeID(9999)

  /// Serves a join request. Returns false if this is not one, in which case `rejection` applies.
  @inline(never)
  func serve(
    _ rejection: Problem, _ view: RequestView, _ handle: StreamHandle, _ connection: Connection,
    _ session: ServerSession
  ) -> Bool {
    let head = RequestHead(view)
    let target = Target(view.path)
    guard let token = authenticator.restrictedToken(rejection, connection.cachedToken), !token.isForLinking,
      !CallFraming.isCall(view),
      (2...3).contains(target.count), target[0].equals("v1"), target[1].equals("join")
    else { return false }
    do throws(Problem) {
      if let problem = Router.checkHeaders(head) ?? Router.checkJSONCall(head, target) { throw problem }
      guard head.idempotencyKey == nil, head.read == nil else {
        throw Problem(
          .invalidArgument, "`idempotency-key` and `fs-read` apply only to rows. Every join step is safe to retry.")
      }
      func submit(_ step: JoinStep) {
        submitter.submit(.join(token: token.serial, step), head, view.startedAt, handle, connection, session)
      }
      switch (head.method, target.count == 3 ? target[2].text : "") {
      case (.post, ""): submit(try enrolment(head.body, host: token.joinHost))
      case (.get, ""), (.head, ""): replies.respond(describe(try standing(token)), to: handle, session)
      case (.post, "certificate"):
        replies.respond(try certify(try standing(token, proof: head.body)), to: handle, session)
      case (.post, "member"):
        // A membership change for a node that is not running would block all other changes.
        guard try standing(token, proof: head.body).isHeard else {
          throw Problem(.conflict, "The node is unreachable. Start it and check that the other nodes can reach it.")
        }
        submit(.enter)
      case (.post, "jobs"):
        _ = try standing(token, proof: head.body)
        submitter.submit(.listJobs(.running), head, view.startedAt, handle, connection, session)
      default: return false
      }
    } catch { replies.respond(error, to: handle, session) }
    return true
  }

  /// Validates an enrollment. Anything that would fail a later step is rejected here, before the token is used up.
  private func enrolment(_ body: UnsafeRawBufferPointer, host allowed: String?) throws(Problem) -> JoinStep {
    let fields = try FlatObject(
      body,
      names: [
        "name", "address", "incarnation", "public_key", "version", "time", "oldest_supported_version",
        "newest_supported_version",
      ])
    func field<T>(_ name: String, _ meaning: String, _ read: (String) -> T?) throws(Problem) -> T {
      guard let text = fields[name], text.utf8.count <= JoinRecord.textBytesMax, let value = read(text) else {
        throw Problem(.invalidArgument, "`\(name)` must be \(meaning).")
      }
      return value
    }
    try checkVersions(fields, release: try field("version", "the node's software version") { $0 })
    try checkClock(try field("time", "the node's current time, in seconds since 1970") { UInt64($0) })
    let name =
      fields["name"] == nil
      ? nil
      : try field("name", "one of n1 to \(Self.nameMax)") { NodeID(name: $0).flatMap { $0 <= Self.nameMax ? $0 : nil } }
    let (address, host) = try field("address", "the node's advertised address: HOST:PORT") { text in
      Self.host(of: text).map { (text, $0) }
    }
    try checkHost(host, of: address, allowed: allowed)
    let step = JoinStep.enrol(
      name: name,
      incarnation: try field("incarnation", "the incarnation of the node's data directory: 16 hexadecimal digits") {
        Incarnation(digits: $0)
      },
      address: address,
      publicKey: try field("public_key", "a P-256 public key, as DER in base64url") {
        KeyPair.isPublicKey($0) ? $0 : nil
      })
    _ = try nodesAuthority()
    return step
  }

  /// Checks that the joining node may have a certificate for `host`. Clients trust any holder of such a certificate as
  /// the node on that host. The loopback addresses are exempt, because every node certificate includes them.
  private func checkHost(_ host: String, of address: String, allowed: String?) throws(Problem) {
    if let allowed {
      guard host == allowed.lowercased() else { throw Problem(.forbidden, "The token is for a node at \(allowed).") }
      return
    }
    // An identical address may be a retry by the same node. If it is not, the leader rejects it.
    guard !["127.0.0.1", "::1", "localhost"].contains(host),
      !node.nodeDirectory.addresses.contains(where: { $0.address == address }),
      let other = node.nodeDirectory.addresses.first(where: { Self.host(of: $0.address) == host })
    else { return }
    throw Problem(
      .forbidden, "\(other.node) also runs on \(host). Use a token from `fscluster token --join --host \(host)`.")
  }

  /// Checks that the joining node supports the cluster version. Unless it names its range, it must run this release.
  private func checkVersions(_ fields: FlatObject, release: String) throws(Problem) {
    guard let oldest = try fields.clusterVersion("oldest_supported_version"),
      let newest = try fields.clusterVersion("newest_supported_version"), oldest <= newest
    else {
      guard release != node.settings.version else { return }
      throw Problem(
        .invalidArgument,
        "The cluster runs version \(node.settings.version), but the node runs \(release.prefix(32)). Install the same version."
      )
    }
    let supported = VersionRange(oldest...newest)
    let version = node.versionClaim.finalized
    guard supported.contains(version) else {
      throw Problem(
        .invalidArgument,
        "The cluster is at version \(version), but the node's binary supports \(supported). "
          + "Install the release that the other nodes run.")
    }
  }

  private func checkClock(_ time: UInt64) throws(Problem) {
    let skew = max(time, clock.wallSeconds) - min(time, clock.wallSeconds)
    guard skew <= Self.clockSkewSecondsMax else {
      throw Problem(
        .invalidArgument,
        "The node's clock is \(skew) s \(time > clock.wallSeconds ? "ahead of" : "behind") that of \(node.settings.me.node). "
          + "Synchronize it, because the expiry of tokens and certificates depends on it.")
    }
  }

  private static func host(of address: String) -> String? {
    guard let colon = address.lastIndex(of: ":"), UInt16(address[colon...].dropFirst()) ?? 0 > 0 else { return nil }
    let text = address[..<colon]
    let isBracketed = address.hasPrefix("[") && address[..<colon].hasSuffix("]")
    let host = String(isBracketed ? text.dropFirst().dropLast() : text)
    return isHost(host) && host.contains(":") == isBracketed ? host.lowercased() : nil
  }

  /// Returns the state of the join. The incarnation in `proof` shows that the caller is the one who used the token, not
  /// someone who merely saw it.
  private func standing(_ token: TokenClaims, proof: UnsafeRawBufferPointer? = nil) throws(Problem) -> JoinStatus {
    guard let standing = node.joinStatus(token.serial) else { throw .notEnrolled }
    guard let proof else { return standing }
    let given = try FlatObject(proof, names: ["incarnation"])["incarnation"]
    guard given.flatMap({ Incarnation(digits: $0) }) == standing.record.incarnation else {
      throw Problem(.forbidden, "`incarnation` does not match the one that the token was used with.")
    }
    return standing
  }

  private func describe(_ standing: JoinStatus) -> Reply {
    var json = JSONObjectWriter()
    var peers = JSONObjectWriter()
    for (node, address) in node.nodeDirectory.addresses { peers.add(node.description, address) }
    json.add("cluster", node.settings.clusterName)
    json.add("node", standing.record.node.description)
    json.add("address", standing.address)
    json.add("member", standing.member)
    json.add("state", standing.isHeard ? "up" : "down")
    json.add("peers", json: peers.finish())
    json.add("inherited", json: node.settings.inheritedJSON)
    return Reply(outcome: .result, body: json.finish())
  }

  private func certify(_ standing: JoinStatus) throws(Problem) -> Reply {
    let join = standing.record
    guard standing.member == nil else {
      throw Problem(.forbidden, "\(join.node) is already a member and has a certificate.")
    }
    let authority = try nodesAuthority()
    var json = JSONObjectWriter()
    do {
      let certificate = try authority.certifyNode(
        join.publicKey, cluster: node.settings.clusterID, id: join.node,
        hosts: Self.host(of: standing.address).map { [$0] } ?? [])
      json.add("certificate", String(decoding: certificate, as: UTF8.self))
      for kind in ["nodes", "clients"] {
        let bundle = try Certificate.publicPEM(of: .file("\(authorities)/\(kind).pem"))
        json.add("\(kind)_authority", String(decoding: bundle, as: UTF8.self))
      }
    } catch { throw Problem(.internalError, "Could not issue the certificate: \(error).") }
    do throws(SystemError) {
      let keys = try SecretKeys.text(at: SecretKeys.path(in: authorities))
      if let keys { json.add("secret_keys", String(decoding: keys, as: UTF8.self)) }
    } catch { throw Problem(.internalError, "Could not read the keys for secrets: \(error).") }
    log.write(.info, "issued a certificate to a joining node", ["peer": "\(join.node)", "token": "\(join.token)"])
    return Reply(outcome: .result, body: json.finish())
  }

  /// Loads the node CA on demand, so that its key needs to be present only while nodes join.
  private func nodesAuthority() throws(Problem) -> CertificateAuthority {
    do throws(TLSError) {
      return try CertificateAuthority(
        certificate: .file(authorities + "/nodes.pem"), key: .file(authorities + "/nodes.key"))
    } catch {
      throw Problem(
        .forbidden,
        "\(node.settings.me.node) cannot sign a certificate (\(error)). Join through a node that has ca/nodes.key, "
          + "or copy the key to this node temporarily.")
    }
  }
}
