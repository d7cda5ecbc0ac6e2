import FSSQLTypes

/// Divides a match among the parts of a `CapturePlan`, and so finds the captures and checks the back references.
///
/// A boundary between two parts must be an end of the first, which a forward scan finds, and a start of the second, which a backward
/// scan finds. Without back references, the preferred boundary always succeeds. With them, the others are tried in order.
///
/// Its functions throw 53200, 54001, and the session's interruption.
struct CaptureSearch {
  private typealias Part = CapturePlan.Part

  let plan: CapturePlan
  let automata: Automata
  let subject: Subject
  /// Set if back references ignore case.
  let lowercase: CharacterRules.CaseMapping?
  /// For each group, from the first: its range, or nil if it has not taken part.
  var captures: [Range<Int>?]

  /// Divides a range that the automaton of a part accepts. Returns false, and sets no capture, if back references do not match.
  mutating func divide(_ range: Range<Int>, among id: CapturePlan.PartID) throws -> Bool {
    try StackGuard.check()
    try subject.context.checkInterruptOccasionally()
    switch plan[id].kind {
    case .undivided: return true
    case .capture(let group, let body):
      guard try divide(range, among: body) else { return false }
      captures[group - 1] = range
      return true
    case .concatenation(let first, let second): return try divide(range, between: first, and: second)
    case .alternation(let branches):
      for branch in branches {
        let end = try automata.dfa(plan[branch].node).lastEnd(subject, from: range.lowerBound, to: range.upperBound)
        if end == range.upperBound, try divide(range, among: branch) { return true }
      }
      return false
    case .iteration(let body, let count, let anyCount): return try divide(range, into: count, of: body, anyCount)
    case .backReference(let group, let count):
      return try captures[group - 1].map { try repeats($0, count, in: range) } ?? false
    }
  }

  private mutating func clearCaptures(of id: CapturePlan.PartID) {
    for group in plan[id].groups { captures[group - 1] = nil }
  }

  /// Returns the preferred end of a part that starts at `range.lowerBound`, among the allowed ends that are worse than `rejected`.
  private func end(of part: Part, in range: Range<Int>, after rejected: Int?, where isAllowed: (Int) -> Bool) throws
    -> Int?
  {
    let prefersShortest = part.traits.preference == .shortest
    let limit = prefersShortest ? range.upperBound : rejected ?? range.upperBound
    var best: Int?
    try automata.dfa(part.node).scan(subject, from: range.lowerBound, to: limit) { end in
      let isWorse = rejected.map { prefersShortest ? end > $0 : end < $0 } ?? true
      guard isWorse, isAllowed(end) else { return true }
      best = end
      return !prefersShortest
    }
    return best
  }

  private func starts(of node: PatternTree.NodeID, endingAt range: Range<Int>) throws -> PositionSet {
    try automata.dfa(node, isReversed: true).allEnds(subject, from: range.upperBound, to: range.lowerBound)
  }

  private mutating func divide(_ range: Range<Int>, between first: CapturePlan.PartID, and second: CapturePlan.PartID)
    throws -> Bool
  {
    let starts = try starts(of: plan[second].node, endingAt: range)
    var rejected: Int?
    while let middle = try end(of: plan[first], in: range, after: rejected, where: starts.contains) {
      if try divide(range.lowerBound..<middle, among: first) {
        if try divide(middle..<range.upperBound, among: second) { return true }
        clearCaptures(of: first)
      }
      rejected = middle
    }
    return false
  }

  /// Divides a range into iterations. Each one has the body's preference, and the last one sets the captures.
  ///
  /// An iteration is empty only if the whole range is, or if too few characters are left for the required number of iterations.
  private mutating func divide(
    _ range: Range<Int>, into count: PatternTree.Quantifier, of id: CapturePlan.PartID, _ anyCount: PatternTree.NodeID
  ) throws -> Bool {
    let body = plan[id]
    let mayBeOmitted = count.least == 0 && range.isEmpty
    if mayBeOmitted, body.traits.preference == .shortest { return true }
    let starts = try starts(of: anyCount, endingAt: range)
    let text = subject.text
    // The boundaries so far, starting with that of the range.
    var boundaries = [range.lowerBound]
    var rejected: Int?
    // The boundaries from which the search has failed. Never iterated.
    var deadEnds: Set<Int> = []
    func key(_ boundary: Int, iterations: Int) -> Int {
      boundary << 8 | (count.most == nil ? min(iterations, count.least) : iterations)
    }
    let memory = MemoryReservation(subject.context.memory)
    while let start = boundaries.last {
      try subject.context.checkInterruptOccasionally()
      let bytes = 16 * (boundaries.count + 2 * deadEnds.count)
      if bytes > memory.bytes + 4_096 { try memory.resize(to: bytes) }
      let number = boundaries.count
      let missing = count.least - number
      let mayBeEmpty = missing > 0 && text[start..<range.upperBound].prefix(4 * missing + 1).characterCount <= missing
      let found = try end(of: body, in: start..<range.upperBound, after: rejected) { end in
        guard end < range.upperBound else { return missing <= 0 }
        return number < count.most ?? .max && (end > start || mayBeEmpty) && starts.contains(end)
          && !deadEnds.contains(key(end, iterations: number))
      }
      guard let found else {
        deadEnds.insert(key(start, iterations: number - 1))
        rejected = boundaries.popLast()
        continue
      }
      rejected = found
      if found == range.upperBound || body.traits.hasBackReferences {
        guard try divide(start..<found, among: id) else { continue }
        if found == range.upperBound { return true }
        clearCaptures(of: id)
      }
      boundaries.append(found)
      rejected = nil
    }
    return mayBeOmitted
  }

  /// Returns whether a range consists of an allowed number of copies of a capture.
  private func repeats(_ capture: Range<Int>, _ count: PatternTree.Quantifier, in range: Range<Int>) throws -> Bool {
    guard !capture.isEmpty else { return range.isEmpty }
    var copies = 0
    var original = capture.upperBound
    var position = range.lowerBound
    while position < range.upperBound {
      try subject.context.checkInterruptOccasionally()
      if original == capture.upperBound {
        original = capture.lowerBound
        copies += 1
      }
      let expected = subject.text.character(at: original)
      let actual = subject.text.character(at: position)
      guard
        expected.point == actual.point
          || lowercase.map({ $0.image(of: expected.point) == $0.image(of: actual.point) }) == true
      else { return false }
      original = expected.end
      position = actual.end
    }
    return original == capture.upperBound && copies >= count.least && copies <= count.most ?? copies
  }
}
