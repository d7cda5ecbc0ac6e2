/// A table's id, which is never reused. System tables have fixed ids below 100.
@usableFromInline package struct TableID: Hashable, Comparable, Sendable, CustomStringConvertible {
  @usableFromInline package var rawValue: UInt32
  @inlinable package init(_ rawValue: UInt32) { self.rawValue = rawValue }
  @inlinable package static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
  @inlinable package var description: String { "table \(rawValue)" }
  /// The lowest id of a user table.
  @inlinable package static var firstUserTable: TableID { TableID(100) }
  @inlinable package var isSystem: Bool { self < TableID.firstUserTable }
}

/// One column. Its id is stable when other columns are added or removed, and stored patches refer to it.
package struct Column: Hashable, Sendable {
  package var id: UInt16
  package var name: String
  package var type: ColumnType
  package var nullable: Bool
  /// The value used when a row omits the column; null by default. Only nullable columns have a default.
  package var defaultValue: Value

  package init(id: UInt16, name: String, type: ColumnType, nullable: Bool = false, defaultValue: Value = .null) {
    self.id = id
    self.name = name
    self.type = type
    self.nullable = nullable
    self.defaultValue = defaultValue
  }

  /// Compares names by their bytes (see `Name`).
  package static func == (a: Self, b: Self) -> Bool {
    (a.id, Name(a.name), a.type, a.nullable, a.defaultValue) == (b.id, Name(b.name), b.type, b.nullable, b.defaultValue)
  }
}

/// A table's membership in a colocation group, whose tables share one shard until they are detached from it.
///
/// The shard belongs to the group's *parent*, a hidden table without rows (Docs/Decisions/0049).
package struct Colocation: Hashable, Sendable {
  /// The group's name, of 1 to 63 bytes.
  package var group: String
  /// The id is 0 until the table is created.
  package var parent: TableID

  package init(group: String, parent: TableID = TableID(0)) { (self.group, self.parent) = (group, parent) }

  /// Compares names by their bytes (see `Name`).
  package static func == (a: Self, b: Self) -> Bool { (Name(a.group), a.parent) == (Name(b.group), b.parent) }
}

/// A table's schema and options. It is valid by construction: `parse`, `decode` and the system tables are the only ways
/// to create one.
///
/// Invariants: column ids and names are unique, and ids are below `nextColumn`. The primary key has at least one column
/// and no duplicates, and no key column is nullable, json or float64. A default has its column's type.
package struct TableDescription: Hashable, Sendable {
  package var id: TableID
  package var name: String
  /// The schema version, which starts at 1 and increases with each schema change.
  package var schema: UInt32
  package var columns: [Column]
  /// Column ids in key order.
  package var primaryKey: [UInt16]
  /// The id that the next column will get.
  package var nextColumn: UInt16
  /// Whether keys are prefixed with a hash of their first value (Keys/KeyHash.swift).
  package var isHashed = false
  /// The number of equal-sized shards that a hash-partitioned table is divided into. The keys of key-value storage then
  /// start with a `KeyBucket`, and `isHashed` is false.
  package var shards: UInt32 = 1
  /// The stored form of `ownReplicas`. Earlier releases wrote the default for every table that had no other number, so the
  /// default is the table's own choice only with the flag.
  package var replicas = TableDescription.defaultReplicas
  package var ownsDefaultReplicas = false
  /// Whether the table is detached from its shared shard, split and merged automatically by size and load.
  package var autoSplits = true
  package var colocation: Colocation?
  /// The colocation group of the database, for key-value storage that was created outside that group, and for the parent of a
  /// group that such storage has started.
  package var database: String?

  package init(id: TableID, name: String, columns: [Column], primaryKey: [UInt16]) {
    self.id = id
    self.name = name
    schema = 1
    self.columns = columns
    self.primaryKey = primaryKey
    nextColumn = UInt16(columns.count + 1)
  }

  package static var defaultReplicas: UInt32 { 3 }

  /// The number of replicas per shard with which the table was created. Nil if it follows its database.
  package var ownReplicas: UInt32? {
    get { replicas != Self.defaultReplicas || ownsDefaultReplicas ? replicas : nil }
    set {
      replicas = newValue ?? Self.defaultReplicas
      ownsDefaultReplicas = newValue == Self.defaultReplicas
    }
  }

  /// Whether this is the hidden table that owns a colocation group's shard.
  package var isParent: Bool { id.rawValue > 0 && colocation?.parent == id }

  package func index(ofColumn id: UInt16) -> Int? { columns.firstIndex { $0.id == id } }

  /// Compares names by their bytes (see `Name`).
  package static func == (a: Self, b: Self) -> Bool {
    (a.id, Name(a.name), a.schema, a.columns, a.primaryKey) == (b.id, Name(b.name), b.schema, b.columns, b.primaryKey)
      && (a.nextColumn, a.isHashed, a.shards, a.replicas, a.autoSplits, a.colocation)
        == (b.nextColumn, b.isHashed, b.shards, b.replicas, b.autoSplits, b.colocation)
      && a.database == b.database && a.ownsDefaultReplicas == b.ownsDefaultReplicas
  }
}
