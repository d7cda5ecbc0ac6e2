import FSAPI
import FSTables

/// Routes for `/v1/leases`. `RouteDispatcher` fills in the owner, unless the request concerns the leases of all roles.
enum ClientLeaseRoutes {
  static func route(_ head: RequestHead, _ target: Target) -> Route {
    let isRead = head.method == .get || head.method == .head
    do throws(Problem) {
      switch target.count {
      case 2 where head.method == .post: return try grant(head, target)
      case 2 where isRead: return try bodiless(head, target) { .list(after: $0) }
      case 2: return Router.notAllowed("GET, HEAD, POST")
      case 3 where isRead || head.method == .delete:
        let id = try id(target[2])
        return try bodiless(head, target) { _ in isRead ? .describe(id) : .revoke(id) }
      case 3: return Router.notAllowed("GET, HEAD, DELETE")
      case 4 where target[3].equals("renew"):
        guard head.method == .post else { return Router.notAllowed("POST") }
        if let problem = Router.noQuery(target) ?? Router.noCondition(head) { throw problem }
        guard head.body.isEmpty else { throw Problem(.invalidArgument, "A renewal takes no body.") }
        return .operation(.clientLease(ClientLeaseCall(.renew(try id(target[2])), owner: "")))
      default: throw Problem(.notFound, "The paths of a lease are /v1/leases/ID and /v1/leases/ID/renew.")
      }
    } catch { return .rejected(error) }
  }

  /// `{"ttl":"10s"}`
  private static func grant(_ head: RequestHead, _ target: Target) throws(Problem) -> Route {
    if let problem = Router.checkJSONCall(head, target) { throw problem }
    guard let time = try FlatObject(head.body, names: ["ttl"])["ttl"].flatMap(parseShortTime),
      ClientLeaseLimits.timeToLive.contains(time)
    else { throw Problem(.invalidArgument, "`ttl` must be a duration from 1s to 168h, such as `10s` or `1500ms`.") }
    return .operation(.clientLease(ClientLeaseCall(.grant(timeToLive: time), owner: "")))
  }

  private static func bodiless(
    _ head: RequestHead, _ target: Target, _ action: (_ after: ClientLeaseID) -> ClientLeaseCall.Action
  ) throws(Problem) -> Route {
    if let problem = Router.noBody(head) ?? Router.noCondition(head) { throw problem }
    var after = ClientLeaseID(0)
    var concernsAll = false
    let isList = target.count == 2
    try Router.eachParameter(target) { (name, value) throws(Problem) in
      switch name {
      case "all": concernsAll = try Router.flag(value, name: name)
      case "after" where isList: after = try id(value)
      default: throw Router.unknownParameter(name, isList ? "all and after" : "all")
      }
    }
    return .operation(.clientLease(ClientLeaseCall(action(after), owner: concernsAll ? nil : "")))
  }

  private static func id(_ text: UnsafeRawBufferPointer) throws(Problem) -> ClientLeaseID {
    guard let number = text.decimal else {
      throw Problem(.invalidArgument, "The ID of a lease is a number of at most 18 digits, not `\(text.text)`.")
    }
    return ClientLeaseID(number)
  }

  /// Returns the error of a request with `fs-lease`, unless it writes rows that can be attached.
  static func rejection(of route: Route, attachingTo id: ClientLeaseID) -> Problem? {
    if case .rejected = route { return nil }
    guard id.rawValue > 0 else {
      return Problem(.invalidArgument, "`fs-lease` must be the `id` that POST /v1/leases has returned.")
    }
    if case .operation(let operation) = route, operation.canAttachRows { return nil }
    return Problem(
      .invalidArgument, "`fs-lease` applies only to batches, and to a put, a patch, an increment or an insert.")
  }
}

extension Operation {
  fileprivate var canAttachRows: Bool {
    switch self {
    case .put, .patch, .batch: true
    case .write: kind != .delete
    case .compute(let write): if case .deleteRange = write.steps[0].action { write.isBatch } else { true }
    case .idempotent(_, let write): write.canAttachRows
    case .transaction(let call): call.statement?.canAttachRows == true
    default: false
    }
  }
}
