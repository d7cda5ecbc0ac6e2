import Glibc

// Faults by signals.

/// Signal 9, and a start.
struct Kill: Blow {
  let cluster: LocalCluster
  let node: String

  var text: String { "\(node) is dead" }
  func strike() throws(ChaosError) { _ = try cluster.kill([node]) }
  func hasBitten() -> Bool { (try? cluster.metric("ready", of: node)) == nil }
  func heal() throws(ChaosError) { try cluster.start([node]) }
}

/// SIGSTOP and SIGCONT: the node comes back as if no time had passed.
struct Pause: Blow {
  let cluster: LocalCluster
  let node: String

  var text: String { "\(node) is stopped" }
  func strike() throws(ChaosError) { _ = try cluster.signal(SIGSTOP, node) }
  func hasBitten() -> Bool { cluster.pid(of: node).flatMap(ProcessSample.processor)?.state == "T" }
  func heal() throws(ChaosError) { _ = try cluster.signal(SIGCONT, node) }
}
