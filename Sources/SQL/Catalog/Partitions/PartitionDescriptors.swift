import FSSQLSyntax
import FSSQLTypes

/// The PARTITION BY clause of a table.
package struct PartitionKey: Codable, Sendable {
  package struct Column: Codable, Sendable {
    /// The id of the table's column, or 0 for an expression.
    package var id: UInt16
    package var expression: StoredExpression?
    package var type: SQLType
    package var modifier: Int32
    /// The collation under which values are compared with bounds. Nil for the default one.
    package var collation: Collation?
    /// Set if the bounds are compared by their collation keys.
    package var collator: CollatorIdentity?

    package init(id: UInt16, expression: StoredExpression?, type: SQLType, modifier: Int32, collation: Collation?) {
      self.id = id
      self.expression = expression
      self.type = type
      self.modifier = modifier
      self.collation = collation
    }
  }

  package var strategy: PartitionStrategy
  /// Never empty. A list has exactly one.
  package var columns: [Column]

  package init(strategy: PartitionStrategy, columns: [Column]) {
    self.strategy = strategy
    self.columns = columns
  }

  package var types: [SQLType] { columns.map { $0.type } }
  package var expressions: [StoredExpression] { columns.compactMap { $0.expression } }
  /// The ids of the columns from which the key is computed.
  package var usedColumns: [UInt16] { columns.flatMap { $0.expression?.columns ?? [$0.id] } }

  /// The key as an index without storage, so that it can be bound and printed like one.
  package var asIndex: IndexDescriptor {
    let keys = columns.map { IndexDescriptor.Column(id: $0.id, expression: $0.expression, collation: $0.collation) }
    return IndexDescriptor(oid: 0, name: "", columns: keys, isUnique: false)
  }

  package func mappingTypes(_ transform: (SQLType) throws -> SQLType) rethrows -> PartitionKey {
    var key = self
    for position in columns.indices { key.columns[position].type = try transform(columns[position].type) }
    return key
  }

  /// Throws XX001 unless the bound fits this key.
  package func decode(_ bound: PartitionBound<[UInt8]>) throws -> PartitionBound<Datum> {
    switch (bound, strategy) {
    case (.default, .list), (.default, .range): break
    case (.list(let values), .list) where !values.isEmpty: break
    case (.range(let from, let to), .range) where from.count == columns.count && to.count == columns.count: break
    case (.hash(let modulus, let remainder), .hash) where 0 <= remainder && remainder < modulus: break
    default: throw SQLError.invalidCatalog
    }
    return try bound.map { try StoredFormat.parse($0, as: columns[$1].type) }
  }

  package func encode(_ bound: PartitionBound<Datum>) throws -> PartitionBound<[UInt8]> {
    try bound.map { (value: Datum, column: Int) -> [UInt8] in
      var bytes: [UInt8] = []
      try StoredFormat.append(value, as: columns[column].type, to: &bytes)
      // Functions can compute values that input would reject. Such a bound would make the whole table unreadable.
      _ = try StoredFormat.parse(bytes, as: columns[column].type)
      return bytes
    }
  }
}

/// One column of the lower or upper end of a range partition.
package enum PartitionLimit<Value: Sendable & Equatable>: Sendable, Equatable {
  case minimum
  case finite(value: Value)
  case maximum
}

/// The keys that a partition holds. `Value` is a `Datum` other than null, or its `StoredFormat`.
package enum PartitionBound<Value: Sendable & Equatable>: Sendable, Equatable {
  /// All keys that no other partition holds.
  case `default`
  /// Nil stands for null.
  case list(values: [Value?])
  /// Includes `from` and excludes `to`, which have one limit for each column of the key. It holds no key with a null.
  case range(from: [PartitionLimit<Value>], to: [PartitionLimit<Value>])
  case hash(modulus: Int, remainder: Int)

  /// Transforms each value. The second argument is the position of its column in the key.
  package func map<Other>(_ transform: (Value, Int) throws -> Other) rethrows -> PartitionBound<Other> {
    switch self {
    case .default: return .default
    case .hash(let modulus, let remainder): return .hash(modulus: modulus, remainder: remainder)
    case .list(let values): return .list(values: try values.map { value in try value.map { try transform($0, 0) } })
    case .range(let from, let to): return .range(from: try Self.map(from, transform), to: try Self.map(to, transform))
    }
  }

  private static func map<Other>(_ limits: [PartitionLimit<Value>], _ transform: (Value, Int) throws -> Other) rethrows
    -> [PartitionLimit<Other>]
  {
    try limits.indices.map { (column: Int) -> PartitionLimit<Other> in
      switch limits[column] {
      case .minimum: return .minimum
      case .finite(let value): return .finite(value: try transform(value, column))
      case .maximum: return .maximum
      }
    }
  }
}

extension PartitionLimit: Codable where Value: Codable {}
extension PartitionBound: Codable where Value: Codable {}

/// What makes a table a partition. The parent does not list its partitions, so its descriptor does not grow with them.
package struct PartitionLink: Codable, Equatable, Sendable {
  package var parent: OID
  package var bound: PartitionBound<[UInt8]>

  /// The number of ancestors that a partition can have.
  package static let depthMax = 32

  package init(parent: OID, bound: PartitionBound<[UInt8]>) {
    self.parent = parent
    self.bound = bound
  }
}
