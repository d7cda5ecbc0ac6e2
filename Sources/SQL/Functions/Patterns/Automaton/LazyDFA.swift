import FSSQLTypes

/// A deterministic automaton whose states are built from an NFA when a text first needs them, and are then cached.
///
/// A step through a cached transition is one lookup. Any other step visits each instruction at most once, so a scan takes time in
/// proportion to the text. The design follows Russ Cox, "Regular Expression Matching in the Wild" (2010).
///
/// An assertion depends on the next character, so a state holds its threads before they have passed any. For the same reason, it is
/// the transition *from* a position that says whether a match ends there.
///
/// Invariant: the states, the table and `cacheMemory` agree. All are discarded when the cache is full.
final class LazyDFA {
  enum Mode: Hashable {
    /// Reports the ends of the matches that start at the first position.
    case anchored
    /// Reports the ends of the matches that start anywhere.
    case unanchored
    /// The last position that is reported is the end of the preferred one among the matches that start first.
    case leftmost(PatternTree.Preference)
  }

  private struct State: Hashable {
    /// In the mode `leftmost`, `separator` divides them into groups by the position at which they started, earliest first.
    var threads: [NFA.Address]
    /// The character that was read last.
    var side: Alphabet.Side
    /// Whether a new thread starts at each position.
    var restarts: Bool
    /// Whether the NFA's lookarounds hold at the position. They are read like symbols, before the character.
    var lookarounds: [Bool] = []
  }

  /// An entry of the table: the offset of the next state's row, and two flags.
  private struct Transition {
    private let bits: Int32

    static var unknown: Transition { Transition(bits: -1) }

    private init(bits: Int32) { self.bits = bits }

    init(row: Int, accepts: Bool = false, isDead: Bool = false) {
      bits = Int32(row << 2) | (accepts ? 1 : 0) | (isDead ? 2 : 0)
    }

    var isKnown: Bool { bits >= 0 }
    var row: Int { Int(bits >> 2) }
    /// Whether a match ends before the character.
    var accepts: Bool { bits & 1 != 0 }
    /// Whether no match can end after the character.
    var isDead: Bool { bits & 2 != 0 }
    /// Whether it is known, and has neither flag.
    var isPlain: Bool { bits & 3 == 0 }
  }

  private let nfa: NFA
  private let mode: Mode
  private let alphabet: Alphabet
  private let sets: [CodePointSet]
  /// For each of the NFA's lookarounds.
  private let areNegated: [Bool]
  /// A row has a column for each symbol, and two for the outcomes of a lookaround.
  private let width: Int
  /// False if every match starts at an end of the text, so that later threads would be useless.
  private var restarts = false

  private var states: [State] = []
  /// Never iterated.
  private var rows: [State: Int] = [:]
  private var table: [Transition] = []
  /// By the side of the character that precedes the first position.
  private var entries = [Transition](repeating: .unknown, count: Alphabet.Side.allCases.count)
  /// Counts how often the cache has been discarded.
  private var generation = 0

  /// For each instruction: the last value of `visit` with which it was reached.
  private var visits: [UInt32]
  private var visit: UInt32 = 0
  /// The instructions that the present visit has reached.
  private var visitedCount = 0
  private let fixedMemory: MemoryReservation
  private let cacheMemory: MemoryReservation

  private static let separator: NFA.Address = -1
  /// The size of the cache, unless the NFA needs more.
  private static let cacheBytesMin = 256 << 10
  private static let bytesPerInstruction = MemoryLayout<NFA.Instruction>.stride + 12
  /// The bytes that are scanned between two checks for an interruption.
  private static let stretchBytes = 64

