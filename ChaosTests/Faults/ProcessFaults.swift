import Glibc

// Faults injected with signals.

/// Kills a node with SIGKILL and restarts it on healing.
struct Kill: Fault {
  let cluster: LocalCluster
  let node: String

  var text: String { "\(node) is dead" }
  func inject() throws(ChaosError) { _ = try cluster.kill([node]) }
  func hadEffect() -> Bool { (try? cluster.metric("ready", of: node)) == nil }
  func heal() throws(ChaosError) { try cluster.start([node]) }
}

/// Pauses a node with SIGSTOP and SIGCONT. The node resumes as if no time had passed.
struct Pause: Fault {
  let cluster: LocalCluster
  let node: String

  var text: String { "\(node) is stopped" }
  func inject() throws(ChaosError) { _ = try cluster.signal(SIGSTOP, node) }
  func hadEffect() -> Bool { cluster.pid(of: node).flatMap(ProcessSample.cpuState)?.state == "T" }
  func heal() throws(ChaosError) { _ = try cluster.signal(SIGCONT, node) }
}
