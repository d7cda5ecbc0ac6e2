import FSSQLFunctions
import FSSQLTypes

/// A chain of operators that reads only a part of a `jsonb` value, as in `details -> 'address' ->> 'city'` (Docs/Decisions/0373).
///
/// Shards and the executor compute the whole chain within the document's bytes. It is null if any operand is, and raises no errors.
package struct DocumentAccess {
  package enum Step {
    /// The operand is a key.
    case member
    /// The operand is an integer.
    case element
    /// The operand is a text that is a key or an index, or for `path` an array of such texts.
    case keyOrIndex, path
  }

  /// What becomes of the part at which the steps end.
  package enum Result {
    case part, text
    /// The operators `?` and `@>`, with their right operand.
    case hasKey(Expression)
    case contains(Expression)
  }

  /// The first operand that is not itself a step.
  package let document: Expression
  package let steps: [(step: Step, operand: Expression)]
  package let result: Result

  /// Returns nil for any other expression.
  package init?(_ expression: Expression) {
    guard let last = Self.link(expression) else { return nil }
    var links = [last.steps]
    var document = expression.arguments[0].withoutCasts
    while let inner = Self.link(document), case .part = inner.result {
      links.append(inner.steps)
      document = document.arguments[0].withoutCasts
    }
    self.document = document
    steps = links.reversed().flatMap { $0 }
    result = last.result
  }

  /// All operands but the document, in the order of their evaluation.
  package var operands: [Expression] {
    switch result {
    case .part, .text: steps.map { $0.operand }
    case .hasKey(let operand), .contains(let operand): steps.map { $0.operand } + [operand]
    }
  }

  /// Describes a single call.
  private static func link(_ call: Expression) -> (steps: [(step: Step, operand: Expression)], result: Result)? {
    guard call.arguments.count > 1, let function = call.function, function.parameters.first == .jsonb,
      function.definition == nil
    else { return nil }
    let operand = call.arguments[1]
    let found: Result = function.result == .text ? .text : .part
    switch function.name {
    case "->", "->>": return ([(function.parameters[1] == .text ? .member : .element, operand)], found)
    case "#>", "#>>": return ([(.path, operand)], found)
    case "jsonb_extract_path", "jsonb_extract_path_text":
      let path = call.arguments.dropFirst()
      return path.allSatisfy { $0.type == .text } ? (path.map { (.keyOrIndex, $0) }, found) : nil
    case "?", "jsonb_exists": return ([], .hasKey(operand))
    case "@>", "jsonb_contains": return ([], .contains(operand))
    default: return nil
    }
  }
}
