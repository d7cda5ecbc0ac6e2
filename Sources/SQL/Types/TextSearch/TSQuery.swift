import FSEncoding

/// A node of a `tsquery` (PostgreSQL's manual, section 8.11.2). The empty query, which matches nothing, is nil.
///
/// The `Datum` of a query is a byte string that sorts as PostgreSQL sorts queries. Right operands come first:
///
///     nodes (4) | bytes of the lexemes (4) | root
///     operator:   rank (1), operands, and for a phrase ~distance (2)
///     term:       rank (1), `Term.sortKey` (4), lexeme, 00, weights (1), 1 for a prefix (1)
package final class TSQuery {
  package struct Term: Hashable {
    package var lexeme: [UInt8]
    /// One bit for each weight that matches, or 0 if all do.
    package var weights: UInt8 = 0
    package var isPrefix = false

    package init(_ lexeme: [UInt8]) { self.lexeme = lexeme }

    @inline(__always) package func matches(_ other: [UInt8]) -> Bool {
      (isPrefix || other.count == lexeme.count) && other.starts(with: lexeme)
    }

    package func accepts(weight: UInt8) -> Bool { weights == 0 || weights >> weight & 1 == 1 }

    /// PostgreSQL orders terms by a descending, signed checksum.
    package var sortKey: UInt32 { ~lexeme.searchChecksum ^ 0x8000_0000 }
  }

  package enum Kind: Equatable {
    case phrase(distance: Int)
    case or, and, not
    case term(Term)

    /// The order of the kinds. An operator's code in the binary form is 4 minus its rank.
    package var rank: UInt8 {
      switch self {
      case .phrase: 0
      case .or: 1
      case .and: 2
      case .not: 3
      case .term: 4
      }
    }

    fileprivate var precedence: Int { [3, 1, 2, 4, 5][Int(rank)] }
  }

  /// Also bounds the depth of recursion.
  package static let nodesMax = 32_767
  package static let distanceMax = 16_384
  package static let tooLarge = SQLError(.programLimitExceeded, "tsquery is too large")

  package let kind: Kind
  /// From left to right.
  package let operands: [TSQuery]
  package let nodeCount: Int

  package init(_ term: Term) {
    kind = .term(term)
    operands = []
    nodeCount = 1
  }

  /// Throws 54000 for too many nodes, and 22023 for a distance that is out of range.
  package init(_ kind: Kind, _ operands: [TSQuery]) throws {
    self.kind = kind
    self.operands = operands
    nodeCount = operands.reduce(1) { $0 + $1.nodeCount }
    guard nodeCount <= Self.nodesMax else { throw Self.tooLarge }
    if case .phrase(let distance) = kind, !(0...Self.distanceMax).contains(distance) {
      throw SQLError(
        .invalidParameterValue,
        "distance in phrase operator must be an integer value between zero and \(Self.distanceMax) inclusive")
    }
  }

  /// Applies a binary operator. If one operand is empty, the result is the other.
  package static func join(_ left: TSQuery?, _ kind: Kind, _ right: TSQuery?) throws -> TSQuery? {
    guard let left, let right else { return left ?? right }
    return try TSQuery(kind, [left, right])
  }

  /// From right to left, with duplicates.
  package var terms: [Term] {
    var terms: [Term] = []
    var waiting = [self]
    while let node = waiting.popLast() {
      if case .term(let term) = node.kind { terms.append(term) }
      waiting += node.operands
    }
    return terms
  }

  // MARK: - Datums

  /// Throws 54000 if the lexemes are too long.
  package static func datum(_ query: TSQuery?) throws -> Datum {
    guard let query else { return .bytes([]) }
    let size = query.terms.reduce(0) { $0 + $1.lexeme.count + 1 }
    guard size <= TSVector.bytesMax else { throw tooLarge }
    var out: [UInt8] = []
    out.appendBigEndian(UInt32(query.nodeCount))
    out.appendBigEndian(UInt32(size))
    try query.encode(to: &out)
    return .bytes(out)
  }

  private func encode(to out: inout [UInt8]) throws {
    try StackGuard.check()
    out.append(kind.rank)
    for operand in operands.reversed() { try operand.encode(to: &out) }
    if case .phrase(let distance) = kind { out.appendBigEndian(~UInt16(distance)) }
    guard case .term(let term) = kind else { return }
    try TSVector.checkLength(of: term.lexeme)
    out.appendBigEndian(term.sortKey)
    out += term.lexeme
    out += [0, term.weights, term.isPrefix ? 1 : 0]
  }

  package static func decode(_ value: Datum) throws -> TSQuery? {
    guard !value.bytes.isEmpty else { return nil }
    var reader = BinaryReader(value.bytes)
    _ = try reader.read(UInt64.self)
    return try decode(from: &reader)
  }

  private static func decode(from reader: inout BinaryReader) throws -> TSQuery {
    try StackGuard.check()
    let rank = try reader.read(UInt8.self)
    if rank > Kind.not.rank {
      _ = try reader.read(UInt32.self)
      var term = Term(try reader.readLexeme())
      term.weights = try reader.read(UInt8.self)
      term.isPrefix = try reader.read(UInt8.self) != 0
      return TSQuery(term)
    }
    let right = try decode(from: &reader)
    guard rank != Kind.not.rank else { return try TSQuery(.not, [right]) }
    let operands = [try decode(from: &reader), right]
    guard rank == 0 else { return try TSQuery(rank == Kind.or.rank ? .or : .and, operands) }
    return try TSQuery(.phrase(distance: Int(~reader.read(UInt16.self))), operands)
  }

  // MARK: - Text

  package func text() throws -> [UInt8] {
    var out: [UInt8] = []
    try appendText(to: &out, within: 0)
    return out
  }

  private func appendText(to out: inout [UInt8], within outer: Int) throws {
    try StackGuard.check()
    var precedence = kind.precedence
    let isWrapped = precedence < outer
    if isWrapped { out.append("( ") }
    if operands.count == 2 { try operands[0].appendText(to: &out, within: precedence) }
    switch kind {
    case .term(let term):
      out.append(quotedLexeme: term.lexeme)
      if term.isPrefix || term.weights != 0 { out.append(term.isPrefix ? ":*" : ":") }
      for weight in (0..<4).reversed() where term.weights >> weight & 1 == 1 {
        out.append(TSVector.weightLetters[weight])
      }
    case .not: out.append("!")
    case .and: out.append(" & ")
    case .or: out.append(" | ")
    case .phrase(let distance):
      out.append(distance == 1 ? " <-> " : " <\(distance)> ")
      // A phrase on the right keeps its parentheses.
      precedence += 1
    }
    try operands.last?.appendText(to: &out, within: precedence)
    if isWrapped { out.append(" )") }
  }

  // MARK: - The binary form

  static func appendBinary(_ query: TSQuery?, to out: inout [UInt8]) {
    out.appendBigEndian(UInt32(query?.nodeCount ?? 0))
    var waiting: [TSQuery] = query.map { [$0] } ?? []
    while let node = waiting.popLast() {
      if case .term(let term) = node.kind {
        out += [1, term.weights, term.isPrefix ? 1 : 0]
        out += term.lexeme
        out.append(0)
      } else {
        out += [2, 4 - node.kind.rank]
      }
      if case .phrase(let distance) = node.kind { out.appendBigEndian(UInt16(distance)) }
      waiting += node.operands
    }
  }

  /// The nodes are in prefix order, so reading them backwards finds each operator's operands on a stack.
  static func readBinary(from reader: inout BinaryReader) throws -> TSQuery? {
    let count = Int(try reader.read(UInt32.self))
    guard count <= nodesMax else { throw tooLarge }
    var stack: [TSQuery] = []
    for kind in try (0..<count).map({ _ in try readKind(from: &reader) }).reversed() {
      let arity = if case .term = kind { 0 } else if kind == .not { 1 } else { 2 }
      guard stack.count >= arity else { throw BinaryReader.invalid }
      let node = try TSQuery(kind, Array(stack.suffix(arity)))
      stack.removeLast(arity)
      stack.append(node)
    }
    guard stack.count < 2 else { throw BinaryReader.invalid }
    return stack.first
  }

  private static func readKind(from reader: inout BinaryReader) throws -> Kind {
    switch (try reader.read(UInt8.self), try reader.read(UInt8.self)) {
    case (1, let weights) where weights < 16:
      let isPrefix = try reader.read(UInt8.self) != 0
      var term = Term(try reader.readLexeme())
      term.weights = weights
      term.isPrefix = isPrefix
      return .term(term)
    case (2, 1): return .not
    case (2, 2): return .and
    case (2, 3): return .or
    case (2, 4): return .phrase(distance: Int(try reader.read(UInt16.self)))
    default: throw BinaryReader.invalid
    }
  }
}
