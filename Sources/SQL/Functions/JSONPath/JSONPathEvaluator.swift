import FSSQLTypes

/// Evaluates a `jsonpath` on one document (PostgreSQL's manual, section 9.16.2).
///
/// The evaluation is depth-first: each step passes one item at a time to the remaining steps, and the last one to a visitor. Only
/// the operands of operators are collected. A test for existence can therefore stop at the first item.
///
/// In lax mode, a step that expects no array applies to each element of one, and a subscript treats any other item as an array of
/// one element. A *structural error*, such as a missing key, then yields no item. It fails in strict mode, except after `.**`.
struct JSONPathEvaluator: JSONPathResults {
  private typealias Item = JSONPathItem
  private typealias Visitor = (Item) throws -> Void

  private struct Scope {
    /// The values of `@` and `last`.
    var current: Item
    var lastIndex = -1
    var ignoresStructuralErrors: Bool

    func structuralError(_ kind: JSONPathFailure.Kind, in item: Item, key: [UInt8] = []) throws {
      if !ignoresStructuralErrors { throw JSONPathFailure(structural: kind, in: item.json.kind, key: key) }
    }
  }

  /// Ends a test for existence.
  private struct Found: Error {}

  let path: JSONPath
  let document: JSONBSlice
  let variables: JSONPathVariables
  /// Whether the result may depend on the session's time zone.
  let usesZone: Bool
  let context: any FunctionContext

  private var isLax: Bool { !path.isStrict }
  private var rootScope: Scope { Scope(current: Item(part: document), ignoresStructuralErrors: isLax) }

  /// Throws `JSONPathFailure` or `SQLError`, possibly after some results.
  func forEachResult(_ visit: (JSONPathItem) throws -> Void) throws {
    try evaluate(path.expression, rootScope, visit)
  }

  func hasResult() throws -> Bool { try exists(path.expression, rootScope) }

  // MARK: Expressions

  private func evaluate(_ expression: JSONPath.Expression, _ scope: Scope, _ visit: Visitor) throws {
    try StackGuard.check()
    switch expression {
    case .literal(let value): try visit(Item(value))
    case .root: try visit(Item(part: document))
    case .current: try visit(scope.current)
    case .last: try visit(Item(.number(Numeric(scope.lastIndex))))
    case .variable(let name): try visit(variable(name))
    case .predicate(let predicate): try visit(Item(test(predicate, scope).map { JSONB.bool($0) } ?? .null))
    case .path(let start, let steps): try evaluate(start, scope) { try follow(steps[...], from: $0, scope, visit) }
    case .signed(let operand, let isNegative):
      try withItems(of: operand, scope) { (items: [Item]) in
        for item in items {
          guard let number = item.number else {
            throw JSONPathFailure(.numberNotFound, "the operand of a unary jsonpath operator is not a number")
          }
          try visit(Item(.number(isNegative ? -number : number)))
        }
      }
    case .arithmetic(let left, let symbol, let right):
      let operands = try (singleNumber(left, scope), singleNumber(right, scope))
      guard case (let a?, let b?) = operands else {
        throw JSONPathFailure(
          .singletonRequired, "an operand of jsonpath operator \(symbol.rawValue) is not a single number")
      }
      try visit(Item(.number(JSONPathFailure.converting { try compute(a, symbol, b).checked() })))
    }
  }

  private func variable(_ name: [UInt8]) throws -> Item {
    guard let (position, value) = try variables.find(name, context) else {
      throw SQLError(.undefinedObject, "could not find jsonpath variable \"\(String(utf8: name))\"")
    }
    // No child of the document has such a position.
    var result = Item(part: document).child(value.json, at: Int(UInt32.max) + position)
    result.dateTime = value.dateTime
    return result
  }

  private func compute(_ a: Numeric, _ symbol: JSONPath.Operator, _ b: Numeric) throws -> Numeric {
    switch symbol {
    case .add: a + b
    case .subtract: a - b
    case .multiply: try a.multiplied(by: b, context.checkInterrupt)
    case .divide: try a.divided(by: b, context.checkInterrupt)
    case .remainder: try a.remainder(dividingBy: b, context.checkInterrupt)
    }
  }

  /// Collects an operand, whose memory is reserved while `body` runs. If it `unwraps`, lax mode replaces arrays with their elements.
  private func withItems<Result>(
    of expression: JSONPath.Expression, unwraps: Bool = true, _ scope: Scope, _ body: ([Item]) throws -> Result
  ) throws -> Result {
    let memory = MemoryReservation(context.memory)
    defer { memory.releaseAll() }
    var items: [Item] = []
    func add(_ item: Item) throws {
      try context.checkInterruptOccasionally()
      // Only a copy or a number can be large without being a part of the document.
      try memory.add(
        4 * MemoryLayout<Item>.stride + item.copiedBytes + (item.json.kind == .number ? item.json.byteCount : 0))
      items.append(item)
    }
    try evaluate(expression, scope) { (item: Item) in
      if unwraps, isLax, item.isArray { try item.forEachChild(add) } else { try add(item) }
    }
    return try body(items)
  }

