import FSAdmin

/// A requested membership change: add a node, remove a node, or both at once.
struct MembershipRequest: Encodable, Equatable {
  var add: String?
  var remove: String?

  /// Returns whether the change in progress fulfills this request, regardless of who started it. A node that lost its
  /// data is still listed as a voter under its old incarnation, so the node itself must have learned of the change.
  func isInProgress(_ view: MembershipView) -> Bool {
    guard mayBeInProgress(view) else { return false }
    return add.map { view.node($0)?.member == "joining" || view.node($0)?.isAdmitted == true } ?? true
  }

  /// Like `isInProgress`, but allows for a newly started node that has not learned of its change yet.
  func mayBeInProgress(_ view: MembershipView) -> Bool {
    guard let voters = view.change?.voters else { return false }
    return (add.map(voters.contains) ?? true) && !(remove.map(voters.contains) ?? false)
  }

  /// Returns whether the membership matches this request and no change is in progress.
  func isReached(_ view: MembershipView) -> Bool {
    guard view.change == nil else { return false }
    return (add.map { view.node($0)?.member == "voter" } ?? true)
      && (remove.map { view.node($0)?.member == nil } ?? true)
  }

  /// Like `isReached`, for a caller that did not observe the change: the added node must also have been admitted.
  func wasReached(_ view: MembershipView) -> Bool {
    isReached(view) && (add.map { view.node($0)?.isAdmitted == true } ?? true)
  }
}

/// One node's view of the membership.
struct MembershipView {
  var nodes: [NodeList.Node]
  var change: NodeList.Change?
  /// The applied index of the responding node; nil if its address does not identify it.
  var index: UInt64?

  func node(_ name: String) -> NodeList.Node? { nodes.first { $0.id == name } }

  var voters: [NodeList.Node] { nodes.filter { $0.member == "voter" } }

  /// The highest commit index that any node reports for the system shard.
  var commitIndex: UInt64 { nodes.compactMap { $0.replicas.first?.commitIndex }.max() ?? 0 }

  /// Returns whether this view reflects the log entry at `index`.
  func includesEntry(as index: UInt64) -> Bool { self.index.map { $0 >= index } ?? true }

  /// Returns how many entries a node has yet to apply, or nil if it did not respond.
  func entriesBehind(_ name: String) -> UInt64? {
    node(name)?.appliedIndex.map { commitIndex - min($0, commitIndex) }
  }
}

extension NodeList.Node {
  /// The address without the scheme.
  var hostAndPort: String { String(address.drop { $0 != "/" }.drop { $0 == "/" }) }

  /// The applied index of the system shard; nil if the node did not respond.
  var appliedIndex: UInt64? { replicas.first?.appliedIndex }

  /// Whether the node's current incarnation is a member. Until it is, the node receives no entries and knows no leader.
  var isAdmitted: Bool { replicas.first.map { $0.appliedIndex > 0 || $0.leader != nil } ?? false }
}
