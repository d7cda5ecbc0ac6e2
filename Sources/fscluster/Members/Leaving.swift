import Foundation

/// What is left to do when a node has no replica any more: the others forget it, and on this machine its process ends. Its directory
/// stays.
struct Leaving {
  struct Left: Encodable, Equatable {
    var node: String
    /// That of the node, if it is in the directory of a cluster here.
    var directory: String?
    /// The process that was stopped.
    var stoppedPid: Int32?

    var lines: [String] {
      guard let directory else {
        return ["\(node) is no member any more; stop it where it runs (its configuration is of no use any more)"]
      }
      let ended = stoppedPid.map { "its process \($0) was stopped" } ?? "it was not started from here"
      return ["\(node) is no member any more; \(ended), \(directory) is left as it is"]
    }
  }

  let members: Members
  /// Nil: the cluster was found otherwise.
  let directory: ClusterDirectory?

  func finish(_ node: String) throws(CommandError) -> Left {
    try members.forget(node)
    guard let directory, directory.file.nodes[node] != nil else { return Left(node: node) }
    let stopped = try NodeStopper(directory: directory, force: false).stop([node])
    _ = try directory.describing(node, at: nil)
    directory.noteJoined(node)
    return Left(node: node, directory: directory.inside(node), stoppedPid: stopped.first?.pid)
  }
}
