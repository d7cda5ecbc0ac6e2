import FSSQLTypes

/// A parsed `jsonpath` that is applied to many documents.
///
/// Most paths only select parts of a document. `JSONPathWalker` follows those, and `JSONPathEvaluator` all others.
package final class PreparedPath: Equatable, Sendable {
  /// In the normalized form.
  package let text: [UInt8]
  let parsed: JSONPath
  /// Nil if the path needs the evaluator.
  private let program: JSONPathProgram?
  /// Nil unless the path consists of keys.
  private let keys: [[UInt8]]?

  /// `text` is a value of the type `jsonpath`.
  package init(_ text: [UInt8]) throws {
    self.text = text
    parsed = try JSONPath(text: text)
    program = try JSONPathProgram(parsed)
    keys = program?.keys
  }

  package static func == (a: PreparedPath, b: PreparedPath) -> Bool { a.text == b.text }

  /// Returns the only item of a path of keys, if each key is found in an object. Otherwise it declines with nil, and `walk` decides.
  @inline(__always) func member(of document: JSONBView) -> JSONBView? {
    guard let keys else { return nil }
    var item = document
    for key in keys {
      guard let next = item[key: key] else { return nil }
      item = next
    }
    return item
  }

  /// Calls `body` with a walker of the document. Returns nil if the path or its variables need the evaluator.
  @inline(__always) func walk<Result>(
    _ document: JSONBView, _ variables: JSONPathVariables, _ context: any FunctionContext,
    _ body: (JSONPathWalker) throws -> Result
  ) rethrows -> Result? {
    guard let program else { return nil }
    guard !program.variableNames.isEmpty else {
      return try program.walk(document, variables: document, context, body)
    }
    return try variables.object(with: program.variableNames, context)?.withView {
      try program.walk(document, variables: $0, context, body)
    }
  }

  func evaluator(
    of document: JSONBSlice, _ variables: JSONPathVariables, usesZone: Bool, _ context: any FunctionContext
  ) -> JSONPathEvaluator {
    // A regular expression or the rules of a zone can take long.
    context.leaveLane()
    return JSONPathEvaluator(
      path: parsed, document: document, variables: variables, usesZone: usesZone, context: context)
  }
}

/// The items that a path finds in one document.
protocol JSONPathResults {
  associatedtype Result: JSONPathResult

  /// Both throw `JSONPathFailure` or `SQLError`, possibly after some results.
  func forEachResult(_ visit: (Result) throws -> Void) throws
  func hasResult() throws -> Bool
}

protocol JSONPathResult {
  var dateTime: JSONPathDateTime? { get }
  func withView<Value>(_ body: (JSONBView) throws -> Value) rethrows -> Value
}

extension JSONPathItem: JSONPathResult {
  func withView<Value>(_ body: (JSONBView) throws -> Value) rethrows -> Value { try json.withView(body) }
}

extension JSONBView: JSONPathResult {
  var dateTime: JSONPathDateTime? { nil }
  func withView<Value>(_ body: (JSONBView) throws -> Value) rethrows -> Value { try body(self) }
}
