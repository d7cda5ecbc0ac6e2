import FSAdmin
import FSPrimitives
import FSRaft
import FSRing
import Glibc

/// The init container: makes sure that the volume holds a node, and writes the files that filestored needs.
///
///     the volume holds a node      keep it, unless it was removed from the cluster
///     empty, and a valid claim     format it as an initial voter (`BootstrapClaims`)
///     empty                        register a new node with the cluster; the agent then makes it a member
///     empty, and no quorum         wait
struct PodPreparer {
  private let pod: Pod
  private let api: KubernetesAPI
  private let volume = PodVolume()
  private var log = PodLog()
  /// The node that this process has registered, while the volume is not yet formatted for it.
  private var registered: Member?

  init(pod: Pod) {
    self.pod = pod
    api = KubernetesAPI(pod: pod)
  }

  mutating func run() throws(CommandError) {
    try volume.deleteScaledAwayNode()
    let node = if let existing = try existingNode() { existing } else { try waitForNewNode() }
    let (files, secret) = (PodFiles(pod: pod, node: node), try PodSecret())
    _ = try files.writeCredentials(from: secret)
    try files.writeConfiguration(secret.directory.file, data: volume.dataPath)
    try files.writeAdminDirectory(secret.directory.file)
    files.clearJoined()
  }

  // MARK: A volume with a node

  /// Returns the volume's node, or nil if there is none that can run.
  private mutating func existingNode() throws(CommandError) -> PodNode? {
    guard var node = try volume.node() else { return nil }
    let secret = try PodSecret()
    guard node.cluster == secret.directory.file.id else {
      throw .usage(
        "the volume belongs to cluster \(node.cluster), but the Secret to cluster \(secret.directory.file.id)",
        next: "Restore the original Secret, or delete the PersistentVolumeClaim if its data is not needed.")
    }
    guard node.peers[node.name] == pod.address else {
      throw .usage(
        "the volume belongs to the pod at \(node.peers[node.name] ?? "another address"), not \(pod.address)",
        next: "A volume cannot move to another pod name or namespace.")
    }
    let snapshot = try? ClusterSnapshot.find(
      at: node.peers.values.filter { $0 != pod.address }.sorted(), secret: secret)
    guard snapshot?.isRemoved(node.id) != true, FileSystem.exists(volume.dataPath) else {
      let kept = try volume.setAside(node)
      log.info(.volume, "\(node.name) was removed or has lost its data; its files were moved to \(kept)")
      return nil
    }
    if let snapshot {
      node.peers = snapshot.peers(of: node.id, at: pod.address)
      // The previous peers are good enough for starting on a full volume.
      try? volume.update(node)
    }
    log.info(.volume, "the volume holds \(node.name)")
    return node
  }

  // MARK: An empty volume

  private mutating func waitForNewNode() throws(CommandError) -> PodNode {
    let claim = try volume.claim()
    while true {
      do throws(CommandError) {
        if let node = try makeNode(claim: claim, PodSecret()) { return node }
      } catch { log.warning(.volume, error) }
      sleep(1)
    }
  }

  /// Takes one step towards formatting the volume. Returns the node once it is formatted.
  private mutating func makeNode(claim: Incarnation, _ secret: PodSecret) throws(CommandError) -> PodNode? {
    let state = try api.state()
    let ordinals = 0..<max(try api.desiredReplicas(), Pod.initialVoterCount)
    let others = ordinals.filter { $0 != pod.ordinal }.map { pod.address(of: $0) }
    let decision = BootstrapClaims(entries: state.data ?? [:]).decide(ordinal: pod.ordinal, incarnation: claim)
    switch decision {
    case .format(let voters): return try formatInitialVoter(claim, among: voters, secret)
    case .join: return try join(at: others, secret)
    // No node starts before the claims are complete, so a running node shows that they were deleted.
    case _ where others.contains(where: { secret.isResponding($0) }):
      return try join(at: others, secret)
    case .claim:
      let entry = [BootstrapClaims.key(of: pod.ordinal): claim.digits]
      try api.updateState(entry, ifVersion: state.metadata.resourceVersion)
    case .wait(let missing):
      let names = missing.map { "\(pod.statefulSet)-\($0)" }.joined(separator: " and ")
      log.info(.volume, "waiting for \(names): a new cluster needs three pods with empty volumes")
    }
    return nil
  }

  private mutating func formatInitialVoter(
    _ claim: Incarnation, among voters: [Member], _ secret: PodSecret
  ) throws(CommandError) -> PodNode {
    var node = PodNode(
      cluster: secret.directory.file.id, number: Pod.initialVoter(at: pod.ordinal).rawValue, peers: [:])
    for ordinal in 0..<Pod.initialVoterCount {
      node.peers[Pod.initialVoter(at: ordinal).description] = pod.address(of: ordinal)
    }
    try volume.format(node, claim, of: secret.directory.file, initialVoters: Configuration(voters: voters))
    log.info(.volume, "formatted the volume as \(node.name), an initial voter of a new cluster")
    return node
  }

  /// Registers a new node and formats the volume for it. A crash in between leaves an unused name in the node
  /// directory, which the agents remove. If formatting fails, the next attempt uses the same node.
  private mutating func join(at addresses: [String], _ secret: PodSecret) throws(CommandError) -> PodNode {
    let snapshot: ClusterSnapshot
    do throws(CommandError) { snapshot = try ClusterSnapshot.find(at: addresses, secret: secret) } catch {
      throw .failed(
        "the volume is empty, so this pod waits to join the cluster, but \(error.message)", next: error.next)
    }
    let member = try register(in: snapshot)
    let (id, incarnation) = (member.node, member.incarnation)
    let node = PodNode(
      cluster: secret.directory.file.id, number: id.rawValue, peers: snapshot.peers(of: id, at: pod.address))
    try volume.format(node, incarnation, of: secret.directory.file, initialVoters: .unknown)
    log.info(.volume, "formatted the volume as \(node.name), which will join the cluster")
    return node
  }

  private mutating func register(in snapshot: ClusterSnapshot) throws(CommandError) -> Member {
    if let registered, snapshot.view.node(registered.node.description) != nil { return registered }
    let member = Member(node: pod.nextNode(after: snapshot.usedNames), incarnation: DataFormat.freshIncarnation())
    try snapshot.members.record(member.node.description, at: NodeAddress(pod.address), member.incarnation)
    registered = member
    return member
  }
}
