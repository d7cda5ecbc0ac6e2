import FSSQLTypes

/// Says how a match is divided among the parts of its pattern, which determines the captures.
///
/// The rules are those of PostgreSQL's manual, section 9.7.3.5. Each part prefers a long or a short match, and an earlier part takes
/// priority over a later one. Adjacent items that have the same preference and no captures form one part.
struct CapturePlan {
  typealias PartID = Int
  typealias NodeID = PatternTree.NodeID

  struct Traits {
    /// Nil if the part has no choice of its own. It then behaves like `longest`.
    var preference: PatternTree.Preference?
    /// Whether both preferences occur within the part.
    var isMixed = false
    var hasCaptures = false
    var hasBackReferences = false

    /// Whether the division of a match within the part matters.
    var isDivided: Bool { hasCaptures || hasBackReferences }

    /// Returns the traits of this part together with a later one.
    func followed(by later: Traits) -> Traits {
      let conflicts = preference != nil && later.preference != nil && preference != later.preference
      return Traits(
        preference: preference ?? later.preference, isMixed: isMixed || later.isMixed || conflicts,
        hasCaptures: hasCaptures || later.hasCaptures, hasBackReferences: hasBackReferences || later.hasBackReferences)
    }
  }

  struct Part {
    enum Kind {
      case undivided
      case capture(group: Int, PartID)
      case concatenation(PartID, PartID)
      case alternation([PartID])
      /// `anyCount` matches any number of iterations.
      case iteration(PartID, PatternTree.Quantifier, anyCount: NodeID)
      case backReference(group: Int, PatternTree.Quantifier)
    }

    let kind: Kind
    /// What the part matches.
    let node: NodeID
    let traits: Traits
    /// The numbers of the capturing groups in it.
    var groups = 0..<0
  }

  private let parts: [Part]
  let root: PartID

  subscript(id: PartID) -> Part { parts[id] }

  /// Adds the nodes of the parts to the tree. `memory` then pays for both. Throws 53200, 54001, and the session's interruption.
  init(_ node: NodeID, _ tree: inout PatternTree, _ memory: MemoryReservation, _ context: any FunctionContext) throws {
    var builder = Builder(memory: memory, context: context)
    root = try builder.plan(node, &tree)
    parts = builder.parts
  }
}

private struct Builder {
  typealias PartID = CapturePlan.PartID
  typealias NodeID = PatternTree.NodeID
  typealias Part = CapturePlan.Part
  typealias Traits = CapturePlan.Traits

  var parts: [Part] = []
  let memory: MemoryReservation
  let context: any FunctionContext

  private func charge(_ tree: PatternTree) throws {
    try context.checkInterruptOccasionally()
    try memory.resize(to: tree.byteCount + parts.capacity * MemoryLayout<Part>.stride)
  }

  private mutating func add(_ kind: Part.Kind, _ node: NodeID, _ traits: Traits) -> PartID {
    let groups: [Range<Int>] =
      switch kind {
      case .undivided, .backReference: []
      case .capture(let group, let body): [group..<group + 1, parts[body].groups]
      case .concatenation(let first, let second): [parts[first].groups, parts[second].groups]
      case .alternation(let branches): branches.map { parts[$0].groups }
      case .iteration(let body, _, _): [parts[body].groups]
      }
    var part = Part(kind: traits.isDivided ? kind : .undivided, node: node, traits: traits)
    for range in groups where !range.isEmpty {
      part.groups = (part.groups.isEmpty ? range : part.groups).lowerBound..<range.upperBound
    }
    parts.append(part)
    return parts.count - 1
  }

  /// Plans an alternation, a branch or an atom.
  mutating func plan(_ node: NodeID, _ tree: inout PatternTree) throws -> PartID {
    try StackGuard.check()
    try charge(tree)
    switch tree[node] {
    case .sequence(let items): return try plan(branch: items, &tree)
    case .alternation(let nodes):
      let branches = try nodes.map { try plan($0, &tree) }
      let traits = branches.reduce(Traits(preference: .longest)) { $0.followed(by: parts[$1].traits) }
      return add(.alternation(branches), node, traits)
    case .group(let number, let node):
      let body = try plan(node, &tree)
      guard let number else { return body }
      return add(.capture(group: number, body), node, parts[body].traits.followed(by: Traits(hasCaptures: true)))
    case .backReference(let group, _):
      return add(.backReference(group: group, .once), node, Traits(hasBackReferences: true))
    case .set, .assertion, .lookaround, .repetition: return add(.undivided, node, Traits())
    }
  }

  /// A branch is divided around each item that has a capture, a back reference, or a preference that conflicts with earlier ones.
  private mutating func plan(branch items: ArraySlice<NodeID>, _ tree: inout PatternTree) throws -> PartID {
    /// A part, and the traits that it passes to the branch if other items follow it.
    var pieces: [(part: PartID, traits: Traits)] = []
    var run = (start: items.startIndex, traits: Traits())
    func endRun(at end: Int, _ tree: inout PatternTree) throws {
      let node = try tree.add(.sequence(items[run.start..<end]))
      pieces.append((add(.undivided, node, run.traits), run.traits))
    }
    for position in items.indices {
      var atomNode = items[position]
      var count = PatternTree.Quantifier.once
      if case .repetition(let body, let quantifier) = tree[atomNode] { (atomNode, count) = (body, quantifier) }
      guard count.most != 0 else { continue }
      let firstNewPart = parts.count
      let atom = try plan(atomNode, &tree)
      let traits = Traits(preference: count.preference).followed(by: parts[atom].traits)
      let extended = run.traits.followed(by: traits)
      guard extended.isMixed || extended.isDivided else {
        run.traits = extended
        parts.removeSubrange(firstNewPart...)
        continue
      }
      if run.start < position { try endRun(at: position, &tree) }
      pieces.append((try plan(atom, atomNode, repeated: count, as: items[position], traits, &tree), traits))
      run = (position + 1, Traits())
    }
    if run.start < items.endIndex || pieces.isEmpty { try endRun(at: items.endIndex, &tree) }
    var rest = pieces.removeLast().part
    for piece in pieces.reversed() {
      try charge(tree)
      let node = try tree.add(.sequence([parts[piece.part].node, parts[rest].node]))
      rest = add(.concatenation(piece.part, rest), node, piece.traits.followed(by: parts[rest].traits))
    }
    return rest
  }

  /// Plans an atom with its quantifier. `node` and `traits` are those of both together.
  private mutating func plan(
    _ atom: PartID, _ atomNode: NodeID, repeated count: PatternTree.Quantifier, as node: NodeID, _ traits: Traits,
    _ tree: inout PatternTree
  ) throws -> PartID {
    if case .backReference(let group, _) = tree[atomNode] {
      return add(.backReference(group: group, count), node, traits)
    }
    let own = parts[atom].traits
    if count.least == 1, count.most == 1, count.preference == nil || !traits.isMixed { return atom }
    guard own.isDivided else { return add(.undivided, node, traits) }
    guard count.least > 0, !own.hasBackReferences else {
      let anyCount = try tree.add(.repetition(atomNode, PatternTree.Quantifier(least: 0)))
      return add(.iteration(atom, count, anyCount: anyCount), node, traits)
    }
    // Only the last iteration captures. The earlier ones form a part that has the quantifier's preference.
    let fewer = PatternTree.Quantifier(least: count.least - 1, most: count.most.map { $0 - 1 })
    let earlier = add(.undivided, try tree.add(.repetition(atomNode, fewer)), Traits(preference: traits.preference))
    return add(.concatenation(earlier, atom), node, traits)
  }
}
