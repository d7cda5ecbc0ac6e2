import FSAPI
import FSPrimitives
import FSTables

/// Keeps the data directory's versions in step with the cluster, and stops the node if its binary is too old.
///
/// Invariant: a node that knows of a final version above its binary's range has failed.
final class VersionGuard {
  private let lane: Lane
  private let staleDisks: StaleDiskGuard
  private let client: ShardClient

  /// A copy of the directory's value, which every turn compares with the catalog's.
  private(set) var finalized: ClusterVersion
  private var isRecording = false

  private static let recordTime = Nanoseconds.seconds(5)
  private static let retryPause = Nanoseconds.milliseconds(100)

  init(lane: Lane, staleDisks: StaleDiskGuard, client: ShardClient) {
    (self.lane, self.staleDisks, self.client) = (lane, staleDisks, client)
    finalized = staleDisks.state.memory.versions.finalized
  }

  private var supported: VersionRange { lane.settings.supportedVersions }

  var claim: VersionClaim { VersionClaim(supported: supported, finalized: max(finalized, lane.catalog.clusterVersion)) }

  /// Throws if the binary cannot run the cluster that startup has found.
  func checkAtStartup() throws(OpenError) {
    let version = claim.finalized
    if version > supported.newest { throw .binaryTooOld(required: version, isFinalized: true, supported: supported) }
    if version < supported.oldest, knowsVersion { throw .binaryTooNew(found: version, supported: supported) }
  }

  /// False if the version may only be missing, because a joining node or an added lane has yet to learn it. Lane 0 starts first, and
  /// decides for the others. A node learns the version from a peer's hello, and so before it records that peer or becomes a voter.
  private var knowsVersion: Bool {
    let configuration = lane.system.raft.configuration
    guard lane.settings.me.node.isHost, configuration.isKnown else { return false }
    return configuration.isVoter(lane.settings.me) || staleDisks.state.memory.generation > 0
  }

  /// Starts to make the promise durable if the binary supports the version, and returns this node's report.
  func report(promising version: ClusterVersion) -> VersionReport {
    if supported.contains(version) { staleDisks.updateVersions { $0.promise(version) } }
    return VersionReport(
      incarnation: lane.settings.me.incarnation, supported: supported,
      promised: staleDisks.state.durableVersions.promised,
      release: lane.settings.version)
  }

  /// Records that the cluster has been finalized at `version`.
  func noteFinalized(_ version: ClusterVersion) {
    guard version > finalized else { return }
    finalized = version
    staleDisks.updateVersions { $0.noteFinalized(version) }
    guard version > supported.newest else { return lane.effects.notices.append(.clusterVersionRaised(version)) }
    lane.fail("\(OpenError.binaryTooOld(required: version, isFinalized: true, supported: supported))")
  }

  /// Called at the end of each turn in which `finalized` differs from the catalog's version.
  func reconcile() {
    let system = lane.system
    guard finalized > lane.catalog.clusterVersion else { return noteFinalized(lane.catalog.clusterVersion) }
    // A leader that has applied its whole log lacks the version only in a new cluster, or after a quorum recovery.
    guard system.isLeader, system.appliedTerm == system.raft.term, !isRecording else { return }
    isRecording = true
    client.call(.upgradeCommand(.record(finalized)), until: lane.now + Self.recordTime) { [self] _ in
      lane.tasks.at(lane.now + Self.retryPause) { self.isRecording = false }
    }
  }
}
