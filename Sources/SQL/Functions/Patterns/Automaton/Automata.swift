import FSSQLTypes

/// The automata of one pattern. Each is created when a search first needs it.
///
/// The automata of a pattern with many groups would together grow with the square of its size, so all are discarded at a limit.
final class Automata {
  private let tree: PatternTree
  private let alphabet: Alphabet
  private let account: MemoryAccount
  /// For each node of the tree that has any.
  private var automata: [[(mode: LazyDFA.Mode, isReversed: Bool, dfa: LazyDFA)]]
  private var all: [LazyDFA] = []
  private let bytesMax: Int

  init(_ tree: PatternTree, root: PatternTree.NodeID, _ alphabet: Alphabet, _ account: MemoryAccount) {
    self.tree = tree
    self.alphabet = alphabet
    self.account = account
    automata = Array(repeating: [], count: tree.count)
    bytesMax = (8 << 20) + 512 * tree.size(of: root)
  }

  var byteCount: Int { all.reduce(0) { $0 + $1.byteCount } }

  /// Throws 53200 and 54001.
  func dfa(_ node: PatternTree.NodeID, _ mode: LazyDFA.Mode = .anchored, isReversed: Bool = false) throws -> LazyDFA {
    for known in automata[node] where known.mode == mode && known.isReversed == isReversed { return known.dfa }
    if all.count % 16 == 15, byteCount > bytesMax {
      all = []
      automata = Array(repeating: [], count: tree.count)
    }
    let dfa = try LazyDFA(node, in: tree, alphabet, mode, isReversed: isReversed, account)
    automata[node].append((mode, isReversed, dfa))
    all.append(dfa)
    return dfa
  }

  /// Prepares a search. One pass over the text for each lookaround finds all positions at which its body matches.
  func subject(_ text: Subject.Text, _ context: any FunctionContext) throws -> Subject {
    var subject = Subject(text: text, context: context)
    // A lookaround is listed after those in its body.
    for lookaround in tree.lookarounds {
      try context.checkInterruptOccasionally()
      let (start, limit) = lookaround.isAhead ? (text.count, 0) : (0, text.count)
      let scanner = try dfa(lookaround.body, .unanchored, isReversed: lookaround.isAhead)
      subject.lookarounds.append(try scanner.allEnds(subject, from: start, to: limit))
    }
    return subject
  }
}