  private func singleNumber(_ expression: JSONPath.Expression, unwraps: Bool = true, _ scope: Scope) throws -> Numeric?
  {
    try withItems(of: expression, unwraps: unwraps, scope) { $0.count == 1 ? $0[0].number : nil }
  }

  /// Strict mode has to see all items, because a later one may fail.
  private func exists(_ expression: JSONPath.Expression, _ scope: Scope) throws -> Bool {
    if isLax, case .signed(let operand, _) = expression {
      return try withItems(of: operand, scope) { $0.contains { $0.number != nil } }
    }
    var isFound = false
    do {
      try evaluate(expression, scope) { _ in
        isFound = true
        if isLax { throw Found() }
      }
    } catch is Found {}
    return isFound
  }

  // MARK: Steps

  private func follow(_ steps: ArraySlice<JSONPath.Step>, from item: Item, _ scope: Scope, _ visit: Visitor) throws {
    guard let step = steps.first else { return try visit(item) }
    try StackGuard.check()
    var later = scope
    if case .descendants = step { later.ignoresStructuralErrors = true }
    func take(_ source: Item) throws {
      try context.checkInterruptOccasionally()
      try apply(step, to: source, scope) { try follow(steps.dropFirst(), from: $0, later, visit) }
    }
    switch step {
    case .allElements, .elements, .descendants, .method(.type), .method(.size): try take(item)
    default: if isLax, item.isArray { try item.forEachChild(take) } else { try take(item) }
    }
  }

  private func apply(_ step: JSONPath.Step, to item: Item, _ scope: Scope, _ visit: Visitor) throws {
    switch step {
    case .member(let key):
      guard let position = item.json.position(ofKey: key) else {
        return try scope.structuralError(.memberNotFound, in: item, key: key)
      }
      try visit(item.child(item.json[position], at: position))
    case .allMembers:
      guard item.json.kind == .object else {
        return try scope.structuralError(.objectNotFound, in: item)
      }
      try item.forEachChild(visit)
    case .allElements where item.isArray: try item.forEachChild(visit)
    case .allElements: if try length(of: item, scope) != nil { try visit(item) }
    case .elements(let ranges): try select(ranges, of: item, scope, visit)
    case .descendants(let first, let last): try descend(item, level: 0, first: first, last: last, visit)
    case .filter(let predicate):
      var inner = scope
      inner.current = item
      if try test(predicate, inner) == true { try visit(item) }
    case .method(.type): try visit(Item(.string(Array((item.dateTime?.type.displayName ?? item.json.kind.name).utf8))))
    case .method(.size): if let count = try length(of: item, scope) { try visit(Item(.number(Numeric(count)))) }
    case .method(.keyvalue): try item.forEachPair(context.memory, visit)
    case .method(let method): try visit(Item(JSONPathMethods.apply(method, to: item)))
    case .decimal(let arguments): try visit(Item(JSONPathMethods.decimal(item, arguments)))
    case .dateTime(let template):
      let text = try string(item, for: "datetime")
      let value =
        try template.map { try JSONPathDateTime.parse(text, template: $0) } ?? .parse(standard: text, for: "datetime")
      try visit(Item(value, context))
    case .conversion(let method, let precision):
      let value = try JSONPathDateTime.convert(
        string(item, for: method.rawValue), by: method, precision: precision, usesZone: usesZone, context)
      try visit(Item(value, context))
    }
  }

  private func string(_ item: Item, for method: String) throws -> [UInt8] {
    guard let text = item.string else {
      throw JSONPathFailure(.invalidDateTime, "jsonpath item method .\(method)() needs a string")
    }
    return text
  }

  private func length(of item: Item, _ scope: Scope) throws -> Int? {
    if item.isArray { return item.json.count }
    try scope.structuralError(.arrayNotFound, in: item)
    return isLax ? 1 : nil
  }

  private func select(
    _ ranges: [(first: JSONPath.Expression, last: JSONPath.Expression?)], of item: Item, _ scope: Scope,
    _ visit: Visitor
  ) throws {
    guard let count = try length(of: item, scope) else { return }
    var inner = scope
    inner.lastIndex = count - 1
    for range in ranges {
      let first = try index(range.first, inner)
      let last = try range.last.map { try index($0, inner) } ?? first
      if first < 0 || first > last || last > inner.lastIndex {
        try scope.structuralError(.invalidSubscript, in: item)
      }
      for position in stride(from: max(first, 0), through: min(last, inner.lastIndex), by: 1) {
        try visit(item.isArray ? item.child(item.json[position], at: position) : item)
      }
    }
  }

