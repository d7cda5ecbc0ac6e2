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

  private static let special: [OperatorClass] = [
    (4217, "text_pattern_ops", .btree, false, .text), (4218, "varchar_pattern_ops", .btree, false, .text),
    (4219, "bpchar_pattern_ops", .btree, false, .bpchar), (3126, "text_ops", .btree, true, .text),
    (10_064, "array_ops", .gin, true, nil), (10_073, "tsvector_ops", .gin, true, .tsvector),
    (10_090, "jsonb_ops", .gin, true, .jsonb), (10_091, "jsonb_path_ops", .gin, false, .jsonb),
    (10_074, "tsvector_ops", .gist, true, .tsvector),
    (15_520, "gin_trgm_ops", .gin, false, .text), (15_521, "gist_trgm_ops", .gist, false, .text),
    (15_522, "citext_ops", .btree, true, .citext), (15_523, "citext_ops", .hash, true, .citext),
  ].map(OperatorClass.init)

  package static let all: [OperatorClass] = {
    var all = special
    func add(_ name: String, _ method: IndexMethod, _ type: SQLType, isDefault: Bool = true) {
      guard !special.contains(where: { $0.name == name + "_ops" && $0.method == method }) else { return }
      all.append(
        OperatorClass(
          oid: 11_000 + OID(all.count), name: name + "_ops", method: method, isDefault: isDefault, type: type))
    }
    let scalars: [SQLType] = SQLType.all.map { $0.type }.filter {
      $0.isStorable && $0.isComparable && $0.indexedType == $0
    }
    let families: [SQLType] = [.anyArray, .anyEnum, .record, .anyRange, .anyMultirange]
    for type in scalars + families {
      let name = type.isPolymorphic ? String(type.name.dropFirst("any".count)) : type.name
      if !type.isUnordered { add(name, .btree, type) }
      add(name, .hash, type)
      if type.isUnordered || type == .xid8 { continue }
      if type.isPolymorphicRange { add(name, .gist, type) }
      guard type == .anyEnum || !families.contains(type) && !type.isTextSearch && type != .jsonb else { continue }
      add("gist_" + name, .gist, type)
      guard type != .anyEnum, type != .bool else { continue }
      add(name + "_minmax", .brin, type)
      add(name + "_minmax_multi", .brin, type, isDefault: false)
      add(name + "_bloom", .brin, type, isDefault: false)
    }
    for method in [IndexMethod.btree, .hash, .gin, .gist] { add(method.rawValue + "_hstore", method, .hstore) }
    for method in [IndexMethod.btree, .hash] {
      for name in ["varchar", "text_pattern", "varchar_pattern"] { add(name, method, .text, isDefault: false) }
      add("bpchar_pattern", method, .bpchar, isDefault: false)
      add("cidr", method, .inet, isDefault: false)
    }
    add("inet", .gist, .inet, isDefault: false)
    add("inet", .spgist, .inet)
    add("text", .spgist, .text)
    add("range", .spgist, .anyRange)
    add("range_inclusion", .brin, .anyRange)
    add("inet_inclusion", .brin, .inet, isDefault: false)
    add("ltree", .btree, .ltree)
    add("hash_ltree", .hash, .ltree)
    add("gist_ltree", .gist, .ltree)
    add("gist__ltree", .gist, .ltreeArray)
    add("gist__int", .gist, .int4Array)
    add("gist__intbig", .gist, .int4Array, isDefault: false)
    add("gin__int", .gin, .int4Array, isDefault: false)
    for type in [SQLType.vector, .halfvec, .sparsevec] { add(type.name, .btree, type) }
    for (name, method, type, isDefault) in distanceClasses { add(name, method, type, isDefault: isDefault) }
    add("cube", .btree, .cube)
    add("gist_cube", .gist, .cube)
    return all
  }()

  /// Throws 42704.
  package static func named(_ name: String, _ method: IndexMethod) throws -> OperatorClass {
    guard let found = all.first(where: { $0.name == name && $0.method == method }) else {
      throw missing(name, method)
    }
    return found
  }

  package static func standard(for type: SQLType, _ method: IndexMethod) -> OperatorClass? {
    let indexed = type.indexedType
    return all.first { $0.isDefault && $0.method == method && ($0.type ?? .anyArray == indexed || $0.type == type) }
  }

  package static func missing(_ name: String, _ method: IndexMethod, hint: String? = nil) -> SQLError {
    SQLError(
      .undefinedObject, "operator class \"\(name)\" does not exist for access method \"\(method.rawValue)\"", hint: hint
    )
  }

  package static func missingDefault(for type: SQLType, _ method: IndexMethod) -> SQLError {
    SQLError(
      .undefinedObject,
      "data type \(type.displayName) has no default operator class for access method \"\(method.rawValue)\"",
      hint: method.isApproximate && (type.isEmbedding || type == .bit)
        ? "Name an operator class, such as \(type.name)_\(type == .bit ? "hamming" : "cosine")_ops."
        : standard(for: type, method)?.provider.map { "Install the extension \($0.rawValue)." })
  }

  package var provider: BuiltInExtension? {
    if let provider = method.provider { return provider }
    if name.hasSuffix("_trgm_ops") { return .trigrams }
    if type == .int4Array { return .intarray }
    return type?.provider ?? (name.hasPrefix("gist_") ? .btreeGist : nil)
  }
  package var storedName: String? { isDefault ? nil : name }

  /// Throws 42804.
  package func check(accepts other: SQLType) throws {
    if other.indexedType == type ?? .anyArray || other == type || other == .citext && provider == .trigrams { return }
    if other == .name && type == .text { return }
    throw SQLError(.datatypeMismatch, "operator class \"\(name)\" does not accept data type \(other.displayName)")
  }
}

extension SQLType {
  /// Returns the OID of PostgreSQL's operator for two values of this type.
  package func builtInOperator(_ symbol: String) -> OID? {
    let operand = indexedType.baseOID
    return PostgresBuiltins.operators(named: symbol).first { $0.left == operand && $0.right == operand }?.oid
  }

  /// Whether the type has an operator class for B-trees, but none for hashes.
  package var isOnlyOrdered: Bool { isEmbedding || self == .cube }

  /// The type whose operators and operator classes this type uses.
  package var indexedType: SQLType {
    if element != nil { return .anyArray }
    if hasRanges { return isMultirange ? .anyMultirange : .anyRange }
    if isEnum { return .anyEnum }
    if isComposite { return .record }
    return isOID ? .oid : self == .varchar ? .text : self == .cidr ? .inet : base
  }
}

extension IndexMethod {
  /// The extension without which the method does not exist.
  package var provider: BuiltInExtension? { isApproximate ? .vector : nil }

  /// The operators that are typically used with an inverted index, and hold for few rows.
  package static let invertedOperators = [
    "@>", "&&", "-|-", "?", "?|", "?&", "@?", "@@", "@@@", "%", "<%", "%>", "<<%", "%>>",
  ]
}
