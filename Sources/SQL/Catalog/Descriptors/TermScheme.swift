import FSSQLSyntax
import FSSQLTypes

/// How one column of an inverted index splits its values into terms. `InvertedTerms` computes them.
package enum TermScheme: Sendable {
  case elements, json, pairs, lexemes, trigrams
  /// For `ltree`, and arrays of it.
  case paths
  /// Like `elements`, for the operator classes of `intarray`. An empty array has a term too.
  case integers
  /// The value is its only term.
  case scalar
  /// The term of a range or a multirange is its `Extent`.
  case extent
  /// The term of a cube is its place in a `CubeGrid`.
  case grid

  /// Returns nil if the method cannot index the type with the column's operator class.
  package init?(_ column: IndexDescriptor.Column, of type: SQLType, in method: IndexMethod) {
    let isEncodable = type.isComparable && (type.element ?? type) != .record
    switch type {
    case _ where column.extensionOID == BuiltInExtension.trigrams.oid: self = .trigrams
    case .tsvector: self = .lexemes
    case .hstore: self = .pairs
    case .cube where method == .gist: self = .grid
    case .ltree where method == .gist, .ltreeArray where method == .gist: self = .paths
    case .int4Array where column.extensionOID == BuiltInExtension.intarray.oid: self = .integers
    case _ where method != .gin && type.hasRanges: self = .extent
    case _ where method == .spgist && isEncodable,
      _ where column.extensionOID == BuiltInExtension.btreeGist.oid && isEncodable,
      _ where column.operatorClass == "inet_ops":
      self = .scalar
    case _ where method != .gin || !isEncodable: return nil
    case .jsonb: self = .json
    case _ where type.element != nil: self = .elements
    case _ where column.extensionOID == BuiltInExtension.btreeGin.oid && type.isStorable: self = .scalar
    default: return nil
    }
  }

  /// The operators whose left operand can be the indexed value.
  package var operators: [String] {
    switch self {
    case .elements: ["@>", "&&"]
    case .json: ["@>", "?", "?|", "?&", "@?", "@@"]
    case .pairs: ["@>", "?", "?|", "?&"]
    case .lexemes: ["@@", "@@@"]
    case .trigrams: ["~~", "~~*", "~", "~*", "=", "%", "%>", "%>>"]
    case .paths: ["@>", "<@", "=", "~", "?", "@"]
    case .integers: ["@>", "<@", "&&", "=", "@@"]
    case .scalar: ["="]
    case .extent: ["&&", "@>", "<@", "=", "-|-", "<<", ">>", "&<", "&>"]
    case .grid: ["&&", "@>", "<@", "="]
    }
  }

  /// Returns the operator that has the same result with the operands exchanged, if an index may support it.
  package func commuted(_ symbol: String) -> String? {
    switch symbol {
    case "~" where self == .paths, "?" where self == .paths, "@" where self == .paths: symbol
    case "~~" where self == .integers: "@@"
    case "&&", "@@", "@@@", "=", "%", "-|-": symbol
    case "@>": "<@"
    case "<<": ">>"
    case ">>": "<<"
    case "<@": "@>"
    case "<%": "%>"
    case "<<%": "%>>"
    default: nil
    }
  }
}
