import FSSQLTypes

/// A parsed `jsonpath` that is applied to many documents.
///
/// Most paths, such as `$.order.items[0]`, only lead to one place. `follow` finds that place within the document's bytes, and
/// allocates nothing. It declines whatever needs the rules of `JSONPathEvaluator`.
package final class PreparedPath: Equatable, Sendable {
  enum Place {
    case found(JSONBView)
    case missing
    case declined
  }

  private enum Turn: Sendable {
    case member([UInt8])
    case element(Int)
  }

  /// In the normalized form.
  package let text: [UInt8]
  private let path: JSONPath
  /// Nil unless the path has only keys and constant subscripts, apart from a final `[*]`.
  private let turns: [Turn]?
  private let endsWithElements: Bool

  /// `text` is a value of the type `jsonpath`.
  package convenience init(_ text: [UInt8], _ context: any FunctionContext) throws {
    self.init(text, parsed: try context.path(text))
  }

  package init(_ text: [UInt8], parsed path: JSONPath) {
    self.text = text
    self.path = path
    var steps: [JSONPath.Step]?
    if case .root = path.expression { steps = [] }
    if case .path(.root, let following) = path.expression { steps = following }
    endsWithElements = if case .allElements? = steps?.last { true } else { false }
    if endsWithElements { steps?.removeLast() }
    turns = steps.flatMap(Self.turns)
  }

  package static func == (a: PreparedPath, b: PreparedPath) -> Bool { a.text == b.text }

  private static func turns(of steps: [JSONPath.Step]) -> [Turn]? {
    let turns = steps.compactMap { (step: JSONPath.Step) -> Turn? in
      if case .member(let key) = step { return .member(key) }
      guard case .elements(let ranges) = step, ranges.count == 1, ranges[0].last == nil,
        case .literal(let literal) = ranges[0].first, let index = Int32(String(utf8: literal.text)), index >= 0
      else { return nil }
      return .element(Int(index))
    }
    return turns.count == steps.count ? turns : nil
  }

  @inline(__always) func follow(in document: JSONBView) -> Place {
    guard let turns, !endsWithElements else { return .declined }
    var place = document
    for turn in turns {
      let next: JSONBView?
      switch turn {
      case .member(let key):
        guard place.kind != .array else { return .declined }
        next = place[key: key]
      case .element(let index):
        guard place.kind == .array else { return .declined }
        next = place[index: index]
      }
      guard let next else { return path.isStrict ? .declined : .missing }
      place = next
    }
    return .found(place)
  }

  /// Returns the array whose elements are the items of a path such as `$.items[*]`, or nil to decline.
  func array(in document: JSONBSlice) -> JSONBSlice? {
    guard let turns, endsWithElements else { return nil }
    var place = document
    for turn in turns {
      guard case .member(let key) = turn, let position = place.position(ofKey: key) else { return nil }
      place = place[position]
    }
    return place.kind == .array ? place : nil
  }

  func timeUse(_ input: JSONInput, variableTypes: [SQLType]) throws -> JSONPathTimeUse {
    try JSONPathTimeUse(of: path) { name in input.names.firstIndex(of: name).map { variableTypes[$0] } }
  }

  /// Whether the items can depend on the session's time zone.
  package func usesZone(_ input: JSONInput, variableTypes: [SQLType]) throws -> Bool {
    try timeUse(input, variableTypes: variableTypes).usesZone
  }

  /// SQL/JSON may always use the session's time zone.
  func evaluator(of document: JSONBSlice, _ variables: JSONPathEvaluator.Variables, _ context: any FunctionContext)
    -> JSONPathEvaluator
  {
    // A regular expression or the rules of a zone can take long.
    context.leaveLane()
    return JSONPathEvaluator(path: path, document: document, variables: variables, usesZone: true, context: context)
  }
}
