import FSEncoding
import FSSQLTypes

/// Runs a `JSONPathProgram` within the bytes of one document, and allocates nothing.
///
/// Invariant: it finds the same items in the same order as `JSONPathEvaluator`, which explains the rules, and fails with the same
/// SQLSTATE. It is valid only during `JSONPathProgram.walk`, and so are its results.
///
/// The document need not have been validated. The walker then validates its results and the scalars that it compares, and throws
/// `DocumentPart.Damage` for what is invalid on its way.
struct JSONPathWalker: JSONPathResults {
  /// Returns whether the walk continues.
  private typealias Visitor = (DocumentPart) throws -> Bool

  let steps: UnsafeBufferPointer<JSONPathProgram.Step>
  let tests: UnsafeBufferPointer<JSONPathProgram.Test>
  let constants: DocumentPart.Children
  let firstStep: Int
  let isLax: Bool
  let document: DocumentPart
  let variables: DocumentPart
  /// Each step of the recursion copies the walker, which is cheap only without a counted reference.
  unowned(unsafe) let context: any FunctionContext

  func forEachResult(_ visit: (JSONBView) throws -> Void) throws {
    _ = try follow(firstStep, from: document) {
      try visit(JSONBView($0))
      return true
    }
  }

  func hasResult() throws -> Bool { try exists(.root(firstStep: firstStep), current: document) }

  // MARK: Steps

  /// Returns false if `visit` has ended the walk. `isElement` is set if lax mode has already unwrapped an array for this step.
  private func follow(_ step: Int, from item: DocumentPart, isElement: Bool = false, _ visit: Visitor) throws -> Bool {
    let kind = item.kind
    switch steps[step] {
    case .end: return try visit(item)
    case .allElements where kind == .array: return try follow(step + 1, fromEachOf: item, visit)
    case .allElements: return isLax ? try follow(step + 1, from: item, visit) : try fail(.arrayNotFound, at: step, item)
    case .elements(let from, let to):
      guard isLax || kind == .array else { return try fail(.arrayNotFound, at: step, item) }
      let count = kind == .array ? try item.children().count : 1
      let first = from == .max ? count - 1 : from
      let last = to == .max ? count - 1 : to
      guard isLax || first >= 0 && first <= last && last < count else {
        return try fail(.invalidSubscript, at: step, item)
      }
      guard max(first, 0) <= min(last, count - 1) else { return true }
      guard kind == .array else { return try follow(step + 1, from: item, visit) }
      return try follow(step + 1, fromEachOf: item, at: max(first, 0)..<min(last + 1, count), visit)
    case _ where kind == .array && isLax && !isElement:
      return try follow(step, fromEachOf: item, isElement: true, visit)
    case .member(let key):
      guard let member = try item.member(constants.value(at: key).payload) else {
        return try fail(.memberNotFound, at: step, item)
      }
      return try follow(step + 1, from: member, visit)
    case .allMembers:
      guard kind == .object else { return try fail(.objectNotFound, at: step, item) }
      return try follow(step + 1, fromEachOf: item, visit)
    case .filter(let test): return try holds(test, current: item) != true || follow(step + 1, from: item, visit)
    }
  }

  /// Without `positions`, it visits all children.
  @inline(__always) private func follow(
    _ step: Int, fromEachOf container: DocumentPart, at positions: Range<Int>? = nil, isElement: Bool = false,
    _ visit: Visitor
  ) throws -> Bool {
    let children = try container.children()
    for position in positions ?? 0..<children.count {
      try context.checkInterruptOccasionally()
      guard try follow(step, from: children.value(at: position), isElement: isElement, visit) else { return false }
    }
    return true
  }

  /// Raises a structural error. In lax mode the walk continues without an item.
  @inline(never) private func fail(_ kind: JSONPathFailure.Kind, at step: Int, _ item: DocumentPart) throws -> Bool {
    guard !isLax else { return true }
    var key: [UInt8] = []
    if case .member(let position) = steps[step] { key = Array(try constants.value(at: position).payload) }
    throw JSONPathFailure(structural: kind, in: item.kind, key: key)
  }

  // MARK: Tests

  private func items(of operand: JSONPathProgram.Operand, current: DocumentPart, _ visit: Visitor) throws -> Bool {
    switch operand {
    case .literal(let position): return try visit(constants.value(at: position))
    case .variable(let name):
      guard let value = try variables.member(constants.value(at: name).payload) else {
        preconditionFailure("the walker has all variables")
      }
      return try visit(value)
    case .root(let step): return try follow(step, from: document, visit)
    case .current(let step): return try follow(step, from: current, visit)
    }
  }

  /// Like `items`, but lax mode replaces an array with its elements.
  private func unwrappedItems(of operand: JSONPathProgram.Operand, current: DocumentPart, _ visit: Visitor) throws
    -> Bool
  {
    try items(of: operand, current: current) { item in
      guard isLax, item.kind == .array else { return try visit(item) }
      let elements = try item.children()
      for position in 0..<elements.count {
        try context.checkInterruptOccasionally()
        guard try visit(elements.value(at: position)) else { return false }
      }
      return true
    }
  }

  private func exists(_ operand: JSONPathProgram.Operand, current: DocumentPart) throws -> Bool {
    var isFound = false
    _ = try items(of: operand, current: current) { _ in
      isFound = true
      return !isLax
    }
    return isFound
  }

  /// Returns nil for unknown.
  private func holds(_ test: Int, current: DocumentPart) throws -> Bool? {
    do {
      switch tests[test] {
      case .junction(let left, let right, let isAnd):
        let first = try holds(left, current: current)
        guard first != !isAnd else { return first }
        let second = try holds(right, current: current)
        return second == isAnd ? first : second
      case .not(let operand): return try holds(operand, current: current).map { !$0 }
      case .exists(let operand): return try exists(operand, current: current)
      case .comparison(let left, let relation, let right): return try anyPair(left, relation, right, current: current)
      }
    } catch is JSONPathFailure { return nil }
  }

  private func anyPair(
    _ left: JSONPathProgram.Operand, _ relation: JSONPath.Relation, _ right: JSONPathProgram.Operand,
    current: DocumentPart
  ) throws -> Bool? {
    // The right operand can fail although the left one has no items.
    if !isLax { _ = try exists(right, current: current) }
    let decisive: Bool? = isLax ? true : nil
    var result: Bool? = false
    _ = try unwrappedItems(of: left, current: current) { a in
      try unwrappedItems(of: right, current: current) { b in
        if case let outcome = try relation.holds(a, b), outcome != false { result = outcome }
        return result != decisive
      }
    }
    return result
  }
}

extension JSONPath.Relation {
  /// Compares two items that are not dates or times. Returns nil if they cannot be compared.
  func holds(_ a: DocumentPart, _ b: DocumentPart) throws -> Bool? {
    let kind = a.kind
    guard kind == b.kind else { return kind == .null || b.kind == .null ? self == .notEqual : nil }
    return kind.isScalar ? holds(for: try JSONBView(a).compare(JSONBView(b))) : nil
  }

  func holds(for order: Int) -> Bool {
    switch self {
    case .equal: order == 0
    case .notEqual: order != 0
    case .lessOrEqual: order <= 0
    case .greaterOrEqual: order >= 0
    case .less: order < 0
    case .greater: order > 0
    }
  }
}
