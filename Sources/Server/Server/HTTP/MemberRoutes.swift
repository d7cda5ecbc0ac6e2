import FSAPI
import FSPrimitives
import FSTables

/// Routes for `/v1/nodes/{id}` and `/v1/members`, which control the set of nodes and which of them hold replicas.
enum MemberRoutes {
  /// `PUT` adds a node to the node directory, and `DELETE` removes it.
  static func node(_ head: RequestHead, _ target: Target) -> Route {
    guard let node = NodeID(name: target[2].text) else {
      return .rejected(Problem(.invalidArgument, "`\(target[2].text)` is not a valid node name. Use n1, n2, …"))
    }
    switch head.method {
    case .delete: return Router.bodiless(head, target, .removeNode(node))
    case .put: return recorded(node, head, target)
    default: return Router.notAllowed("PUT, DELETE")
    }
  }

  private static func recorded(_ node: NodeID, _ head: RequestHead, _ target: Target) -> Route {
    if let problem = Router.checkJSONCall(head, target) { return .rejected(problem) }
    do throws(Problem) {
      let fields = try FlatObject(head.body, names: ["address", "incarnation"])
      guard let address = fields["address"] else {
        throw Problem(.invalidArgument, "`address` must be the node's advertised address: HOST:PORT.")
      }
      guard let text = fields["incarnation"], let incarnation = Incarnation(digits: text) else {
        throw Problem(
          .invalidArgument, "`incarnation` must be the data directory's incarnation: 16 hexadecimal digits.")
      }
      return .operation(.setNode(NodeRecord(node: node, incarnation: incarnation, address: address)))
    } catch { return .rejected(error) }
  }

  /// `{"add":"n4","remove":"n3"}` requests one membership change.
  static func changed(_ head: RequestHead, _ target: Target) -> Route {
    guard head.method == .post else { return Router.notAllowed("POST") }
    if let problem = Router.checkJSONCall(head, target) { return .rejected(problem) }
    do throws(Problem) {
      let fields = try FlatObject(head.body, names: ["add", "remove"])
      let (add, remove) = (try nodes(fields["add"], "add"), try nodes(fields["remove"], "remove"))
      guard !add.isEmpty || !remove.isEmpty else {
        throw Problem(.invalidArgument, "`add` or `remove` must name a node: {\"add\":\"n4\",\"remove\":\"n3\"}.")
      }
      return .operation(.changeMembers(.nodes(add: add, remove: remove)))
    } catch { return .rejected(error) }
  }

  /// `DELETE /v1/members/change`
  static func cancelled(_ head: RequestHead, _ target: Target) -> Route {
    guard head.method == .delete else { return Router.notAllowed("DELETE") }
    return Router.bodiless(head, target, .changeMembers(.cancel))
  }

  /// `GET /v1/recovery` returns the recovery plan, and `POST` with `{"lost":"n2,n3"}` executes it. With `{"generation":"2"}`, it
  /// begins a new history.
  static func recovery(_ head: RequestHead, _ target: Target) -> Route {
    if head.method == .get || head.method == .head { return Router.bodiless(head, target, .recover(lost: nil)) }
    guard head.method == .post else { return Router.notAllowed("GET, HEAD, POST") }
    if let problem = Router.checkJSONCall(head, target) { return .rejected(problem) }
    do throws(Problem) {
      let fields = try FlatObject(head.body, names: ["lost", "generation"])
      if let text = fields["generation"] {
        guard fields["lost"] == nil, let number = UInt8(text), Generation(number) <= .last else {
          throw Problem(.invalidArgument, "`generation` must be a number up to \(Generation.last), without `lost`.")
        }
        return .operation(.recover(lost: [], generation: Generation(number)))
      }
      guard let lost = fields["lost"] else {
        throw Problem(
          .invalidArgument, "`lost` must list the permanently lost nodes, as shown by GET /v1/recovery.")
      }
      return .operation(.recover(lost: try nodes(lost, "lost")))
    } catch { return .rejected(error) }
  }

  private static func nodes(_ text: String?, _ field: String) throws(Problem) -> [NodeID] {
    var nodes: [NodeID] = []
    for name in (text ?? "").split(separator: ",") {
      guard let node = NodeID(name: String(name)), !nodes.contains(node), nodes.count < 64 else {
        throw Problem(.invalidArgument, "`\(field)` must list up to 64 distinct nodes, such as n4,n5.")
      }
      nodes.append(node)
    }
    return nodes
  }
}
