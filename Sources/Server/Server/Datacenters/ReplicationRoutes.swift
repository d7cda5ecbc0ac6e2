import FSAPI
import FSEncoding
import FSSchema
import FSTables
import FSTransport
import FileStoreClient

/// Routes for `/v1/replication`.
enum ReplicationRoutes {
  /// The path to which the nodes of the linked cluster send their requests.
  static let peerPath = "/v1/replication/peer"

  static func route(_ head: RequestHead, _ target: Target) -> Route {
    do throws(Problem) {
      guard target.count > 2 else { return try whole(head, target) }
      let action = target.count == 3 ? target[2].text : ""
      let calls: [String: LinkCall] = [
        "pause": .pause(true), "resume": .pause(false), "switchover": .switchOver, "promote": .promote(force: false),
        "reclaim": .promote(force: true), "bypass-witness": .failover(.disable(force: true)),
      ]
      switch action {
      case "identity":
        guard head.method == .get || head.method == .head else { return Router.notAllowed("GET, HEAD") }
        if let problem = Router.noBody(head) ?? Router.noQuery(target) ?? Router.noCondition(head) { throw problem }
        return .linkIdentity
      case "primary":
        guard head.method == .post else { return Router.notAllowed("POST") }
        return .operation(.link(try follow(head, target, hasLinkToken: false)))
      case "witness": return try FailoverRoutes.witness(head, target)
      case "sequence-margin": return try FailoverRoutes.sequenceMargin(head, target)
      case "standby": throw Problem(.forbidden, "This path requires a token from `fscluster dc token`.")
      case "peer", "lease": throw Problem(.forbidden, "Only the nodes of a linked cluster can use this path.")
      default:
        guard let call = calls[action] else { throw Problem(.notFound, "Unknown path `\(head.target.text)`.") }
        return head.method == .post ? Router.bodiless(head, target, .link(call)) : Router.notAllowed("POST")
      }
    } catch { return .rejected(error) }
  }

  private static func whole(_ head: RequestHead, _ target: Target) throws(Problem) -> Route {
    if head.method == .delete { return Router.bodiless(head, target, .link(.unlink)) }
    guard head.method == .get || head.method == .head else { return Router.notAllowed("GET, HEAD, DELETE") }
    if let problem = Router.noBody(head) ?? Router.noCondition(head) { throw problem }
    return .operation(.link(.status(at: try Router.replicationQuery(target))))
  }

  static func follow(_ head: RequestHead, _ target: Target, hasLinkToken: Bool) throws(Problem) -> LinkCall {
    let (peer, limit, _) = try link(head, target)
    return .follow(peer, bytesPerSecond: limit, mayReplaceAuthorities: hasLinkToken)
  }

  /// Reads the body of both calls that create a link. The primary does not use the limit, but checks it before the token
  /// is used up.
  static func link(_ head: RequestHead, _ target: Target) throws(Problem) -> (
    peer: LinkRecord.Peer, limit: UInt64?, version: ClusterVersion
  ) {
    if let problem = Router.checkJSONCall(head, target) { throw problem }
    let fields = try FlatObject(
      head.body,
      names: ["cluster_id", "endpoints", "nodes_authority", "clients_authority", "bandwidth", "cluster_version"])
    return (
      try peer(fields), try fields["bandwidth"].map(bandwidth), try fields.clusterVersion("cluster_version") ?? .first
    )
  }

  /// Reads the other cluster's response to `GET /v1/replication/identity`.
  private static func peer(_ fields: FlatObject) throws(Problem) -> LinkRecord.Peer {
    let (id, endpoints) = try location(fields)
    return LinkRecord.Peer(
      clusterID: id, endpoints: endpoints, nodeAuthority: try authority("nodes_authority", in: fields),
      clientAuthority: try authority("clients_authority", in: fields))
  }

  static func location(_ fields: FlatObject) throws(Problem) -> (clusterID: String, endpoints: [String]) {
    guard let id = fields["cluster_id"], Hex.decode(id.utf8)?.count == 16 else {
      throw Problem(.invalidArgument, "`cluster_id` must be 32 hexadecimal digits.")
    }
    let endpoints = (fields["endpoints"] ?? "").split(separator: ",").map(String.init)
    guard (1...TableLimits.nodesMax).contains(endpoints.count),
      endpoints.allSatisfy({ $0.utf8.count <= TableLimits.addressBytesMax && Endpoint($0)?.isSecure == true })
    else { throw Problem(.invalidArgument, "`endpoints` must be https://HOST:PORT URLs, separated by commas.") }
    return (id, endpoints)
  }

  static func authority(_ name: String, in fields: FlatObject) throws(Problem) -> String {
    guard let pem = try? Certificate.publicPEM(of: .text(Array((fields[name] ?? "").utf8))), !pem.isEmpty,
      pem.count <= LinkRecord.Peer.authorityBytesMax
    else {
      throw Problem(
        .invalidArgument,
        "`\(name)` must be certificates in PEM, of at most \(LinkRecord.Peer.authorityBytesMax) bytes.")
    }
    return String(decoding: pem, as: UTF8.self)
  }

  /// Returns bytes per second. Zero means no limit.
  private static func bandwidth(_ text: String) throws(Problem) -> UInt64 {
    guard text != "0" else { return 0 }
    guard let bytes = try? parseSize(text), bytes >= 64 << 10 else {
      throw Problem(.invalidArgument, "`bandwidth` must be a size per second of at least 64KiB, or 0 for no limit.")
    }
    return bytes
  }
}
