/// Parses a `jsonpath` by recursive descent, with one method for each level of precedence.
///
/// An opening parenthesis can start a predicate or a value, so all levels return an `Expression`, and each operator then checks
/// the kind of its operands.
struct JSONPathParser {
  private typealias Predicate = JSONPath.Predicate
  typealias Expression = JSONPath.Expression

  private var scanner: JSONPathScanner
  private var openFilters = 0
  private var openSubscripts = 0
  /// The operands and steps so far, which bound the height of the tree. The normalized text has no more of them.
  private var partCount = 0
  /// The digits that the exponents have expanded to.
  private var digitCount = 0

  init(_ text: [UInt8]) { scanner = JSONPathScanner(text) }

  mutating func path() throws -> (isStrict: Bool, expression: Expression) {
    guard !scanner.isAtEnd else { throw SQLError.invalidText(.jsonpath, []) }
    let isStrict = !scanner.take("lax") && scanner.take("strict")
    let expression = try junction()
    guard scanner.isAtEnd else { throw scanner.error(expecting: "the end of the path") }
    return (isStrict, expression)
  }

  private mutating func countPart() throws {
    partCount += 1
    guard partCount <= SQLLimits.heightMax else { throw SQLError.tooComplex }
  }

  private mutating func predicate(_ operand: Expression) throws -> Predicate {
    try countPart()
    guard case .predicate(let predicate) = operand else { throw scanner.error(expecting: "a predicate") }
    return predicate
  }

  private mutating func value(_ operand: Expression) throws -> Expression {
    try countPart()
    if case .predicate = operand { throw scanner.error(expecting: "a value in place of the predicate") }
    return operand
  }

  // MARK: Predicates

  private mutating func junction(isAnd: Bool = false) throws -> Expression {
    func operand() throws -> Expression { isAnd ? try condition() : try junction(isAnd: true) }
    var left = try operand()
    while scanner.take(isAnd ? "&&" : "||") {
      left = .predicate(try .junction(predicate(left), predicate(operand()), isAnd: isAnd))
    }
    return left
  }

  private mutating func condition() throws -> Expression {
    if scanner.take("!") { return .predicate(.not(try predicate(existence() ?? parenthesized()))) }
    if let test = try existence() { return test }
    let left = try arithmetic()
    if let relation = relation() { return .predicate(try .comparison(value(left), relation, value(arithmetic()))) }
    if scanner.take("starts") {
      try scanner.expect("with")
      let prefix: Expression = try scanner.takeVariable().map(Expression.variable) ?? .literal(.string(string()))
      return .predicate(.startsWith(try value(left), prefix))
    }
    guard scanner.take("like_regex") else { return left }
    return .predicate(try .matches(value(left), pattern: string(), flags: flags()))
  }

  private mutating func existence() throws -> Expression? {
    scanner.take("exists") ? .predicate(.exists(try value(parenthesized()))) : nil
  }

  private mutating func relation() -> JSONPath.Relation? {
    scanner.take("<>") ? .notEqual : JSONPath.Relation.allCases.first { scanner.take(bytes: $0.rawValue.utf8) }
  }

  private mutating func flags() throws -> String {
    guard scanner.take("flag") else { return "" }
    let known = "ismxq".utf8
    let written = try string()
    guard written.allSatisfy(known.contains) else { throw scanner.error(expecting: "flags among i, s, m and q") }
    let flags = String(utf8: known.filter(written.contains))
    guard flags.last != "x" else { throw SQLError.unsupported("the flag \"x\" of like_regex") }
    return flags
  }

  // MARK: Values

  private mutating func arithmetic(isProduct: Bool = false) throws -> Expression {
    func operand() throws -> Expression { isProduct ? try signed() : try arithmetic(isProduct: true) }
    let symbols: [JSONPath.Operator] = isProduct ? [.multiply, .divide, .remainder] : [.add, .subtract]
    var left = try operand()
    while let symbol = symbols.first(where: { scanner.take(bytes: $0.rawValue.utf8) }) {
      left = try .arithmetic(value(left), symbol, value(operand()))
    }
    return left
  }

  private mutating func signed() throws -> Expression {
    try StackGuard.check()
    let isNegative = scanner.take("-")
    guard isNegative || scanner.take("+") else { return try accessors() }
    let operand = try value(signed())
    guard case .literal(let value) = operand, let number = value.number else {
      return .signed(operand, isNegative: isNegative)
    }
    return .literal(.number(isNegative ? -number : number))
  }

  private mutating func accessors() throws -> Expression {
    let start = try primary()
    if scanner.take("is") {
      try scanner.expect("unknown")
      return .predicate(.isUnknown(try predicate(start)))
    }
    var steps: [JSONPath.Step] = []
    while let step = try step() {
      try countPart()
      steps.append(step)
    }
    guard !steps.isEmpty else { return start }
    guard case .path(let inner, let earlier) = start else { return .path(start, steps) }
    return .path(inner, earlier + steps)
  }

