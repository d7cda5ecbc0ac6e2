import FSAdmin
import Glibc

/// The preStop hook: keeps the node running while the agents move its replicas away, if its pod is being scaled away.
/// For a restart, an eviction or the deletion of the StatefulSet, it returns at once.
///
/// An error does not prevent the stop. Kubernetes shows it as a FailedPreStopHook event.
struct ScaleDownWait {
  private static let retrySeconds = 20.0

  let pod: Pod

  func run() throws(CommandError) {
    let (api, volume) = (KubernetesAPI(pod: pod), PodVolume())
    var replicas = try firstReplicas(api)
    while pod.ordinal >= replicas, replicas > 0, !volume.isScaledAway {
      guard replicas >= Pod.initialVoterCount else {
        throw .failed(
          "a cluster needs three pods, so this node stops but remains a member",
          next: "Scale the StatefulSet back to its previous size.")
      }
      sleep(1)
      replicas = (try? api.desiredReplicas()) ?? replicas
    }
  }

  /// Retries briefly, because pods that stop together without moving their replicas can take a quorum with them.
  private func firstReplicas(_ api: KubernetesAPI) throws(CommandError) -> Int {
    let deadline = Monotonic.now() + Self.retrySeconds
    while Monotonic.now() < deadline {
      if let replicas = try? api.desiredReplicas() { return replicas }
      sleep(1)
    }
    return try api.desiredReplicas()
  }
}
