import FSSQLSyntax
import FSSQLTypes

/// An operator class that can be named in an index. All classes of B-trees have the same entries, because text sorts by code point.
package struct OperatorClass {
  package let oid: OID
  package let name: String
  package let method: IndexMethod
  package let isDefault: Bool
  /// Nil for any array.
  package let type: SQLType?

  package init(oid: OID, name: String, method: IndexMethod, isDefault: Bool, type: SQLType?) {
    self.oid = oid
    self.name = name
    self.method = method
    self.isDefault = isDefault
    self.type = type
  }

  package static let all: [OperatorClass] = [
    (4217, "text_pattern_ops", .btree, false, .text), (4218, "varchar_pattern_ops", .btree, false, .text),
    (4219, "bpchar_pattern_ops", .btree, false, .bpchar), (3126, "text_ops", .btree, true, .text),
    (10_064, "array_ops", .gin, true, nil), (10_073, "tsvector_ops", .gin, true, .tsvector),
    (10_090, "jsonb_ops", .gin, true, .jsonb), (10_091, "jsonb_path_ops", .gin, false, .jsonb),
    (10_074, "tsvector_ops", .gist, true, .tsvector),
    (15_520, "gin_trgm_ops", .gin, false, .text), (15_521, "gist_trgm_ops", .gist, false, .text),
    (15_522, "citext_ops", .btree, true, .citext), (15_523, "citext_ops", .hash, true, .citext),
  ].map(OperatorClass.init)

  package static func named(_ name: String, _ method: IndexMethod) throws -> OperatorClass {
    guard let found = all.first(where: { $0.name == name && $0.method == method }) else {
      throw SQLError.unsupported("the operator class \(name) for access method \"\(method.rawValue)\"")
    }
    return found
  }

  package var provider: BuiltInExtension? { name.hasSuffix("_trgm_ops") ? .trigrams : type?.provider }
  package var storedName: String? { isDefault ? nil : name }
  package func accepts(_ other: SQLType) -> Bool {
    if provider == .trigrams, other == .citext { return true }
    return type.map { Cast.preservesValues(from: other, to: $0) } ?? (other.element != nil)
  }
}

extension IndexMethod {
  /// The operators that are typically used with an inverted index, and hold for few rows.
  package static let invertedOperators = ["@>", "&&", "?", "?|", "?&", "@@", "@@@", "%", "<%", "%>", "<<%", "%>>"]
}