  private func index(_ expression: JSONPath.Expression, _ scope: Scope) throws -> Int {
    guard let index = try singleNumber(expression, unwraps: false, scope)?.truncated(to: 0).int64,
      Int32(exactly: index) != nil
    else { throw JSONPathFailure(.invalidSubscript, "jsonpath array subscript is not a single integer") }
    return Int(index)
  }

  /// Visits the levels in preorder. `.**{last}` selects the scalars below the item.
  private func descend(_ item: Item, level: Int, first: Int, last: Int, _ visit: Visitor) throws {
    try StackGuard.check()
    try context.checkInterruptOccasionally()
    let isSelected = first == Int.max && last == Int.max ? level > 0 && item.json.kind.isScalar : level >= first
    if isSelected { try visit(item) }
    if level < last { try item.forEachChild { try descend($0, level: level + 1, first: first, last: last, visit) } }
  }

  // MARK: Predicates

  /// Returns nil for unknown, which a failure of an operand also gives.
  private func test(_ predicate: JSONPath.Predicate, _ scope: Scope) throws -> Bool? {
    try StackGuard.check()
    do {
      switch predicate {
      case .junction(let left, let right, let isAnd):
        let first = try test(left, scope)
        guard first != !isAnd else { return first }
        let second = try test(right, scope)
        return second == isAnd ? first : second
      case .not(let operand): return try test(operand, scope).map { !$0 }
      case .isUnknown(let operand): return try test(operand, scope) == nil
      case .exists(let operand): return try exists(operand, scope)
      case .comparison(let left, let relation, .literal(let value)):
        return try anyItem(of: left, scope) { try compare($0, relation, Item(value)) }
      case .comparison(let left, let relation, let right):
        return try anyPair(left, right, unwrapsRight: true, scope) { try compare($0, relation, $1) }
      case .startsWith(let left, let right):
        return try anyPair(left, right, unwrapsRight: false, scope) { (whole: Item, start: Item) -> Bool? in
          start.string.flatMap { whole.string?.starts(with: $0) }
        }
      case .matches(let operand, let pattern, let flags):
        let compiled = try context.regularExpressions.expression(
          pattern, flags: Self.options(flags), context.letters, context)
        return try withItems(of: operand, scope) { (items: [Item]) -> Bool? in
          try anyOf(items) { (item: Item) -> Bool? in
            try item.string.map { try compiled.isFound(in: $0, context) }
          }
        }
      }
    } catch is JSONPathFailure { return nil }
  }

  /// Translates the flags of XQuery, where `s` lets a period match a newline and `m` anchors at lines, to those of SQL.
  private static func options(_ flags: String) -> String {
    let lines = flags.contains("s") ? (flags.contains("m") ? "w" : "s") : (flags.contains("m") ? "n" : "p")
    return (flags.contains("q") ? "q" : lines) + (flags.contains("i") ? "i" : "")
  }

  private func anyPair(
    _ left: JSONPath.Expression, _ right: JSONPath.Expression, unwrapsRight: Bool, _ scope: Scope,
    _ holds: (Item, Item) throws -> Bool?
  ) throws -> Bool? {
    try withItems(of: left, scope) { (lefts: [Item]) -> Bool? in
      try withItems(of: right, unwraps: unwrapsRight, scope) { (rights: [Item]) -> Bool? in
        try anyOf(lefts) { (a: Item) -> Bool? in try anyOf(rights) { try holds(a, $0) } }
      }
    }
  }

  /// Like `anyOf`, without collecting the items. It sees all of them, because a later one may fail.
  private func anyItem(of expression: JSONPath.Expression, _ scope: Scope, _ holds: (Item) throws -> Bool?) throws
    -> Bool?
  {
    let decisive: Bool? = isLax ? true : nil
    var result: Bool? = false
    func test(_ item: Item) throws {
      try context.checkInterruptOccasionally()
      if result != decisive, case let outcome = try holds(item), outcome != false { result = outcome }
    }
    try evaluate(expression, scope) { if isLax, $0.isArray { try $0.forEachChild(test) } else { try test($0) } }
    return result
  }

  /// If one item gives true and another unknown, the result is true in lax mode and unknown in strict mode.
  private func anyOf(_ items: [Item], _ holds: (Item) throws -> Bool?) throws -> Bool? {
    let decisive: Bool? = isLax ? true : nil
    var result: Bool? = false
    for item in items where result != decisive {
      try context.checkInterruptOccasionally()
      let outcome = try holds(item)
      if outcome != false { result = outcome }
    }
    return result
  }

  private func compare(_ a: Item, _ relation: JSONPath.Relation, _ b: Item) throws -> Bool? {
    guard a.dateTime != nil || b.dateTime != nil, a.json.kind != .null, b.json.kind != .null else {
      return try a.withView { first in try b.withView { try relation.holds(first.part, $0.part) } }
    }
    let order = try b.dateTime.flatMap { try a.dateTime?.compare($0, usesZone: usesZone, context) }
    return order.map(relation.holds(for:))
  }
}
