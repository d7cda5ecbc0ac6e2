import FSSQLTypes

/// Finds out whether the result of a path can depend on the session's time zone.
///
/// It does if the path converts a date or a time, or compares two of them of which only one may have a zone. The analysis follows
/// the *kind* of the items through the path, as type inference does.
struct JSONPathTimeUse {
  private enum Kind { case other, local, zoned, localOrZoned }

  private(set) var usesZone = false
  /// Whether the results can be dates or times.
  private(set) var returnsTimes = false
  private let typeOfVariable: ([UInt8]) -> SQLType?

  /// Throws 54001.
  init(of path: JSONPath, typeOfVariable: @escaping ([UInt8]) -> SQLType?) throws {
    self.typeOfVariable = typeOfVariable
    returnsTimes = try kind(of: path.expression, current: .other) != .other
  }

  private static func kind(of type: SQLType?) -> Kind {
    type?.category != .dateTime ? .other : type == .timetz || type == .timestamptz ? .zoned : .local
  }

  private mutating func kind(of expression: JSONPath.Expression, current: Kind) throws -> Kind {
    try StackGuard.check()
    switch expression {
    case .current: return current
    case .variable(let name): return Self.kind(of: typeOfVariable(name))
    case .path(let start, let steps):
      var items = try kind(of: start, current: current)
      for step in steps { items = try kind(after: step, from: items, current: current) }
      return items
    case .literal, .root, .last: break
    case .signed(let operand, _): try visit([operand], current: current)
    case .arithmetic(let left, _, let right): try visit([left, right], current: current)
    case .predicate(let predicate): try visit(predicate, current: current)
    }
    return .other
  }

  private mutating func kind(after step: JSONPath.Step, from items: Kind, current: Kind) throws -> Kind {
    switch step {
    case .member, .allMembers, .method, .decimal: return .other
    case .allElements, .descendants: return items
    case .elements(let ranges):
      try visit(ranges.flatMap { [$0.first, $0.last] }.compactMap { $0 }, current: current)
      return items
    case .filter(let predicate):
      try visit(predicate, current: items)
      return items
    case .dateTime(let template):
      let type = template.flatMap { try? JSONPathDateTime.type(of: DateTimeTemplate($0)) }
      return type == nil ? .localOrZoned : Self.kind(of: type)
    case .conversion(let method, _):
      usesZone = true
      return Self.kind(of: method.type)
    }
  }

  private mutating func visit(_ expressions: [JSONPath.Expression], current: Kind) throws {
    for expression in expressions { _ = try kind(of: expression, current: current) }
  }

  private mutating func visit(_ predicate: JSONPath.Predicate, current: Kind) throws {
    switch predicate {
    case .junction(let left, let right, _): try visit([.predicate(left), .predicate(right)], current: current)
    case .not(let operand), .isUnknown(let operand): try visit([.predicate(operand)], current: current)
    case .exists(let operand), .matches(let operand, _, _): try visit([operand], current: current)
    case .startsWith(let left, let right): try visit([left, right], current: current)
    case .comparison(let left, _, let right):
      let first = try kind(of: left, current: current)
      let second = try kind(of: right, current: current)
      if first != .other, second != .other, first != second || first == .localOrZoned { usesZone = true }
    }
  }
}
