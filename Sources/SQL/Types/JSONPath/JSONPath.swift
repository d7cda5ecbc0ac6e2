import FSEncoding

/// A `jsonpath` value (PostgreSQL's manual, sections 8.14.7 and 9.16.2). Its datum is its normalized text, which parses to the same
/// tree. `JSONPathEvaluator` gives the tree its meaning.
package struct JSONPath: Sendable {
  /// Yields a sequence of items.
  package indirect enum Expression: Sendable {
    case literal(JSONB)
    case root, current, last
    case variable([UInt8])
    case signed(Expression, isNegative: Bool)
    case arithmetic(Expression, Operator, Expression)
    /// Yields true, false or null.
    case predicate(Predicate)
    /// Applies the steps to each item of the expression, which is not a path itself.
    case path(Expression, [Step])
  }

  /// Is true, false or unknown.
  package indirect enum Predicate: Sendable {
    /// `a && b` or `a || b`.
    case junction(Predicate, Predicate, isAnd: Bool)
    case not(Predicate)
    case isUnknown(Predicate)
    case exists(Expression)
    case comparison(Expression, Relation, Expression)
    case startsWith(Expression, Expression)
    case matches(Expression, pattern: [UInt8], flags: String)
  }

  package enum Step: Sendable {
    case member([UInt8])
    case allMembers, allElements
    case elements([(first: Expression, last: Expression?)])
    /// `.**{first to last}`, where `Int.max` stands for the keyword `last`.
    case descendants(first: Int, last: Int)
    case filter(Predicate)
    case method(Method)
    case dateTime(template: [UInt8]?)
    /// The arguments are integers: none, a precision, or also a scale.
    case decimal([Numeric])
    /// Reads a date or a time, and converts it. The precision is an integer that is not negative.
    case conversion(DateTimeMethod, precision: Numeric?)
  }

  package enum Operator: String, Sendable {
    case add = "+"
    case subtract = "-"
    case multiply = "*"
    case divide = "/"
    case remainder = "%"
  }

  /// Longer symbols come before their prefixes.
  package enum Relation: String, CaseIterable, Sendable {
    case equal = "=="
    case notEqual = "!="
    case lessOrEqual = "<="
    case greaterOrEqual = ">="
    case less = "<"
    case greater = ">"
  }

  package enum Method: String, Sendable {
    case type, size, double, abs, floor, ceiling, keyvalue
    case bigint, boolean, integer, number, string
  }

  package enum DateTimeMethod: String, Sendable {
    case date, time, timestamp
    case zonedTime = "time_tz"
    case zonedTimestamp = "timestamp_tz"

    package var type: SQLType {
      switch self {
      case .date: .date
      case .time: .time
      case .timestamp: .timestamp
      case .zonedTime: .timetz
      case .zonedTimestamp: .timestamptz
      }
    }
  }

  package let isStrict: Bool
  package let expression: Expression

  /// The byte that precedes the text in the binary form.
  static let binaryVersion: UInt8 = 1

  /// Throws 42601, 22P02, or 54001 for a path with too many parts.
  package init(text: [UInt8]) throws {
    var parser = JSONPathParser(text)
    (isStrict, expression) = try parser.path()
  }

  func text() throws -> [UInt8] {
    var printer = Printer()
    if isStrict { printer.out.append("strict ") }
    try printer.append(expression, within: .sign)
    return printer.out
  }
}

private struct Printer {
  /// An operation is parenthesized unless it binds more tightly than its surroundings.
  enum Precedence: Comparable { case none, or, and, comparison, sum, product, sign }

  var out: [UInt8] = []

