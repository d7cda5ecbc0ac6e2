import FSAPI
import FSPrimitives

/// Routes for shard and node admin commands, and for the jobs that execute them.
enum JobRoutes {
  /// `POST /v1/shards/{id}/{leader,split,detach,merge,move}`. Returns nil for any other path.
  static func shard(_ head: RequestHead, _ target: Target) -> Route? {
    let verb = target[3].text
    guard
      let names = ["leader": ["to"], "split": ["at"], "detach": ["table"], "merge": [], "move": ["from", "to"]][verb]
    else { return nil }
    return posted(head, target, names) { (fields) throws(Problem) in
      guard let number = target[2].decimal, number > 0, number < 1 << 32 else {
        throw Problem(.notFound, "There is no shard `\(target[2].text)`. GET /v1/shards lists all shards.")
      }
      let shard = ShardID(number)
      switch verb {
      case "leader": return .transferLeadership(shard, to: try node(fields?["to"], "`to`"))
      case "move":
        return .job(.move(shard, from: try lane(fields?["from"], "`from`"), to: try lane(fields?["to"], "`to`")))
      case "detach":
        guard let table = fields?["table"], table.utf8.count <= 4096 else {
          throw Problem(.invalidArgument, "`table` must name the table that leaves the shard: {\"table\":\"orders\"}.")
        }
        return .job(.detach(shard, table: table))
      case "merge": return .job(.merge(shard))
      default:
        guard let key = fields?["at"], key.utf8.count <= 4096 else {
          throw Problem(
            .invalidArgument, "`at` must be the first key of the new shard, in path form: {\"at\":\"m\"}.")
        }
        return .job(.split(shard, at: key))
      }
    }
  }

  /// `POST /v1/nodes/{id}/drain`
  static func drain(_ head: RequestHead, _ target: Target) -> Route {
    posted(head, target, []) { (_) throws(Problem) in .job(.drain(try node(target[2].text, "The path"))) }
  }

  /// `/v1/jobs/{id}`
  static func job(_ head: RequestHead, _ target: Target) -> Route {
    guard [.get, .head, .delete].contains(head.method) else { return Router.notAllowed("GET, HEAD, DELETE") }
    guard let id = target[2].decimal else {
      return .rejected(Problem(.jobNotFound, "There is no job `\(target[2].text)`. GET /v1/jobs lists running jobs."))
    }
    return Router.bodiless(head, target, head.method == .delete ? .job(.cancel(job: id)) : .listJobs(.one(id)))
  }

  /// Routes a POST. The body is optional if the call has no fields.
  private static func posted(
    _ head: RequestHead, _ target: Target, _ names: [String], _ operation: (FlatObject?) throws(Problem) -> Operation
  ) -> Route {
    guard head.method == .post else { return Router.notAllowed("POST") }
    do throws(Problem) {
      if names.isEmpty, head.body.isEmpty { return Router.bodiless(head, target, try operation(nil)) }
      if let problem = Router.checkJSONCall(head, target) { return .rejected(problem) }
      return .operation(try operation(try FlatObject(head.body, names: names)))
    } catch { return .rejected(error) }
  }

  private static func lane(_ name: String?, _ place: String) throws(Problem) -> NodeID {
    guard let name, let lane = NodeID(laneName: name) else {
      throw Problem(.invalidArgument, "\(place) must name a node, such as n2, or one of its lanes, such as n2.1.")
    }
    return lane
  }

  private static func node(_ name: String?, _ place: String) throws(Problem) -> NodeID {
    guard let name, let node = NodeID(name: name) else {
      throw Problem(.invalidArgument, "\(place) must name a node, such as n2.")
    }
    return node
  }
}
