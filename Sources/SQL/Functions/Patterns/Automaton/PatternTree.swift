import FSSQLTypes

/// The syntax tree of a regular expression. Its nodes are in an array, so that freeing a deep tree needs no recursion.
struct PatternTree {
  typealias NodeID = Int

  enum Preference { case longest, shortest }

  struct Quantifier: Equatable {
    var least: Int
    /// Nil if there is no limit.
    var most: Int?
    /// Nil if the quantifier leaves the preference to its operand.
    var preference: Preference?

    static let once = Quantifier(least: 1, most: 1)
  }

  /// A condition on the two characters around a position.
  enum Assertion { case textStart, textEnd, lineStart, lineEnd, wordStart, wordEnd, wordBoundary, noWordBoundary }

  struct Lookaround {
    let body: NodeID
    let isAhead: Bool
    let isNegated: Bool
  }

  enum Node {
    /// One character of `sets[position]`.
    case set(position: Int)
    case assertion(Assertion)
    case lookaround(position: Int)
    case sequence(ArraySlice<NodeID>)
    case alternation([NodeID])
    /// The number is nil if the group does not capture.
    case group(number: Int?, NodeID)
    case repetition(NodeID, Quantifier)
    /// `body` is that of the group.
    case backReference(group: Int, body: NodeID)
  }

  private var nodes: [Node] = []
  /// For each node: an upper bound on the instructions of its NFA.
  private var sizes: [Int] = []
  /// The distinct sets.
  private(set) var sets: [CodePointSet] = []
  /// Never iterated.
  private var setPositions: [CodePointSet: Int] = [:]
  private(set) var lookarounds: [Lookaround] = []
  /// The distinct assertions.
  private(set) var assertions: [Assertion] = []
  private(set) var byteCount = 0

  /// The most instructions that one NFA may have.
  private static let sizeMax = 1 << 21

  var count: Int { nodes.count }

  subscript(id: NodeID) -> Node { nodes[id] }

  /// Returns an upper bound on the instructions of a node's NFA.
  func size(of id: NodeID) -> Int { sizes[id] }

  /// Throws 2201B if the node's NFA would be too large.
  mutating func add(_ node: Node) throws -> NodeID {
    let size =
      switch node {
      case .set, .assertion, .lookaround: 1
      case .sequence(let items): items.reduce(1) { $0 + sizes[$1] }
      case .alternation(let branches): branches.reduce(0) { $0 + sizes[$1] + 1 }
      case .group(_, let body), .backReference(_, let body): sizes[body]
      case .repetition(let body, let count): 1 + (count.most ?? max(count.least, 1)) * (sizes[body] + 1)
      }
    guard size <= Self.sizeMax else { throw SQLError.invalidPattern("regular expression is too complex") }
    if case .assertion(let assertion) = node, !assertions.contains(assertion) { assertions.append(assertion) }
    nodes.append(node)
    sizes.append(size)
    // An array can have twice the capacity that it needs.
    byteCount += 2 * (MemoryLayout<Node>.stride + 2 * MemoryLayout<Int>.stride)
    return nodes.count - 1
  }

  mutating func add(_ set: CodePointSet) throws -> NodeID {
    if let position = setPositions[set] { return try add(.set(position: position)) }
    setPositions[set] = sets.count
    sets.append(set)
    byteCount += 96 + set.boundaries.count * MemoryLayout<UInt32>.stride
    return try add(.set(position: sets.count - 1))
  }

  mutating func add(_ lookaround: Lookaround) throws -> NodeID {
    lookarounds.append(lookaround)
    return try add(.lookaround(position: lookarounds.count - 1))
  }
}
