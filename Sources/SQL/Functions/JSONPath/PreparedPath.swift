import FSEncoding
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
  @inline(__always) func member(of document: DocumentPart) throws -> JSONBView? {
    guard let keys else { return nil }
    var item = document
    for key in keys {
      guard let next = try key.withUnsafeBytes({ try item.member($0) }) else { return nil }
      item = next
    }
    return try JSONBView(item)
  }

  /// Converts the variables to the form in which a walker needs them, if it can use them, so that `walk` does not for each document.
  func prepare(_ variables: JSONPathVariables, _ context: any FunctionContext) -> JSONPathVariables {
    guard let names = program?.variableNames, !names.isEmpty else { return variables }
    return variables.object(with: names, context).map { .members(of: $0) } ?? variables
  }

  /// Calls `body` with a walker of the document. Returns nil if the path or its variables need the evaluator.
  @inline(__always) func walk<Result>(
    _ document: DocumentPart, _ variables: JSONPathVariables, _ context: any FunctionContext,
    _ body: (JSONPathWalker) throws -> Result
  ) throws -> Result? {
    guard let program else { return nil }
    guard !program.variableNames.isEmpty else {
      return try program.walk(document, variables: document, context, body)
    }
    return try variables.object(with: program.variableNames, context)?.withView {
      try program.walk(document, variables: $0.part, context, body)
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

/// A path with the values of its variables.
package struct BoundPath {
  let path: PreparedPath
  let variables: JSONPathVariables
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