  mutating func append(_ expression: JSONPath.Expression, within outer: Precedence = .none) throws {
    try StackGuard.check()
    switch expression {
    case .literal(let value): out += value.text
    case .root: out.append("$")
    case .current: out.append("@")
    case .last: out.append("last")
    case .variable(let name): append("$", quoting: name)
    case .signed(let operand, let isNegative):
      try group(if: outer == .sign) {
        $0.out.append(isNegative ? "-" : "+")
        try $0.append(operand, within: .sign)
      }
    case .arithmetic(let left, let symbol, let right):
      try infix(left, symbol.rawValue, right, symbol == .add || symbol == .subtract ? .sum : .product, within: outer)
    case .predicate(let predicate): try append(predicate, within: outer)
    case .path(let start, let steps):
      switch start {
      case .literal(let value) where value.kind == .number: try group { try $0.append(start) }
      case .signed, .arithmetic, .predicate: try group { try $0.append(start) }
      default: try append(start)
      }
      for step in steps { try append(step) }
    }
    try SQLLimits.checkLength(out.count)
  }

  private mutating func append(_ predicate: JSONPath.Predicate, within outer: Precedence = .none) throws {
    switch predicate {
    case .junction(let left, let right, let isAnd):
      try infix(.predicate(left), isAnd ? "&&" : "||", .predicate(right), isAnd ? .and : .or, within: outer)
    case .not(let operand):
      out.append("!")
      try group { try $0.append(operand) }
    case .isUnknown(let operand):
      try group { try $0.append(operand) }
      out.append(" is unknown")
    case .exists(let operand):
      out.append("exists ")
      try group { try $0.append(operand) }
    case .comparison(let left, let relation, let right):
      try infix(left, relation.rawValue, right, .comparison, within: outer)
    case .startsWith(let left, let right): try infix(left, "starts with", right, .comparison, within: outer)
    case .matches(let operand, let pattern, let flags):
      try group(if: outer == .sign) {
        try $0.append(operand, within: .sign)
        $0.append(" like_regex ", quoting: pattern)
        if !flags.isEmpty { $0.append(" flag ", quoting: Array(flags.utf8)) }
      }
    }
  }

  private mutating func append(_ step: JSONPath.Step) throws {
    switch step {
    case .member(let key): append(".", quoting: key)
    case .allMembers: out.append(".*")
    case .allElements: out.append("[*]")
    case .elements(let ranges):
      for (position, range) in ranges.enumerated() {
        out.append(position == 0 ? "[" : ",")
        try append(range.first)
        guard let last = range.last else { continue }
        out.append(" to ")
        try append(last)
      }
      out.append("]")
    case .descendants(0, Int.max): out.append(".**")
    case .descendants(let first, let last):
      let levels: [Int] = first == last ? [first] : [first, last]
      let names: [String] = levels.map { $0 == Int.max ? "last" : String($0) }
      out.append(".**{\(names.joined(separator: " to "))}")
    case .filter(let predicate):
      out.append("?")
      try group { try $0.append(predicate) }
    case .method(let method): out.append(".\(method.rawValue)()")
    case .dateTime(let template):
      out.append(".datetime(")
      if let template { out.append(jsonString: template) }
      out.append(")")
    case .decimal(let arguments): append(method: "decimal", arguments)
    case .conversion(let method, let precision): append(method: method.rawValue, precision.map { [$0] } ?? [])
    }
  }

  private mutating func append(method name: String, _ arguments: [Numeric]) {
    out.append(".\(name)(\(arguments.map { String(utf8: $0.text) }.joined(separator: ",")))")
  }

  private mutating func append(_ prefix: String, quoting text: [UInt8]) {
    out.append(prefix)
    out.append(jsonString: text)
  }

  private mutating func infix(
    _ left: JSONPath.Expression, _ symbol: String, _ right: JSONPath.Expression, _ own: Precedence,
    within outer: Precedence
  ) throws {
    try group(if: own <= outer) {
      try $0.append(left, within: own)
      $0.out.append(" \(symbol) ")
      try $0.append(right, within: own)
    }
  }

  private mutating func group(if isNeeded: Bool = true, _ body: (inout Printer) throws -> Void) throws {
    if isNeeded { out.append("(") }
    try body(&self)
    if isNeeded { out.append(")") }
  }
}