  /// Throws 53200 and 54001.
  init(
    _ node: PatternTree.NodeID, in tree: PatternTree, _ alphabet: Alphabet, _ mode: Mode, isReversed: Bool,
    _ account: MemoryAccount
  ) throws {
    fixedMemory = try MemoryReservation(account, bytes: 512 + tree.size(of: node) * Self.bytesPerInstruction)
    cacheMemory = MemoryReservation(account)
    nfa = try NFA(node, in: tree, isReversed: isReversed)
    self.mode = mode
    self.alphabet = alphabet
    sets = tree.sets
    areNegated = nfa.lookarounds.map { tree.lookarounds[$0].isNegated }
    width = alphabet.count + 2
    visits = Array(repeating: 0, count: nfa.instructions.count)
    guard mode != .anchored else { return }
    beginVisit()
    let edgeAssertion: PatternTree.Assertion = isReversed ? .textEnd : .textStart
    let accepts = follow([nfa.start], asserting: { $0 != edgeAssertion }, looking: { _ in true }) { _, _ in
      restarts = true
    }
    if accepts { restarts = true }
  }

  var byteCount: Int { fixedMemory.bytes + cacheMemory.bytes }

  // MARK: - Scanning

  /// Reads the text from one position to another, and calls `report` with each position at which the mode finds a match to end.
  /// Stops if that returns false. `report` must not use this automaton. Throws 53200, and the session's interruption.
  func scan(_ subject: Subject, from start: Int, to limit: Int, report: (Int) -> Bool) throws {
    let text = subject.text
    let isReversed = nfa.isReversed
    let behind =
      isReversed ? alphabet.symbol(at: start, in: text).symbol : alphabet.symbol(before: start, in: text).symbol
    var row = try entry(after: alphabet.sides[behind])
    var position = start
    var checkedPosition = start
    while true {
      if !areNegated.isEmpty {
        row = try readLookarounds(at: position, from: row, subject)
      } else if !isReversed {
        skipPlainASCII(text, &position, to: min(limit, position + Self.stretchBytes), &row)
      }
      let (symbol, following) =
        isReversed ? alphabet.symbol(before: position, in: text) as (Int, Int) : alphabet.symbol(at: position, in: text)
      var transition = table[row + symbol]
      if !transition.isKnown { transition = try addTransition(from: row, by: symbol, subject.context) }
      if transition.accepts, !report(position) { return }
      if position == limit || transition.isDead { return }
      row = transition.row
      position = following
      if abs(position - checkedPosition) * (1 + areNegated.count) >= Self.stretchBytes {
        checkedPosition = position
        try subject.context.checkInterrupt()
      }
    }
  }

  /// Returns the last position that a scan reports.
  func lastEnd(_ subject: Subject, from start: Int, to limit: Int) throws -> Int? {
    var last: Int?
    try scan(subject, from: start, to: limit) { position in
      last = position
      return true
    }
    return last
  }

  /// Returns the first position that a scan reports.
  func firstEnd(_ subject: Subject, from start: Int, to limit: Int) throws -> Int? {
    var first: Int?
    try scan(subject, from: start, to: limit) { position in
      first = position
      return false
    }
    return first
  }

  /// Returns all positions that a scan reports.
  func allEnds(_ subject: Subject, from start: Int, to limit: Int) throws -> PositionSet {
    var ends = try PositionSet(within: min(start, limit)...max(start, limit), subject.context)
    try scan(subject, from: start, to: limit) { position in
      ends.insert(position)
      return true
    }
    return ends
  }

  /// Takes the steps that need nothing but the table, which are most steps of most searches.
  private func skipPlainASCII(_ text: Subject.Text, _ position: inout Int, to limit: Int, _ row: inout Int) {
    let symbols = alphabet.asciiSymbols
    let table = table
    while position < limit, text[position] < 0x80 {
      let transition = table[row + Int(symbols[Int(text[position])])]
      guard transition.isPlain else { return }
      row = transition.row
      position += 1
    }
  }

  private func readLookarounds(at position: Int, from first: Int, _ subject: Subject) throws -> Int {
    var row = first
    for (number, lookaround) in nfa.lookarounds.enumerated() {
      let holds = subject.lookarounds[lookaround].contains(position) != areNegated[number]
      let column = alphabet.count + (holds ? 1 : 0)
      if table[row + column].isKnown {
        row = table[row + column].row
      } else {
        try subject.context.checkInterruptOccasionally()
        var next = states[row / width]
        next.lookarounds.append(holds)
        row = try link(row + column, to: next).row
      }
    }
    return row
  }

  // MARK: - Building states

