import FSAPI
import FSEncoding
import FSNode

/// Shows how a node's wall clock differs from the cluster's time, and serves `POST /v1/clock/confirm`. Only lane 0 knows that time.
struct ClockReport {
  let node: Node

  /// Returns nil for any other path below `/v1/clock`.
  static func route(_ head: RequestHead, _ target: Target) -> Route? {
    guard target.count == 3, target[2].equals("confirm") else { return nil }
    guard head.method == .post else { return Router.notAllowed("POST") }
    if let problem = Router.noBody(head) ?? Router.noQuery(target) ?? Router.noCondition(head) {
      return .rejected(problem)
    }
    return .confirmClock
  }

  func confirmJump() -> Reply {
    var json = JSONObjectWriter()
    json.add("node", node.settings.me.node.description)
    json.add("confirmed_ms", UInt64(clamping: node.confirmClockJump() / 1_000))
    return Reply(outcome: .result, body: json.finish())
  }

  /// The member `wrong_clock` of `GET /v1/diagnostics`, as a JSON object. Nil if the clock is right.
  var problem: [UInt8]? {
    guard let difference = node.clockDifference, difference.isProblem else { return nil }
    var json = JSONObjectWriter()
    json.add("ahead_ms", json: Array(String(difference.microseconds / 1_000).utf8))
    json.add("jumped", json: Array(String(difference.isJump).utf8))
    return json.finish()
  }

  func addMetrics(to page: inout Exposition) {
    let milliseconds = (node.clockDifference?.microseconds ?? 0).magnitude / 1_000
    page.seconds(
      "clock_difference_seconds", "How far this node's wall clock is ahead of the cluster's time, or behind it.",
      kind: "gauge", nanoseconds: min(milliseconds, 1 << 40) * 1_000_000, across: .first)
  }
}
