import FSAPI
import FSSchema

/// Routes for increments, inserts with generated keys, and deletions of ranges.
enum ComputedWriteRoutes {
  /// `/v1/tables/{table}/rows` with another method than GET or HEAD.
  @inline(never) static func rows(_ head: RequestHead, _ target: Target) -> Route {
    guard head.method == .post || head.method == .delete else { return Router.notAllowed("GET, HEAD, POST, DELETE") }
    return route(target) { (table) throws(Problem) in
      if head.method == .post {
        if let problem = Router.checkJSONCall(head, target) { throw problem }
        return ComputedWrite.Step(.insert, table: table, row: Array(head.body))
      }
      if let problem = Router.noBody(head) ?? Router.noCondition(head) { throw problem }
      return ComputedWrite.Step(try Router.deletionQuery(target, table: table), table: table)
    }
  }

  /// `/v1/tables/{table}/rows/{key}/increment` and `/v1/tables/{table}/row/increment?key=JSON`
  @inline(never) static func increment(_ head: RequestHead, _ target: Target) -> Route {
    guard head.method == .post else { return Router.notAllowed("POST") }
    return route(target) { (table) throws(Problem) in
      if let problem = Router.notJSON(head) { throw problem }
      guard head.ifNoneMatch == nil else {
        throw Problem(.invalidArgument, "An increment takes `if-match`, but not `if-none-match`.")
      }
      guard !URLText.isEmptyOrDotSegment(target[4]) else { throw .keyNotInPath }
      let action = try Router.incrementQuery(target, key: target.count == 6 ? Array(target[4]) : nil)
      return ComputedWrite.Step(action, table: table, row: Array(head.body), condition: try Router.condition(head))
    }
  }

  private static func route(_ target: Target, _ step: (_ table: String) throws(Problem) -> ComputedWrite.Step) -> Route
  {
    guard let table = decodedText(target[2]) else { return .rejected(.badEncoding) }
    do throws(Problem) { return .operation(.compute(ComputedWrite(try step(table)))) } catch { return .rejected(error) }
  }
}
