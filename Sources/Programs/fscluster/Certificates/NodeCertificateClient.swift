import FSAdmin
import FSTransport
import FileStoreClient

/// Calls `/v1/certificates` on one node.
struct NodeCertificateClient {
  /// The certificates that a node is using.
  struct State {
    let node: String
    let certificate: Certificate
    let nodeAuthorities: [Certificate]
    let clientAuthorities: [Certificate]
    let nextPublicKey: String
    let nonce: String
    let reloadError: String?
  }

  private struct Body: Decodable {
    var node, certificate, nodesAuthority, clientsAuthority, nextPublicKey, nonce: String
    var reloadError: String?

    enum CodingKeys: String, CodingKey {
      case node, certificate, nonce
      case nodesAuthority = "nodes_authority"
      case clientsAuthority = "clients_authority"
      case nextPublicKey = "next_public_key"
      case reloadError = "reload_error"
    }
  }

  private static let path = "/v1/certificates"
  let cluster: Cluster

  /// `configuration` must have one endpoint.
  init(_ configuration: ClientConfiguration) throws(CommandError) { cluster = try Cluster(configuration) }

  func state() throws(CommandError) -> State {
    let body = try Cluster.decode(Body.self, send(ClientRequest(.get, Self.path)).body, of: Self.path)
    return try changingCertificates {
      State(
        node: body.node, certificate: try Certificate(.text(Array(body.certificate.utf8))),
        nodeAuthorities: try Certificate.all(in: .text(Array(body.nodesAuthority.utf8))),
        clientAuthorities: try Certificate.all(in: .text(Array(body.clientsAuthority.utf8))),
        nextPublicKey: body.nextPublicKey, nonce: body.nonce, reloadError: body.reloadError)
    }
  }

  func install(_ update: CertificateUpdate, signature: String) throws(CommandError) {
    let files = [
      "certificate": update.certificate, "nodes_authority": update.nodeAuthority,
      "clients_authority": update.clientAuthority,
    ]
    var fields = files.compactMapValues { bytes in bytes.map { String(decoding: $0, as: UTF8.self) } }
    fields["signature"] = signature
    _ = try send(ClientRequest(.put, Self.path, body: Array(Console.json(fields).utf8)))
  }

  /// Returns the nodes in this node's directory.
  func nodes() throws(CommandError) -> [NodeList.Node] {
    try Cluster.decode(NodeList.self, send(ClientRequest(.get, "/v1/nodes")).body, of: "/v1/nodes").nodes
  }

  /// Makes one attempt, so that a stopped node costs no time. The error's message is the whole reason.
  private func send(_ request: ClientRequest) throws(CommandError) -> ClientResponse {
    var request = request
    (request.retries, request.timeoutMilliseconds) = (false, 10_000)
    let response = try cluster.response(to: request)
    if let problem = response.problem { throw .failed(problem.detail) }
    return response
  }
}
