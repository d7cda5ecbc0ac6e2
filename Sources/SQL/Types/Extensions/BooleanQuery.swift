/// What a `BooleanQuery` combines.
package protocol QueryOperand {
  /// The type of such queries.
  static var queryType: SQLType { get }
  static func isSpace(_ byte: UInt8) -> Bool
  /// Takes an operand. Throws 42601 if there is none.
  init(from scanner: inout TextScanner) throws
  func appendText(to out: inout [UInt8])
}

/// An `ltxtquery` or a `query_int` value: operands that are combined by `!`, `&` and `|`, in this order of precedence. Its datum is
/// its canonical text.
///
/// The nodes are a list in which each follows its inputs. Nothing is recursive, so a query can have any depth.
package struct BooleanQuery<Operand: QueryOperand> {
  /// The numbers are positions in `nodes`.
  package enum Node {
    case operand(Operand)
    case not(Int)
    case and(Int, Int)
    case or(Int, Int)
  }

  /// The operators that wait for their right operand, from the lowest precedence up.
  private enum Pending: Comparable {
    case parenthesis
    case or
    case and
    case not
  }

  /// The root is the last.
  package private(set) var nodes: [Node] = []

  /// An estimate of the memory for each byte of the text.
  private static var expansion: Int { 64 }

  /// Parses with Dijkstra's shunting-yard algorithm. Throws 42601 or 53200.
  package init(text: [UInt8]) throws {
    try SQLLimits.checkMemory(Self.expansion * text.count)
    var scanner = TextScanner(text)
    var pending: [Pending] = []
    // The roots of the parts that no operator has taken yet.
    var parts: [Int] = []
    var nodes: [Node] = []
    func add(_ node: Node) {
      parts.append(nodes.count)
      nodes.append(node)
    }
    func applyOperators(downTo lowest: Pending) {
      while let last = pending.last, last >= lowest {
        pending.removeLast()
        let right = parts.removeLast()
        add(
          last == .not ? .not(right) : last == .and ? .and(parts.removeLast(), right) : .or(parts.removeLast(), right))
      }
    }
    func take(_ symbol: Unicode.Scalar) -> Bool {
      _ = scanner.take(while: Operand.isSpace)
      return scanner.take(symbol)
    }
    while true {
      while let prefix: Pending = take("!") ? .not : take("(") ? .parenthesis : nil { pending.append(prefix) }
      add(.operand(try Operand(from: &scanner)))
      while take(")") {
        applyOperators(downTo: .or)
        guard pending.popLast() != nil else { throw SQLError.syntax(of: Operand.queryType, at: scanner) }
      }
      guard let infix: Pending = take("&") ? .and : take("|") ? .or : nil else { break }
      applyOperators(downTo: infix)
      pending.append(infix)
    }
    applyOperators(downTo: .or)
    guard scanner.isAtEnd, pending.isEmpty else { throw SQLError.syntax(of: Operand.queryType, at: scanner) }
    self.nodes = nodes
  }

  /// Calls `test` once for each operand.
  package func evaluate(_ test: (Operand) throws -> Bool) rethrows -> Bool {
    var results: [Bool] = []
    results.reserveCapacity(nodes.count)
    for node in nodes {
      switch node {
      case .operand(let operand): results.append(try test(operand))
      case .not(let input): results.append(!results[input])
      case .and(let left, let right): results.append(results[left] && results[right])
      case .or(let left, let right): results.append(results[left] || results[right])
      }
    }
    return results[nodes.count - 1]
  }

  private enum Piece {
    case text(String)
    case node(Int, isBare: Bool)
  }

  /// As in PostgreSQL, parentheses enclose each operator below `!`, and each `|` below another operator.
  package var text: [UInt8] {
    var out: [UInt8] = []
    // The last piece is the next.
    var pieces: [Piece] = [.node(nodes.count - 1, isBare: true)]
    func enclose(_ position: Int) { pieces += [.text(" )"), .node(position, isBare: true), .text("( ")] }
    while let piece = pieces.popLast() {
      switch piece {
      case .text(let text): out.append(text)
      case .node(let position, let isBare):
        switch nodes[position] {
        case .operand(let operand): operand.appendText(to: &out)
        case .not(let input):
          out.append("!")
          if case .operand = nodes[input] { pieces.append(.node(input, isBare: true)) } else { enclose(input) }
        case .or where !isBare: enclose(position)
        case .or(let left, let right):
          pieces += [.node(right, isBare: false), .text(" | "), .node(left, isBare: false)]
        case .and(let left, let right):
          pieces += [.node(right, isBare: false), .text(" & "), .node(left, isBare: false)]
        }
      }
    }
    return out
  }
}

/// A number in a `query_int`.
package struct QueryInteger: QueryOperand {
  package let value: Int64

  package static var queryType: SQLType { .integerQuery }
  package static func isSpace(_ byte: UInt8) -> Bool { byte.is(" ") }
  private static let charactersMax = 15

  /// Reads a number as C does: after a leading zero, only the octal digits up to the first other one count.
  package init(from scanner: inout TextScanner) throws {
    let start = scanner.offset
    let isNegative = scanner.take("-")
    let digits = scanner.take(while: \.isDigit)
    guard (1...Self.charactersMax).contains(scanner.offset - start) else {
      throw SQLError.syntax(of: .integerQuery, at: scanner)
    }
    let radix: Int64 = digits.first?.is("0") == true ? 8 : 10
    let magnitude: Int64 = digits.map { Int64($0 - 0x30) }.prefix { $0 < radix }.reduce(0) { $0 * radix + $1 }
    value = isNegative ? -magnitude : magnitude
    guard Int32(exactly: value) != nil else { throw SQLError.syntax(of: .integerQuery, at: scanner) }
  }

  package func appendText(to out: inout [UInt8]) { out.append(String(value)) }
}
