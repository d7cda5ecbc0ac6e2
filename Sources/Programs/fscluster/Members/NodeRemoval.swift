import FSAdmin

/// Finishes the removal of a node that has no replicas left: removes it from the node directory, and stops its process
/// if it is local. Its files are not deleted.
struct NodeRemoval {
  struct Removed: Encodable, Equatable {
    var node: String
    /// The node's own directory, if it belongs to a local cluster directory.
    var directory: String?
    /// The process that was stopped.
    var stoppedPid: Int32?
    /// The systemd unit that still runs the node.
    var unit: String?

    var lines: [String] {
      guard let directory else {
        return ["\(node) was removed. Stop it on its host; its configuration is now obsolete."]
      }
      if let unit { return ["\(node) was removed. Stop it with `systemctl disable --now \(unit)`."] }
      let ended = stoppedPid.map { "its process \($0) was stopped" } ?? "it was not started from here"
      return ["\(node) was removed; \(ended), and \(directory) was not deleted."]
    }
  }

  let members: Members
  /// Nil if the cluster was not specified by a directory.
  let directory: ClusterDirectory?

  func finish(_ node: String) throws(CommandError) -> Removed {
    try members.deregister(node)
    guard let directory, directory.file.nodes[node] != nil else { return Removed(node: node) }
    let unit = directory.unit(of: node)
    let stopped = try NodeStopper(directory: directory, force: false).stop(unit == nil ? [node] : [])
    _ = try directory.settingNode(node, at: nil)
    directory.clearJoiningMarker(node)
    return Removed(node: node, directory: directory.inside(node), stoppedPid: stopped.first?.pid, unit: unit)
  }
}
