import FSAdmin
import FSPrimitives
import FSRaft
import FSRing
import FoundationEssentials

/// The node that a pod's volume holds.
struct PodNode: Codable, Equatable {
  /// The cluster's ID.
  var cluster: String
  var number: UInt32
  /// The addresses of the nodes that were known when the pod last started, by name. Includes this node.
  var peers: [String: String]

  var id: NodeID { NodeID(number) }
  var name: String { id.description }
}

/// A pod's persistent volume.
///
///     pending/claim     the incarnation with which the empty volume may become an initial voter
///     node/node.json    the `PodNode`
///     node/data/        its data directory
///     node/scaled-away  marks a node that was removed by scaling down, so that its data is obsolete
///     removed-n2/       a former `node/` that may still be of value
///
/// `pending` becomes `node` in one rename, so a claim cannot be used again after its node has run.
struct PodVolume {
  var path = Pod.volumePath

  var dataPath: String { nodePath + "/data" }
  private var nodePath: String { path + "/node" }
  private var pendingPath: String { path + "/pending" }
  private var scaledAwayPath: String { nodePath + "/scaled-away" }

  /// Returns the volume's node, or nil if the volume is empty.
  func node() throws(CommandError) -> PodNode? {
    guard FileSystem.exists(nodePath) else { return nil }
    let file = nodePath + "/node.json"
    guard let bytes = try? FileSystem.read(file), let node = try? JSONDecoder().decode(PodNode.self, from: Data(bytes))
    else {
      throw .failed("cannot read \(file)", next: "To rebuild the node, delete the pod and its PersistentVolumeClaim.")
    }
    return node
  }

  /// Returns the empty volume's incarnation for `BootstrapClaims`. It is durable, and the same on every call.
  func claim() throws(CommandError) -> Incarnation {
    let file = pendingPath + "/claim"
    if let text = try? String(contentsOfFile: file, encoding: .utf8), let known = Incarnation(digits: text) {
      return known
    }
    let incarnation = DataFormat.freshIncarnation()
    try makePodDirectory(pendingPath)
    try writePodFile(file, Array(incarnation.digits.utf8))
    try synchronize()
    return incarnation
  }

  /// Formats the empty volume for `node`. `initialVoters` is `.unknown` for a node that joins.
  func format(
    _ node: PodNode, _ incarnation: Incarnation, of cluster: ClusterFile, initialVoters: Configuration
  ) throws(CommandError) {
    try makePodDirectory(pendingPath)
    try? FileManager.default.removeItem(atPath: pendingPath + "/data")
    try DataFormat.write(
      Member(node: node.id, incarnation: incarnation), of: cluster, initialVoters: initialVoters,
      to: pendingPath + "/data")
    try writePodFile(pendingPath + "/node.json", Array(Console.json(node).utf8))
    try move(pendingPath, to: nodePath)
  }

  func update(_ node: PodNode) throws(CommandError) {
    try writePodFile(nodePath + "/node.json", Array(Console.json(node).utf8))
  }

  // MARK: Removed nodes

  var isScaledAway: Bool { FileSystem.exists(scaledAwayPath) }

  func markScaledAway() throws(CommandError) { try writePodFile(scaledAwayPath, []) }

  /// Deletes the node if it was scaled away, and finishes an interrupted deletion.
  func deleteScaledAwayNode() throws(CommandError) {
    let obsolete = path + "/obsolete"
    try? FileManager.default.removeItem(atPath: obsolete)
    guard isScaledAway else { return }
    try move(nodePath, to: obsolete)
    try? FileManager.default.removeItem(atPath: obsolete)
  }

  /// Moves the node's files aside and returns their new path. After `fscluster recover`, they may hold the only copy of
  /// some rows.
  func setAside(_ node: PodNode) throws(CommandError) -> String {
    let kept = path + "/removed-\(node.name)"
    try move(nodePath, to: kept)
    return kept
  }

  private func move(_ old: String, to new: String) throws(CommandError) {
    do throws(SystemError) { try FileSystem.rename(old, to: new) } catch { throw .failed("\(error)") }
    try synchronize()
  }

  private func synchronize() throws(CommandError) {
    do throws(SystemError) { try FileSystem.synchronizeDirectory(path) } catch { throw .failed("\(error)") }
  }
}

/// Replaces a file atomically and durably. Only the pod's user can read it.
func writePodFile(_ path: String, _ bytes: [UInt8]) throws(CommandError) {
  do throws(SystemError) { try FileSystem.replace(path, with: bytes) } catch { throw .failed("\(error)") }
}

/// Creates a directory unless it exists.
func makePodDirectory(_ path: String) throws(CommandError) {
  guard !FileSystem.exists(path) else { return }
  do throws(SystemError) { try FileSystem.makeDirectory(path) } catch {
    throw .failed("\(error)", next: "The pod's volumes must be writable for its fsGroup.")
  }
}
