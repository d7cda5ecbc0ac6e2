import FSSQLTypes

/// Builds the syntax tree of a regular expression. Each branch becomes a sequence, even if it has only one item.
struct PatternParser {
  typealias NodeID = PatternTree.NodeID

  private(set) var tree = PatternTree()
  private(set) var lexer: PatternLexer
  private var token = PatternLexer.Token.end
  /// For each capturing group: its body, or nil while the group is open.
  private var groupBodies: [NodeID?] = []
  /// Within a lookaround, groups do not capture and back references are not allowed.
  private var lookaroundDepth = 0
  /// Pays for the tree.
  private let memory: MemoryReservation

  private static let unbalancedParentheses = SQLError.invalidPattern("parentheses () not balanced")

  init(_ lexer: PatternLexer, _ memory: MemoryReservation) {
    self.lexer = lexer
    self.memory = memory
  }

  /// Returns the root. Throws 2201B for an invalid pattern, 54001 for one that is nested too deeply, 53200, and the
  /// session's interruption.
  mutating func parse() throws -> NodeID {
    try advance()
    return try parseAlternation(isNested: false)
  }

  private mutating func advance() throws {
    try memory.resize(to: tree.byteCount)
    token = try lexer.next()
  }

  private mutating func parseAlternation(isNested: Bool) throws -> NodeID {
    try StackGuard.check()
    var branches = [try parseBranch(isNested: isNested)]
    while token == .alternation {
      try advance()
      branches.append(try parseBranch(isNested: isNested))
    }
    return branches.count == 1 ? branches[0] : try tree.add(.alternation(branches))
  }

  private mutating func parseBranch(isNested: Bool) throws -> NodeID {
    var items: [NodeID] = []
    while token != .alternation, token != .end, !isNested || token != .close { items.append(try parseItem()) }
    return try tree.add(.sequence(items[...]))
  }

  /// Parses a constraint, or an atom with its quantifier.
  private mutating func parseItem() throws -> NodeID {
    if token == .close, lexer.options.syntax == .extended { token = lexer.literal(UInt32(UInt8(ascii: ")"))) }
    let atom: NodeID
    switch token {
    case .assertion(let assertion):
      try advance()
      return try tree.add(.assertion(assertion))
    case .openLookaround(let isAhead, let isNegated):
      lookaroundDepth += 1
      let body = try parseBody()
      lookaroundDepth -= 1
      try advance()
      return try tree.add(PatternTree.Lookaround(body: body, isAhead: isAhead, isNegated: isNegated))
    case .set(let members): atom = try tree.add(members)
    case .openGroup(let isCapturing): atom = try parseGroup(isCapturing: isCapturing && lookaroundDepth == 0)
    case .backReference(let group):
      guard lookaroundDepth == 0, group <= groupBodies.count, let body = groupBodies[group - 1] else {
        throw SQLError.invalidPattern("invalid backreference number")
      }
      atom = try tree.add(.backReference(group: group, body: body))
    case .quantifier: throw PatternLexer.invalidOperand
    case .close, .alternation, .end: throw Self.unbalancedParentheses
    }
    try advance()
    guard case .quantifier(let quantifier) = token else { return atom }
    try advance()
    return try tree.add(.repetition(atom, quantifier))
  }

  private mutating func parseGroup(isCapturing: Bool) throws -> NodeID {
    guard isCapturing else { return try tree.add(.group(number: nil, parseBody())) }
    groupBodies.append(nil)
    lexer.groupCount += 1
    let number = lexer.groupCount
    let body = try parseBody()
    groupBodies[number - 1] = body
    return try tree.add(.group(number: number, body))
  }

  /// Parses what is between two parentheses. The closing one remains the current token.
  private mutating func parseBody() throws -> NodeID {
    try advance()
    let body = try parseAlternation(isNested: true)
    guard token == .close else { throw Self.unbalancedParentheses }
    return body
  }
}
