import Node
import Primitives

/// `PUT /v1/faults`: a node that was started with `faults: on` harms itself, for tests.
enum FaultRoutes {
  private static let aheadMax: UInt64 = 10 * 365 * 86_400
  private static let names = ["disk_delay", "disk_error", "disk_full", "network_delay", "deaf_to", "clock_ahead"]

  /// `{"disk_delay":"100ms"}`, `{"disk_full":"on"}`, `{"clock_ahead":"-3600s"}`; `0ms`, `off` and `0s` heal it.
  static func route(_ head: RequestHead, _ target: Target) -> Route {
    guard head.method == .put else { return Router.notAllowed("PUT") }
    if let problem = Router.refusesOrder(head, target) { return .refused(problem) }
    do throws(Problem) {
      let object = try FlatObject(head.body, names: names)
      let order = FaultOrder(
        diskDelay: try delay("disk_delay", object), isDiskBroken: try isOn("disk_error", object),
        isDiskFull: try isOn("disk_full", object), networkDelay: try delay("network_delay", object),
        deafTo: try object["deaf_to"].map(nodes), clockAhead: try object["clock_ahead"].map(ahead))
      guard order != FaultOrder() else {
        throw Problem(.invalidArgument, "Name a fault: \(names.joined(separator: ", ")).")
      }
      return .faults(order)
    } catch { return .refused(error) }
  }

  private static func isOn(_ name: String, _ object: FlatObject) throws(Problem) -> Bool? {
    guard let text = object[name] else { return nil }
    guard text == "on" || text == "off" else {
      throw Problem(.invalidArgument, "`\(name)` is on or off, and not `\(text)`.")
    }
    return text == "on"
  }

  private static func delay(_ name: String, _ object: FlatObject) throws(Problem) -> Nanoseconds? {
    guard let text = object[name] else { return nil }
    guard text.hasSuffix("ms"), let milliseconds = UInt64(text.dropLast(2)), milliseconds <= 60_000 else {
      throw Problem(.invalidArgument, "`\(name)` is 0ms to 60000ms, and not `\(text)`.")
    }
    return .milliseconds(milliseconds)
  }

  private static func nodes(_ text: String) throws(Problem) -> [NodeID] {
    let names = text.split(separator: ",")
    let nodes = names.compactMap { NodeID(name: $0) }
    guard nodes.count == names.count else {
      throw Problem(.invalidArgument, "`deaf_to` names nodes, like n2,n3, or is empty, and not `\(text)`.")
    }
    return nodes
  }

  private static func ahead(_ text: String) throws(Problem) -> Int64 {
    guard text.hasSuffix("s"), let seconds = Int64(text.dropLast()), seconds.magnitude <= aheadMax else {
      throw Problem(.invalidArgument, "`clock_ahead` is so many seconds, like 300s or -3600s, and not `\(text)`.")
    }
    return seconds
  }
}

extension Problem {
  static let faultsAreOff = Problem(
    .forbidden, "This node was started without `faults: on`, a setting for tests. Nothing was changed.")
}