  private func entry(after side: Alphabet.Side) throws -> Int {
    let position = Int(side.rawValue)
    if !entries[position].isKnown {
      let row = try row(of: State(threads: [nfa.start], side: side, restarts: restarts))
      entries[position] = Transition(row: row)
    }
    return entries[position].row
  }

  @inline(never) private func addTransition(from row: Int, by symbol: Alphabet.Symbol, _ context: any FunctionContext)
    throws -> Transition
  {
    let state = states[row / width]
    var next = State(threads: [], side: alphabet.sides[symbol], restarts: state.restarts)
    let (left, right) = nfa.isReversed ? (next.side, state.side) : (state.side, next.side)
    let character = symbol == alphabet.edge ? CodePointSet.end : alphabet.representatives[symbol]
    let keepsGroups = mode != .anchored && mode != .unanchored
    var accepts = false
    beginVisit()
    // An instruction that an earlier group has reached is not visited again. The later group could only find the same matches.
    for group in state.threads.split(separator: Self.separator) {
      var advanced: [NFA.Address] = []
      accepts = follow(group, asserting: { $0.holds(between: left, and: right) }, looking: { state.lookarounds[$0] }) {
        if sets[$0].contains(character) { advanced.append($1) }
      }
      if !advanced.isEmpty, !accepts || mode != .leftmost(.shortest) {
        for address in advanced.sorted() where address != next.threads.last { next.threads.append(address) }
        if keepsGroups { next.threads.append(Self.separator) }
      }
      // No match that starts later can be the leftmost one.
      if accepts, keepsGroups {
        next.restarts = false
        break
      }
    }
    if next.restarts { next.threads.append(nfa.start) }
    for _ in 0..<16 + visitedCount { try context.checkInterruptOccasionally() }
    return try link(row + symbol, to: next, accepts: accepts)
  }

  private func beginVisit() {
    if visit == .max {
      visits = Array(repeating: 0, count: visits.count)
      visit = 0
    }
    visit += 1
    visitedCount = 0
  }

  /// Follows threads to the instructions that consume a character, and passes the set and the successor of each to `consume`.
  /// Returns whether a thread has reached the end of the pattern.
  private func follow(
    _ threads: ArraySlice<NFA.Address>, asserting holds: (PatternTree.Assertion) -> Bool, looking finds: (Int) -> Bool,
    consume: (Int, NFA.Address) -> Void
  ) -> Bool {
    var pending = Array(threads)
    var accepts = false
    while let address = pending.popLast() {
      guard exchange(&visits[Int(address)], with: visit) != visit else { continue }
      visitedCount += 1
      switch nfa.instructions[Int(address)] {
      case .consume(let set, let next): consume(Int(set), next)
      case .fork(let first, let second):
        pending.append(first)
        pending.append(second)
      case .assert(let assertion, let next): if holds(assertion) { pending.append(next) }
      case .look(let position, let next): if finds(Int(position)) { pending.append(next) }
      case .accept: accepts = true
      }
    }
    return accepts
  }

  /// Returns the transition to a state, and stores it at an offset of the table unless its row has just been discarded.
  private func link(_ offset: Int, to state: State, accepts: Bool = false) throws -> Transition {
    let earlierGeneration = generation
    let transition = Transition(row: try row(of: state), accepts: accepts, isDead: state.threads.isEmpty)
    if generation == earlierGeneration { table[offset] = transition }
    return transition
  }

  private func row(of state: State) throws -> Int {
    if let known = rows[state] { return known }
    // An array can have twice the capacity that it needs.
    let bytes = 192 + 8 * (width + state.threads.count) + state.lookarounds.count
    let capacity = max(Self.cacheBytesMin, 4 * fixedMemory.bytes, 256 * width)
    if cacheMemory.bytes + bytes > capacity || (try? cacheMemory.add(bytes)) == nil {
      discardStates()
      try cacheMemory.add(bytes)
    }
    let row = table.count
    rows[state] = row
    states.append(state)
    table += repeatElement(.unknown, count: width)
    return row
  }

  private func discardStates() {
    states = []
    rows = [:]
    table = []
    for position in entries.indices { entries[position] = .unknown }
    generation += 1
    cacheMemory.releaseAll()
  }
}
