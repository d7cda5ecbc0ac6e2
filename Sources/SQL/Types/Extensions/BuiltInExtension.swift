/// An extension that `CREATE EXTENSION` can install. Its code is part of FileStore (Docs/Decisions/0132).
///
/// To add one, append a case, add its functions to `FunctionTable.extensions`, and name it as the `provider` of its types and
/// operator classes. The OIDs follow the order of the cases, which therefore must not change.
package enum BuiltInExtension: String, CaseIterable, Sendable {
  case plpgsql
  case trigrams = "pg_trgm"
  case citext
  case uuid = "uuid-ossp"
  case unaccent
  case btreeGin = "btree_gin"
  case pgcrypto
  case statementStatistics = "pg_stat_statements"
  case btreeGist = "btree_gist"
  case hstore
  case ltree
  case intarray
  case vector
  case cube
  case earthdistance

  package init?(oid: OID) {
    guard let found = Self.allCases.first(where: { $0.oid == oid }) else { return nil }
    self = found
  }

  /// The same in every database, and outside the range of the allocator. `pg_dump` skips an extension with an OID below 16 384.
  package var oid: OID { self == .plpgsql ? 13_561 : 0x5E00_0000 + OID(Self.allCases.firstIndex(of: self) ?? 0) }

  /// The versions that PostgreSQL 15 can install, with the default last. All have the same members here.
  package var versions: [String] {
    switch self {
    case .plpgsql: ["1.0"]
    case .statementStatistics: ["1.10"]
    case .trigrams: ["1.3", "1.4", "1.5", "1.6"]
    case .citext: ["1.4", "1.5", "1.6"]
    case .uuid, .unaccent: ["1.1"]
    case .btreeGin: ["1.0", "1.1", "1.2", "1.3"]
    case .btreeGist: ["1.2", "1.3", "1.4", "1.5", "1.6", "1.7"]
    case .hstore: ["1.4", "1.5", "1.6", "1.7", "1.8"]
    case .pgcrypto: ["1.3"]
    case .ltree: ["1.1", "1.2"]
    case .intarray: ["1.2", "1.3", "1.4", "1.5"]
    case .vector: ["0.8.1"]
    case .cube: ["1.2", "1.3", "1.4", "1.5"]
    case .earthdistance: ["1.1"]
    }
  }

  package var defaultVersion: String { versions[versions.count - 1] }
  /// Whether a role other than a superuser may install it.
  package var isTrusted: Bool { self != .statementStatistics && self != .vector && self != .earthdistance }
  package var isRelocatable: Bool { self != .plpgsql }
  /// The extensions that have to be installed first.
  package var requirements: [BuiltInExtension] { self == .earthdistance ? [.cube] : [] }
  /// Whether release 1.2 lacks it.
  package var needsFourthVersion: Bool { self == .cube || self == .earthdistance }

  /// Whether an extension has an operator with this symbol, which a dump qualifies with the extension's schema. Those on the types of
  /// `ltree`, `intarray`, `vector` and `cube` are recognized by their operands instead.
  package static func hasOperator(_ symbol: String) -> Bool {
    """
    = <> < <= > >= ~ ~* !~ !~* ~~ ~~* !~~ !~~* % <% %> <<% %>> <-> <<-> <->> <<<-> <->>>
    -> - || ? ?| ?& @> <@ #= %% %# #<# #<=# #># #>=# <~> <%> <@>
    """.split(whereSeparator: \.isWhitespace).contains(symbol[...])
  }

  package var summary: String {
    switch self {
    case .plpgsql: "PL/pgSQL procedural language"
    case .trigrams: "similarity of texts, and indexes for LIKE, based on trigrams"
    case .citext: "a string type that ignores case"
    case .statementStatistics: "statistics about the SQL statements that have run"
    case .uuid: "functions that generate UUIDs"
    case .unaccent: "a function and a dictionary that remove accents"
    case .btreeGin: "scalar columns in GIN indexes"
    case .btreeGist: "scalar columns in GiST indexes and exclusion constraints"
    case .hstore: "a type for sets of keys with values"
    case .pgcrypto: "hashes, password hashes and random bytes"
    case .ltree: "a type for paths in a tree"
    case .intarray: "functions, operators and indexes for arrays of integers"
    case .vector: "types and indexes for vectors, with their distances"
    case .cube: "a type for boxes with any number of dimensions"
    case .earthdistance: "distances on the surface of the earth"
    }
  }
}

extension SQLType {
  /// The extension that has to be installed before a statement can name this type.
  package var provider: BuiltInExtension? {
    guard definition == nil, baseOID >= Self.citext.baseOID else { return nil }
    if baseOID >= Self.cube.baseOID { return .cube }
    if baseOID >= Self.vector.baseOID { return .vector }
    if baseOID >= Self.ltree.baseOID { return isOfLtree ? .ltree : .intarray }
    return baseOID < Self.hstore.baseOID ? .citext : .hstore
  }

  /// The name of the type or of its elements, if its extension has several types. A definition stores it beside the extension's OID.
  package var memberName: String? { provider == .ltree || provider == .vector ? (element ?? self).name : nil }
}

extension OID {
  /// The text search configuration `simple`.
  package static let simpleConfiguration: OID = 3_748
}
