import FSAPI
import FSTransport

/// Serves `/v1/certificates`, which concerns only this node and needs no quorum. Lane 0 holds the certificate files.
final class CertificateHandler {
  private let replies: ReplyWriter
  private let laneRequests: LaneRequests

  init(replies: ReplyWriter, laneRequests: LaneRequests) {
    self.replies = replies
    self.laneRequests = laneRequests
  }

  @inline(never)
  func serve(
    _ view: RequestView, _ handle: StreamHandle, _ connection: Connection, _ session: ServerSession
  ) {
    let head = RequestHead(view)
    guard head.method == .put else {
      return laneRequests.serveInFirstLane(handle, connection) { (server, _) throws(Problem) in
        Reply(outcome: .result, body: try server.certificates.describe())
      }
    }
    do throws(Problem) {
      let fields = try FlatObject(
        head.body, names: ["certificate", "nodes_authority", "clients_authority", "signature"])
      guard let signature = fields["signature"] else { throw Problem(.invalidArgument, "`signature` is required.") }
      func bytes(_ name: String) -> [UInt8]? { fields[name].map { Array($0.utf8) } }
      let update = CertificateUpdate(
        certificate: bytes("certificate"), nodeAuthority: bytes("nodes_authority"),
        clientAuthority: bytes("clients_authority"))
      laneRequests.serveInFirstLane(handle, connection) { (server, request) throws(Problem) in
        try server.certificates.install(update, signature: signature, for: request)
        return nil
      }
    } catch { replies.respond(error, to: handle, session) }
  }
}
