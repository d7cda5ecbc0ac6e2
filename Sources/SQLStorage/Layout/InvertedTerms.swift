import FSSQLFunctions
import FSSQLTypes

/// The terms by which an inverted index finds a value. Terms may collide, so every match is checked against its row.
///
///     array     each element
///     tsvector  each word
///     jsonb     each scalar with the keys on its path, and each key or string at the top level
package enum InvertedTerms {
  /// The terms that a row must have.
  package enum Search {
    case all([[UInt8]])
    case any([[UInt8]])
    /// Any row can match.
    case unrestricted
  }

  package static func canIndex(_ type: SQLType) -> Bool {
    type == .jsonb || type == .tsvector || type.element != nil && type.isComparable && type.element != .record
  }

  package static func terms(of value: Datum) -> [[UInt8]] {
    switch value {
    case .array(let array): return array.elements.filter { !$0.isNull }.map(KeyCodec.encode)
    case .bytes: return TextSearch.lexemes(value).map(Array.init)
    case .jsonb(let json): return scalars(in: json) + names(in: json).map(term(forName:))
    default: return []
    }
  }

  package static func search(_ symbol: String, _ operand: Datum) -> Search {
    guard !operand.isNull else { return .any([]) }
    func all(_ terms: [[UInt8]]) -> Search { terms.isEmpty ? .unrestricted : .all(terms) }
    func names() -> [[UInt8]] { operand.array.elements.filter { !$0.isNull }.map { term(forName: $0.bytes) } }
    switch (symbol, operand) {
    case ("@>", .jsonb(let json)): return all(scalars(in: json))
    case ("@>", _): return all(terms(of: operand))
    case ("&&", _): return .any(terms(of: operand))
    case ("?", _): return .all([term(forName: operand.bytes)])
    case ("?|", _): return .any(names())
    case ("?&", _): return all(names())
    default: return operand.bytes.isEmpty ? .any([]) : .all(terms(of: operand))
    }
  }

  private static func term(forName name: [UInt8]) -> [UInt8] { [0] + name }

  private static func names(in json: JSONB) -> [[UInt8]] {
    switch json {
    case .string(let text): [text]
    case .array(let elements): elements.compactMap { if case .string(let text) = $0 { text } else { nil } }
    case .object(let members): members.map(\.key)
    default: []
    }
  }

  /// Arrays add nothing to the path, because containment ignores the order of their elements.
  private static func scalars(in json: JSONB, path: [UInt8] = []) -> [[UInt8]] {
    switch json {
    case .array(let elements): elements.flatMap { scalars(in: $0, path: path) }
    case .object(let members): members.flatMap { scalars(in: $0.value, path: KeyCodec.hash(path + $0.key)) }
    default: [[1] + path + KeyCodec.encode(.jsonb(json))]
    }
  }
}
