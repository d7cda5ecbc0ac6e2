import FSAPI
import FSEncoding
import FSTables
import FSTransport

/// Parses the requests below `/v1/replication` that concern a failover.
enum FailoverRoutes {
  /// The path at which the primary's nodes renew their lease.
  static let leasePath = "/v1/replication/lease"

  static func renewal(_ head: RequestHead) throws(Problem) -> LeaseCall {
    let call = try? decode(Array(head.body)) { (reader) throws(DecodeError) in try LeaseCall(from: &reader) }
    guard let call, case .renew = call else { throw Problem(.invalidArgument, "The request for a lease is malformed.") }
    return call
  }

  static func witness(_ head: RequestHead, _ target: Target) throws(Problem) -> Route {
    if head.method == .delete { return Router.bodiless(head, target, .link(.failover(.disable(force: false)))) }
    guard head.method == .post else { return Router.notAllowed("POST, DELETE") }
    if let problem = Router.checkJSONCall(head, target) { throw problem }
    let fields = try FlatObject(
      head.body, names: ["cluster_id", "endpoints", "nodes_authority", "token", "max_data_loss"])
    let (id, endpoints) = try ReplicationRoutes.location(fields)
    guard let token = fields["token"], (1...FailoverRecord.Witness.tokenBytesMax).contains(token.utf8.count),
      token.utf8.allSatisfy({ (0x21...0x7E).contains($0) })
    else { throw Problem(.invalidArgument, "`token` must be a token of the witness.") }
    guard let limit = fields["max_data_loss"].flatMap(parseTime), FailoverRecord.dataLossRange.contains(limit) else {
      throw Problem(.invalidArgument, "`max_data_loss` must be a duration from 3s to 1h.")
    }
    let witness = FailoverRecord.Witness(
      clusterID: id, endpoints: endpoints, authority: try ReplicationRoutes.authority("nodes_authority", in: fields),
      token: token)
    return .operation(.link(.failover(.enable(FailoverRecord(witness: witness, maxDataLoss: limit)))))
  }

  static func sequenceMargin(_ head: RequestHead, _ target: Target) throws(Problem) -> Route {
    guard head.method == .post else { return Router.notAllowed("POST") }
    if let problem = Router.checkJSONCall(head, target) { throw problem }
    guard let margin = try FlatObject(head.body, names: ["values"])["values"].flatMap({ UInt32($0) }) else {
      throw Problem(.invalidArgument, "`values` must be a string with a number from 0 to \(UInt32.max).")
    }
    return .operation(.link(.failover(.setSequenceMargin(margin))))
  }
}
