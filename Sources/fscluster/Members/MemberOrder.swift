/// A change of the nodes that have replicas and vote, as a command wants it: one that comes, one that goes, or both at once.
struct MemberOrder: Encodable, Equatable {
  var add: String?
  var remove: String?

  /// The change under way leads to it, whoever asked for that. A node that lost its data stands among the voters by what it was, so it
  /// must have heard of the change.
  func isUnderWay(_ sight: MemberSight) -> Bool {
    guard mayBeUnderWay(sight) else { return false }
    return add.map { sight.node($0)?.member == "joining" || sight.node($0)?.isTakenIn == true } ?? true
  }

  /// A node that was just started hears of its change a moment later.
  func mayBeUnderWay(_ sight: MemberSight) -> Bool {
    guard let voters = sight.change?.voters else { return false }
    return (add.map(voters.contains) ?? true) && !(remove.map(voters.contains) ?? false)
  }

  /// The members are as they are to be, and nothing is under way.
  func isReached(_ sight: MemberSight) -> Bool {
    guard sight.change == nil else { return false }
    return (add.map { sight.node($0)?.member == "voter" } ?? true)
      && (remove.map { sight.node($0)?.member == nil } ?? true)
  }

  /// The same when nobody has seen the change.
  func wasReached(_ sight: MemberSight) -> Bool {
    isReached(sight) && (add.map { sight.node($0)?.isTakenIn == true } ?? true)
  }
}

/// What one node knew of the members.
struct MemberSight {
  var nodes: [NodeList.Node]
  var change: NodeList.Change?
  /// How far the node that answered was; nil when it is not told by its address.
  var index: UInt64?

  func node(_ name: String) -> NodeList.Node? { nodes.first { $0.id == name } }

  var voters: [NodeList.Node] { nodes.filter { $0.member == "voter" } }

  /// The highest that any node says is committed in the system's shard.
  var commitIndex: UInt64 { nodes.compactMap(\.replicas.first?.commitIndex).max() ?? 0 }

  /// Whether it tells of what stands at this index of the log.
  func isAsNew(as index: UInt64) -> Bool { self.index.map { $0 >= index } ?? true }

  /// Entries that a node has yet to apply; nil when it does not answer.
  func entriesBehind(_ name: String) -> UInt64? {
    node(name)?.appliedIndex.map { commitIndex - min($0, commitIndex) }
  }
}

extension NodeList.Node {
  /// Its address without the scheme.
  var hostAndPort: String { String(address.drop { $0 != "/" }.drop { $0 == "/" }) }

  /// Nil when it does not answer.
  var appliedIndex: UInt64? { replicas.first?.appliedIndex }

  /// Nobody tells a node anything before it is a member as what it is now, with the data that it has.
  var isTakenIn: Bool { replicas.first.map { $0.appliedIndex > 0 || $0.leader != nil } ?? false }
}
