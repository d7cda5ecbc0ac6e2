import FSAPI
import FSNode
import FSPrimitives
import FSSQLTypes

/// `PUT /v1/faults`: fault injection for tests, on a node that was started with `faults: on`.
enum FaultRoutes {
  private static let aheadMax: UInt64 = 10 * 365 * 86_400
  private static let names = [
    "disk_delay", "page_read_delay", "disk_error", "disk_full", "network_delay", "drop_from", "clock_ahead",
    "datacenter_delay",
    "datacenter_cut", "loop_spin", "loop_sleep", "trap", "trap_kind", "trap_user", "trap_task", "trap_after",
  ]

  /// Parses bodies such as `{"disk_delay":"100ms"}`, `{"disk_full":"on"}` and `{"clock_ahead":"-3600s"}`. The values
  /// `0ms`, `off` and `0s` clear a fault.
  static func route(_ head: RequestHead, _ target: Target) -> Route {
    guard head.method == .put else { return Router.notAllowed("PUT") }
    if let problem = Router.checkJSONCall(head, target) { return .rejected(problem) }
    do throws(Problem) {
      let object = try FlatObject(head.body, names: names)
      let change = FaultChange(
        diskDelay: try delay("disk_delay", object), pageReadDelay: try delay("page_read_delay", object),
        isDiskBroken: try isOn("disk_error", object),
        isDiskFull: try isOn("disk_full", object), networkDelay: try delay("network_delay", object),
        dropFrom: try object["drop_from"].map(nodes), clockAhead: try object["clock_ahead"].map(ahead),
        datacenterDelay: try delay("datacenter_delay", object), isDatacenterCut: try isOn("datacenter_cut", object),
        loopSpin: try delay("loop_spin", object), loopSleep: try delay("loop_sleep", object), trap: try trap(object))
      guard change != FaultChange() else {
        throw Problem(.invalidArgument, "Specify at least one fault: \(names.joined(separator: ", ")).")
      }
      return .faults(change)
    } catch { return .rejected(error) }
  }

  /// Parses fields such as `{"trap":"planner","trap_user":"alice","trap_kind":"overflow","trap_after":"2"}`.
  private static func trap(_ object: FlatObject) throws(Problem) -> InjectedTrap?? {
    guard let name = object["trap"] else { return nil }
    guard name != "off" else { return .some(nil) }
    guard let site = TrapSite(rawValue: name) else {
      let sites = TrapSite.allCases.map(\.rawValue).joined(separator: ", ")
      throw Problem(.invalidArgument, "`trap` must be off or one of \(sites), not `\(name)`.")
    }
    guard let kind = InjectedTrap.Kind(rawValue: object["trap_kind"] ?? InjectedTrap.Kind.precondition.rawValue) else {
      let kinds = InjectedTrap.Kind.allCases.map(\.rawValue).joined(separator: ", ")
      throw Problem(.invalidArgument, "`trap_kind` must be one of \(kinds).")
    }
    guard let passes = UInt16(object["trap_after"] ?? "0") else {
      throw Problem(.invalidArgument, "`trap_after` must be a number from 0 to \(UInt16.max).")
    }
    let owners = [object["trap_user"].map(TrapOwner.role), object["trap_task"].map(TrapOwner.task)].compactMap { $0 }
    guard owners.count == 1 else {
      throw Problem(.invalidArgument, "`trap` needs either `trap_user` or `trap_task`.")
    }
    return InjectedTrap(site: site, kind: kind, owner: owners[0], passes: Int(passes))
  }

  private static func isOn(_ name: String, _ object: FlatObject) throws(Problem) -> Bool? {
    guard let text = object[name] else { return nil }
    guard text == "on" || text == "off" else {
      throw Problem(.invalidArgument, "`\(name)` must be on or off, not `\(text)`.")
    }
    return text == "on"
  }

  private static func delay(_ name: String, _ object: FlatObject) throws(Problem) -> Nanoseconds? {
    guard let text = object[name] else { return nil }
    guard text.hasSuffix("ms"), let milliseconds = UInt64(text.dropLast(2)), milliseconds <= 60_000 else {
      throw Problem(.invalidArgument, "`\(name)` must be from 0ms to 60000ms, not `\(text)`.")
    }
    return .milliseconds(milliseconds)
  }

  private static func nodes(_ text: String) throws(Problem) -> [NodeID] {
    let names = text.split(separator: ",")
    let nodes = names.compactMap { NodeID(name: $0) }
    guard nodes.count == names.count else {
      throw Problem(.invalidArgument, "`drop_from` must be empty or a list of nodes such as n2,n3, not `\(text)`.")
    }
    return nodes
  }

  private static func ahead(_ text: String) throws(Problem) -> Int64 {
    guard text.hasSuffix("s"), let seconds = Int64(text.dropLast()), seconds.magnitude <= aheadMax else {
      throw Problem(.invalidArgument, "`clock_ahead` must be in seconds, such as 300s or -3600s, not `\(text)`.")
    }
    return seconds
  }
}

extension Problem {
  static let faultsAreOff = Problem(
    .forbidden, "Fault injection requires the test setting `faults: on`. Nothing was changed.")
}
