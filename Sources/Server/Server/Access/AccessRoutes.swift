import FSAPI
import FSEncoding
import FSSchema

/// Routes for `/v1/identity`, `/v1/tokens`, `/v1/audit` and `/v1/databases`.
enum AccessRoutes {
  private static let lifetimeSeconds: (standard: UInt64, max: UInt64) = (86_400, 3_650 * 86_400)
  private static let recordsMax: UInt64 = 1_000

  /// Returns nil for any other path.
  static func route(_ head: RequestHead, _ target: Target) -> Route? {
    let isRead = head.method == .get || head.method == .head
    do throws(Problem) {
      let call: AccessCall
      switch (target[1].text, target.count) {
      case ("identity", 2) where isRead: call = .identity
      case ("audit", 2) where isRead:
        if let problem = Router.noBody(head) ?? Router.noCondition(head) { throw problem }
        return .access(try audit(target))
      case ("identity", 2), ("audit", 2): return Router.notAllowed("GET, HEAD")
      case ("tokens", 2) where isRead: call = .listTokens
      case ("tokens", 2):
        guard head.method == .post else { return Router.notAllowed("GET, HEAD, POST") }
        if let problem = Router.checkJSONCall(head, target) { throw problem }
        return .access(try issue(head.body))
      case ("tokens", 3):
        guard head.method == .delete else { return Router.notAllowed("DELETE") }
        call = .revokeToken(serial: target[2].text.lowercased())
      case ("databases", 3):
        guard head.method == .patch else { return Router.notAllowed("PATCH") }
        if let problem = Router.checkJSONCall(head, target) { throw problem }
        guard let name = decodedText(target[2]) else { throw Problem.badEncoding }
        return .access(.setReplicas(database: name, count: try replicas(head.body)))
      default: return nil
      }
      if let problem = Router.noBody(head) ?? Router.noQuery(target) ?? Router.noCondition(head) { throw problem }
      return .access(call)
    } catch { return .rejected(error) }
  }

  private static func audit(_ target: Target) throws(Problem) -> AccessCall {
    var (after, limit, isValid) = (UInt64(0), recordsMax, true)
    target.forEachParameter { name, value in
      switch (name.text, value.decimal) {
      case ("after", let number?): after = number
      case ("limit", let number?) where (1...recordsMax).contains(number): limit = number
      default: isValid = false
      }
      return isValid
    }
    guard isValid else {
      throw Problem(
        .invalidArgument, "This call takes `after`, a sequence number, and `limit`, from 1 to \(recordsMax).")
    }
    return .readAudit(after: after, limit: Int(limit))
  }

  private static func replicas(_ body: UnsafeRawBufferPointer) throws(Problem) -> UInt32? {
    guard case .object(let members)? = try? JSONValue(parsing: body).withBoundedMarks else {
      throw Problem(.invalidJSON, "The body must be a JSON object.")
    }
    if members.count == 1, members[0].name == "replicas" {
      if members[0].value == .null { return nil }
      var sharding = Sharding()
      if (try? sharding.set(.replicas, to: members[0].value)) != nil { return sharding.replicas }
    }
    throw Problem(
      .invalidArgument,
      "This call takes `replicas`, from 1 to \(TableLimits.replicasMax), or null for the cluster's setting.")
  }

  private static func issue(_ body: UnsafeRawBufferPointer) throws(Problem) -> AccessCall {
    guard case .object(let members)? = try? JSONValue(parsing: body).withBoundedMarks else {
      throw Problem(.invalidJSON, "The body must be a JSON object.")
    }
    var (user, lifetime) = (String?.none, lifetimeSeconds.standard)
    for member in members {
      if member.name == "user", case .string(let name) = member.value, (1...63).contains(name.utf8.count) {
        user = name
      } else if member.name == "lifetime_seconds", case .number(let digits) = member.value,
        let seconds = UInt64(String(decoding: digits, as: UTF8.self)), (1...lifetimeSeconds.max).contains(seconds)
      {
        lifetime = seconds
      } else {
        throw Problem(
          .invalidArgument,
          "This call takes `user`, a role's name, and `lifetime_seconds`, from 1 to \(lifetimeSeconds.max).")
      }
    }
    return .issueToken(user: user, lifetimeSeconds: lifetime)
  }
}
