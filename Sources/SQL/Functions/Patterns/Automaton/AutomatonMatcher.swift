import FSSQLTypes

/// A regular expression that behaves as PostgreSQL's (Docs/Decisions/0380).
///
///     pattern ─► PatternLexer ─► PatternParser ─► PatternTree ─► NFA ─► LazyDFA    finds the match
///                                                      └─► CapturePlan ─► CaptureSearch    divides it
///
/// Without back references, deciding whether a text matches takes one pass over it, and one more for each lookaround. Finding the
/// match adds a backward pass over the match. With back references, the automata only find candidates, and the time has no bound.
final class AutomatonMatcher: RegularExpression {
  private let root: PatternTree.NodeID
  private let groupCount: Int
  private let plan: CapturePlan
  private let automata: Automata
  /// Set if case is ignored.
  private let lowercase: CharacterRules.CaseMapping?
  private let memory: MemoryReservation
  private let traits: CapturePlan.Traits

  /// Throws 2201B for an invalid pattern, 22023 for an unknown flag, 53200, 54001, and the session's interruption.
  init(_ pattern: [UInt8], flags: String, _ letters: Letters, _ context: any FunctionContext) throws {
    let rules = CharacterRules.of(letters)
    let options = try PatternOptions(flags: flags)
    let decoding = try MemoryReservation(context.memory, bytes: 16 * pattern.count)
    defer { decoding.releaseAll() }
    memory = MemoryReservation(context.memory)
    var parser = PatternParser(try PatternLexer(pattern, options, rules, context), memory)
    root = try parser.parse()
    groupCount = parser.lexer.groupCount
    lowercase = parser.lexer.options.ignoresCase ? rules.lowercase : nil
    var tree = parser.tree
    plan = try CapturePlan(root, &tree, memory, context)
    traits = plan[plan.root].traits
    let alphabet = try Alphabet(tree, rules, context)
    try memory.add(alphabet.byteCount)
    automata = Automata(tree, root: root, alphabet, context.memory)
  }

  var byteCount: Int { memory.bytes + automata.byteCount }

  func isFound(in text: [UInt8], _ context: any FunctionContext) throws -> Bool {
    try text.withUnsafeBufferPointer { text in
      let subject = try automata.subject(text, context)
      guard !traits.hasBackReferences else { return try searchCandidates(in: subject, from: 0) != nil }
      return try automata.dfa(root, .unanchored).firstEnd(subject, from: 0, to: text.count) != nil
    }
  }

  func matches(in text: [UInt8], from first: Int, countMax: Int, withGroups: Bool, _ context: any FunctionContext)
    throws -> [PatternMatch]
  {
    try text.withUnsafeBufferPointer { buffer in
      let subject = try automata.subject(buffer, context)
      return try PatternMatch.collect(in: text, from: first, countMax: countMax, context) { start in
        guard !traits.hasBackReferences else { return try searchCandidates(in: subject, from: start) }
        guard let range = try leftmostRange(in: subject, from: start) else { return nil }
        guard withGroups, groupCount > 0 else { return PatternMatch(range: range, groups: []) }
        guard let match = try divide(range, of: subject) else {
          throw SQLError(.internalError, "the match of a regular expression cannot be divided")
        }
        return match
      }
    }
  }

  /// Returns the preferred range among those that the automaton accepts and that start first.
  private func leftmostRange(in subject: Subject, from first: Int) throws -> Range<Int>? {
    let forward = try automata.dfa(root, .leftmost(traits.preference ?? .longest))
    guard let end = try forward.lastEnd(subject, from: first, to: subject.text.count),
      let start = try automata.dfa(root, isReversed: true).lastEnd(subject, from: end, to: first)
    else { return nil }
    return start..<end
  }

  /// Returns nil if back references do not match.
  private func divide(_ range: Range<Int>, of subject: Subject) throws -> PatternMatch? {
    var search = CaptureSearch(
      plan: plan, automata: automata, subject: subject, lowercase: lowercase,
      captures: Array(repeating: nil, count: groupCount))
    return try search.divide(range, among: plan.root) ? PatternMatch(range: range, groups: search.captures) : nil
  }

  /// Returns the first match of a pattern with back references.
  ///
  /// As in PostgreSQL, each round tries the starts up to the earliest end of a candidate, and no later round begins at the end
  /// of the text. So an empty match there can be missed.
  private func searchCandidates(in subject: Subject, from first: Int) throws -> PatternMatch? {
    let text = subject.text
    var start = first
    repeat {
      guard let close = try automata.dfa(root, .unanchored).firstEnd(subject, from: start, to: text.count),
        let leftmost = try leftmostRange(in: subject, from: start)
      else { return nil }
      start = leftmost.lowerBound
      while start <= close {
        if let match = try match(startingAt: start, in: subject) { return match }
        start = start < text.count ? text.character(at: start).end : start + 1
      }
    } while start < text.count
    return nil
  }

  private func match(startingAt start: Int, in subject: Subject) throws -> PatternMatch? {
    let dfa = try automata.dfa(root)
    try subject.context.checkInterruptOccasionally()
    guard let last = try dfa.lastEnd(subject, from: start, to: subject.text.count) else { return nil }
    let ends = try dfa.allEnds(subject, from: start, to: last)
    let candidates =
      traits.preference == .shortest
      ? stride(from: start, through: last, by: 1) : stride(from: last, through: start, by: -1)
    for end in candidates where ends.contains(end) {
      if let match = try divide(start..<end, of: subject) { return match }
    }
    return nil
  }
}