  private mutating func primary() throws -> Expression {
    if scanner.next.is("(") { return try parenthesized() }
    if let name = try scanner.takeVariable() { return .variable(name) }
    if scanner.take("$") { return .root }
    if scanner.take("@") {
      guard openFilters > 0 else { throw SQLError(.syntaxError, "@ is allowed only in filters") }
      return .current
    }
    if scanner.take("last") {
      guard openSubscripts > 0 else { throw SQLError(.syntaxError, "LAST is allowed only in array subscripts") }
      return .last
    }
    if let text = try scanner.takeString() { return .literal(.string(text)) }
    if let text = try scanner.takeNumber() {
      let number = try Numeric(text: text)
      digitCount += number.magnitude.digitCount + number.scale
      try SQLLimits.checkLength(digitCount)
      return .literal(.number(number))
    }
    switch String(utf8: try scanner.takeWord() ?? []) {
    case "null": return .literal(.null)
    case "true": return .literal(.bool(true))
    case "false": return .literal(.bool(false))
    default: throw scanner.error(expecting: "a value")
    }
  }

  private mutating func parenthesized() throws -> Expression {
    try StackGuard.check()
    try scanner.expect("(")
    let inner = try junction()
    try scanner.expect(")")
    return inner
  }

  private mutating func string() throws -> [UInt8] {
    guard let text = try scanner.takeString() else { throw scanner.error(expecting: "a string") }
    return text
  }

  // MARK: Steps

  private mutating func step() throws -> JSONPath.Step? {
    if scanner.take(".") { return try member() }
    if scanner.take("[") {
      let step: JSONPath.Step = scanner.take("*") ? .allElements : try subscripts()
      try scanner.expect("]")
      return step
    }
    guard scanner.take("?") else { return nil }
    openFilters += 1
    defer { openFilters -= 1 }
    return .filter(try predicate(parenthesized()))
  }

  private mutating func subscripts() throws -> JSONPath.Step {
    openSubscripts += 1
    defer { openSubscripts -= 1 }
    var ranges: [(first: Expression, last: Expression?)] = []
    repeat {
      let first = try value(arithmetic())
      ranges.append((first, scanner.take("to") ? try value(arithmetic()) : nil))
    } while scanner.take(",")
    return .elements(ranges)
  }

  /// Parses what follows a period.
  private mutating func member() throws -> JSONPath.Step {
    if scanner.take("**") { return try descendants() }
    if scanner.take("*") { return .allMembers }
    if let key = try scanner.takeString() { return .member(key) }
    guard !scanner.next.isDigit, let word = try scanner.takeWord() else { throw scanner.error(expecting: "a key") }
    guard scanner.take("(") else { return .member(word) }
    let step = try method(named: String(utf8: word).asciiLowercased)
    try scanner.expect(")")
    return step
  }

  /// Also parses the arguments.
  private mutating func method(named name: String) throws -> JSONPath.Step {
    if name == "datetime" { return .dateTime(template: try scanner.takeString()) }
    if let method = JSONPath.Method(rawValue: name) { return .method(method) }
    if let method = JSONPath.DateTimeMethod(rawValue: name) {
      return .conversion(method, precision: method == .date || scanner.next.is(")") ? nil : try integer())
    }
    guard name == "decimal" else { throw scanner.error(expecting: "a known method") }
    var arguments: [Numeric] = []
    while !scanner.next.is(")"), arguments.count < 2 {
      if !arguments.isEmpty { try scanner.expect(",") }
      let isNegative = !scanner.take("+") && scanner.take("-")
      let magnitude = try integer()
      arguments.append(isNegative ? -magnitude : magnitude)
    }
    return .decimal(arguments)
  }

  private mutating func integer() throws -> Numeric {
    guard let digits = try scanner.takeNumber(), digits.allSatisfy(\.isDigit) else {
      throw scanner.error(expecting: "an integer")
    }
    return try Numeric(text: digits)
  }

  private mutating func descendants() throws -> JSONPath.Step {
    guard scanner.take("{") else { return .descendants(first: 0, last: .max) }
    let first = try level()
    let last = scanner.take("to") ? try level() : first
    try scanner.expect("}")
    return .descendants(first: first, last: last)
  }

  private mutating func level() throws -> Int {
    if scanner.take("last") { return .max }
    guard let digits = try scanner.takeNumber(), digits.allSatisfy(\.isDigit) else {
      throw scanner.error(expecting: "a level")
    }
    return Int(try TextFormat.integer(digits, as: .int4))
  }
}
