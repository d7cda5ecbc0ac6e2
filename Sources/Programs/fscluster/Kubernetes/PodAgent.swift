import FSAdmin
import Glibc

/// The sidecar: renews the pod's certificate, takes the steps of `MembershipPlanner`, and reports the pod as ready once
/// its node has joined and caught up.
///
/// It keeps no state that matters across restarts, and retries after every error. A node that is already a member
/// becomes ready without the API server.
struct PodAgent {
  private static let busySeconds: UInt32 = 1
  private static let idleSeconds: UInt32 = 5
  /// How often an idle agent reads the membership, which makes every node report all its replicas.
  private static let resyncSeconds = 60.0
  /// How often unchanged entries are written again, in case the state ConfigMap was cleared.
  private static let republishSeconds = 15.0

  private let pod: Pod
  private let node: PodNode
  private let api: KubernetesAPI
  private let volume: PodVolume
  private let files: PodFiles
  private var renewer: CertificateRenewer
  private var catchUp = CatchUpWatch()
  private var log = PodLog()

  /// The StatefulSet's desired replicas at the last successful read.
  private var lastReplicas: Int?
  /// When the membership was last found to need no step; nil while there is work to do.
  private var settledAt: Double?
  /// The entries that were last written to the state ConfigMap.
  private var published: [String: String] = [:]
  private var publishedAt = 0.0

  init(pod: Pod) throws(CommandError) {
    let volume = PodVolume()
    guard let node = try volume.node() else {
      throw .usage("the volume holds no node", next: "Delete the pod, so that its init container runs again.")
    }
    (self.pod, self.node, self.volume) = (pod, node, volume)
    api = KubernetesAPI(pod: pod)
    files = PodFiles(pod: pod, node: node)
    renewer = CertificateRenewer(files: files)
  }

  mutating func run() -> Never {
    while true {
      do throws(CommandError) { try renewer.step(PodSecret(), log: &log) } catch { log.warning(.credentials, error) }
      _ = readReplicas()
      if let since = settledAt, Monotonic.now() - since > Self.resyncSeconds { settledAt = nil }
      do throws(CommandError) { if settledAt == nil { try reconcile() } } catch { log.warning(.membership, error) }
      do throws(CommandError) { try publish() } catch { log.warning(.api, error) }
      sleep(settledAt == nil || renewer.loadedRevision == nil ? Self.busySeconds : Self.idleSeconds)
    }
  }

  // MARK: Kubernetes

  /// Returns the desired replicas, or nil if the API server does not respond. A change ends the idle state.
  private mutating func readReplicas() -> Int? {
    do throws(CommandError) {
      let replicas = try api.desiredReplicas()
      if replicas != lastReplicas {
        (lastReplicas, settledAt) = (replicas, nil)
        let note = replicas < Pod.initialVoterCount ? "; with fewer than three, no member is removed" : ""
        log.info(.api, "the StatefulSet has \(Pretty.count(replicas, "replica"))\(note)")
      }
      return replicas
    } catch {
      log.warning(.api, error)
      return nil
    }
  }

  private mutating func publish() throws(CommandError) {
    // The volume holds a node, so the cluster exists. Without a quorum, this entry matters most.
    var entries = [BootstrapClaims.formedKey: "true"]
    entries["secret-revision-\(pod.ordinal)"] = renewer.loadedRevision
    guard entries != published || Monotonic.now() - publishedAt > Self.republishSeconds else { return }
    try api.updateState(entries)
    (published, publishedAt) = (entries, Monotonic.now())
  }

  // MARK: Membership

  private mutating func reconcile() throws(CommandError) {
    let pods = (0..<max(lastReplicas ?? 0, Pod.initialVoterCount)).map { [pod] in pod.address(of: $0) }
    let secret = try PodSecret()
    let snapshot = try ClusterSnapshot.find(at: [pod.address] + pods + node.peers.values.sorted(), secret: secret)
    // An older value could make a node that has just registered look scaled away.
    let replicas = readReplicas()
    guard !snapshot.isRemoved(node.id) else { return try handleRemoval(replicas: replicas) }
    let planner = MembershipPlanner(
      pod: pod, node: node, view: snapshot.view, replicas: replicas, isRunning: secret.isResponding(pod.loopbackAddress)
    )
    if !files.isJoined, planner.hasJoined, catchUp.hasCaughtUp(node.name, in: snapshot.view) { try files.markJoined() }
    if let step = planner.nextStep() { return try take(step, snapshot.members) }
    guard files.isJoined else { return log.info(.membership, "waiting for \(node.name) to catch up") }
    log.info(.membership, "\(node.name) is a member; voters: \(snapshot.view.voters.map(\.id).joined(separator: ", "))")
    // Without the API server, a scale-down may have been missed.
    if replicas == nil { lastReplicas = nil }
    settledAt = Monotonic.now()
  }

  private mutating func handleRemoval(replicas: Int?) throws(CommandError) {
    files.clearJoined()
    guard let replicas, pod.ordinal >= replicas else {
      throw .failed("\(node.name) was removed from the cluster", next: "Delete this pod to make it join as a new node.")
    }
    try volume.markScaledAway()
    log.info(.membership, "\(node.name) has been removed, and the pod can stop")
  }

  private mutating func take(_ step: MembershipPlanner.Step, _ members: Members) throws(CommandError) {
    switch step {
    case .wait(let reason): log.info(.membership, reason)
    case .change(let request):
      let parts = [request.add.map { "add \($0)" }, request.remove.map { "remove \($0)" }]
      try post("/v1/members", request, to: members, parts.compactMap { $0 }.joined(separator: " and "))
    case .transferLeadership(let voter):
      try post("/v1/shards/\(MembershipPlanner.systemShard)/leader", ["to": voter], to: members, "make \(voter) lead")
    case .cancel:
      if try members.cancel() { log.info(.membership, "cancelled a change whose joining node is gone") }
    case .deregister(let name):
      do throws(CommandError) { try members.deregister(name, within: 0) } catch {
        return log.info(.membership, "waiting to deregister \(name): \(error.next ?? error.message)")
      }
      log.info(.membership, "deregistered \(name)")
    }
  }

  private mutating func post(
    _ path: String, _ body: some Encodable, to members: Members, _ purpose: String
  ) throws(CommandError) {
    if let problem = try members.sendToLeader(.post, path, Array(Console.json(body).utf8)).problem {
      throw .failed("cannot \(purpose) yet: \(problem.detail)")
    }
    log.info(.membership, "requested to \(purpose)")
  }
}
