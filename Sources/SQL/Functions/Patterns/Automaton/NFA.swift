import FSSQLTypes

/// The nondeterministic automaton of a node of a pattern, by Thompson's construction.
///
/// A back reference becomes a copy of its group without the constraints. The automaton then accepts too much, and
/// `CaptureSearch` decides.
struct NFA {
  /// A position in `instructions`.
  typealias Address = Int32

  enum Instruction {
    /// Consumes a character of `PatternTree.sets[set]`.
    case consume(set: Int32, next: Address)
    case fork(Address, Address)
    case assert(PatternTree.Assertion, next: Address)
    /// Continues if `lookarounds[position]` holds.
    case look(position: Int32, next: Address)
    case accept
  }

  private(set) var instructions: [Instruction] = [.accept]
  private(set) var start: Address = 0
  /// The positions in `PatternTree.lookarounds` of those that the instructions test.
  private(set) var lookarounds: [Int] = []
  /// The inverse of `lookarounds`. Never iterated.
  private var lookaroundNumbers: [Int: Int32] = [:]
  /// Whether it reads the text from right to left.
  let isReversed: Bool

  /// Throws 54001.
  init(_ node: PatternTree.NodeID, in tree: PatternTree, isReversed: Bool) throws {
    self.isReversed = isReversed
    instructions.reserveCapacity(tree.size(of: node) + 1)
    start = try compile(node, before: 0, keepsConstraints: true, tree)
  }

  private mutating func add(_ instruction: Instruction) -> Address {
    instructions.append(instruction)
    return Address(instructions.count - 1)
  }

  /// Adds the instructions of a node, which continue at `next`, and returns the first one.
  private mutating func compile(
    _ node: PatternTree.NodeID, before next: Address, keepsConstraints: Bool, _ tree: PatternTree
  ) throws -> Address {
    try StackGuard.check()
    switch tree[node] {
    case .set(let position): return add(.consume(set: Int32(position), next: next))
    case .assertion(let assertion): return keepsConstraints ? add(.assert(assertion, next: next)) : next
    case .lookaround(let position):
      guard keepsConstraints else { return next }
      let number = lookaroundNumbers[position] ?? Int32(lookarounds.count)
      if lookaroundNumbers.updateValue(number, forKey: position) == nil { lookarounds.append(position) }
      return add(.look(position: number, next: next))
    case .group(_, let body): return try compile(body, before: next, keepsConstraints: keepsConstraints, tree)
    case .backReference(_, let body): return try compile(body, before: next, keepsConstraints: false, tree)
    case .sequence(let items):
      var first = next
      for item in isReversed ? Array(items) : items.reversed() {
        first = try compile(item, before: first, keepsConstraints: keepsConstraints, tree)
      }
      return first
    case .alternation(let branches):
      var first = try compile(branches[0], before: next, keepsConstraints: keepsConstraints, tree)
      for branch in branches.dropFirst() {
        first = add(.fork(first, try compile(branch, before: next, keepsConstraints: keepsConstraints, tree)))
      }
      return first
    case .repetition(let body, let count):
      var first = next
      var required = count.least
      if let most = count.most {
        for _ in required..<most {
          first = add(.fork(try compile(body, before: first, keepsConstraints: keepsConstraints, tree), next))
        }
      } else {
        let loop = add(.accept)
        let entry = try compile(body, before: loop, keepsConstraints: keepsConstraints, tree)
        instructions[Int(loop)] = .fork(entry, next)
        first = required == 0 ? loop : entry
        required = max(required - 1, 0)
      }
      for _ in 0..<required { first = try compile(body, before: first, keepsConstraints: keepsConstraints, tree) }
      return first
    }
  }
}

extension PatternTree.Assertion {
  func holds(between left: Alphabet.Side, and right: Alphabet.Side) -> Bool {
    switch self {
    case .textStart: left == .edge
    case .textEnd: right == .edge
    case .lineStart: left == .edge || left == .newline
    case .lineEnd: right == .edge || right == .newline
    case .wordStart: left != .word && right == .word
    case .wordEnd: left == .word && right != .word
    case .wordBoundary: (left == .word) != (right == .word)
    case .noWordBoundary: (left == .word) == (right == .word)
    }
  }
}
