import Node
import Primitives
import Tables

/// `/v1/nodes/{id}` and `/v1/members`: which nodes there are, and which of them have replicas.
enum MemberRoutes {
  /// `PUT` records a node in the address book, `DELETE` takes it out.
  static func node(_ head: RequestHead, _ target: Target) -> Route {
    guard let node = NodeID(name: target[2].text) else {
      return .refused(Problem(.invalidArgument, "A node is named n1, n2, … and not `\(target[2].text)`."))
    }
    switch head.method {
    case .delete: return Router.asked(head, target, .removeNode(node))
    case .put: return recorded(node, head, target)
    default: return Router.notAllowed("PUT, DELETE")
    }
  }

  private static func recorded(_ node: NodeID, _ head: RequestHead, _ target: Target) -> Route {
    if let problem = Router.refusesOrder(head, target) { return .refused(problem) }
    do throws(Problem) {
      let fields = try FlatObject(head.body, names: ["address", "incarnation"])
      guard let address = fields["address"] else {
        throw Problem(.invalidArgument, "`address` is where the others reach the node: HOST:PORT.")
      }
      guard let text = fields["incarnation"], let incarnation = Incarnation(digits: text) else {
        throw Problem(.invalidArgument, "`incarnation` is that of the node's data directory: 16 hexadecimal digits.")
      }
      return .operation(.setNode(NodeRecord(node: node, incarnation: incarnation, address: address)))
    } catch { return .refused(error) }
  }

  /// `{"add":"n4","remove":"n3"}`: one change of the voting replicas.
  static func changed(_ head: RequestHead, _ target: Target) -> Route {
    guard head.method == .post else { return Router.notAllowed("POST") }
    if let problem = Router.refusesOrder(head, target) { return .refused(problem) }
    do throws(Problem) {
      let fields = try FlatObject(head.body, names: ["add", "remove"])
      let (add, remove) = (try nodes(fields["add"], "add"), try nodes(fields["remove"], "remove"))
      guard !add.isEmpty || !remove.isEmpty else {
        throw Problem(.invalidArgument, "`add` and `remove` name nodes: {\"add\":\"n4\",\"remove\":\"n3\"}.")
      }
      return .operation(.changeMembers(.nodes(add: add, remove: remove)))
    } catch { return .refused(error) }
  }

  /// `DELETE /v1/members/change`
  static func cancelled(_ head: RequestHead, _ target: Target) -> Route {
    guard head.method == .delete else { return Router.notAllowed("DELETE") }
    return Router.asked(head, target, .changeMembers(.cancel))
  }

  /// `GET /v1/recovery` is the plan, `POST` with `{"lost":"n2,n3"}` carries it out.
  static func recovery(_ head: RequestHead, _ target: Target) -> Route {
    if head.method == .get || head.method == .head { return Router.asked(head, target, .recover(lost: nil)) }
    guard head.method == .post else { return Router.notAllowed("GET, HEAD, POST") }
    if let problem = Router.refusesOrder(head, target) { return .refused(problem) }
    do throws(Problem) {
      guard let lost = try FlatObject(head.body, names: ["lost"])["lost"] else {
        throw Problem(
          .invalidArgument, "`lost` names the nodes that will never run again, as GET /v1/recovery lists them.")
      }
      return .operation(.recover(lost: try nodes(lost, "lost")))
    } catch { return .refused(error) }
  }

  private static func nodes(_ text: String?, _ field: String) throws(Problem) -> [NodeID] {
    var nodes: [NodeID] = []
    for name in (text ?? "").split(separator: ",") {
      guard let node = NodeID(name: String(name)), !nodes.contains(node), nodes.count < 64 else {
        throw Problem(.invalidArgument, "`\(field)` names up to 64 nodes, each once: n4,n5.")
      }
      nodes.append(node)
    }
    return nodes
  }
}
