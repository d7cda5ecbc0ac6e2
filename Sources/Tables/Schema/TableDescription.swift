/// A table's id, never used again. System tables have fixed ones below 100.
@usableFromInline package struct TableID: Hashable, Comparable, Sendable, CustomStringConvertible {
  @usableFromInline package var rawValue: UInt32
  @inlinable package init(_ rawValue: UInt32) { self.rawValue = rawValue }
  @inlinable package static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
  @inlinable package var description: String { "table \(rawValue)" }
  /// The first id that a user's table can have.
  package static let firstOfUsers = TableID(100)
  package var isSystem: Bool { self < TableID.firstOfUsers }
}

/// One column. Its id stays when others come and go; it is what stored patches name.
package struct Column: Hashable, Sendable {
  package var id: UInt16
  package var name: String
  package var type: ColumnType
  package var nullable: Bool
  /// What a missing value becomes; null when nothing is said. Only nullable columns have one.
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

/// What a table is. Valid by construction: `parse`, `decode` and the system tables are the only ways to make one.
///
/// Invariants: column ids and names are unique, ids are below `nextColumn`; the primary key names at least one column,
/// each once, none of them nullable, json or float64; a default has its column's type.
package struct TableDescription: Hashable, Sendable {
  package var id: TableID
  package var name: String
  /// Raised by each schema change; 1 when created.
  package var schema: UInt32
  package var columns: [Column]
  /// Column ids in key order.
  package var primaryKey: [UInt16]
  /// The id that the next column will get.
  package var nextColumn: UInt16
  /// Its keys begin with a hash of their first value (Keys/KeyHash.swift).
  package var isHashed = false
  /// Of a hashed table: so many equal parts have shards of their own.
  package var shards: UInt32 = 1
  /// Of each of its shards, as far as there are nodes.
  package var replicas: UInt32 = 3
  /// Its shards are split and merged by their size and load.
  package var autoSplits = false

  init(id: TableID, name: String, columns: [Column], primaryKey: [UInt16]) {
    self.id = id
    self.name = name
    schema = 1
    self.columns = columns
    self.primaryKey = primaryKey
    nextColumn = UInt16(columns.count + 1)
  }

  package func index(ofColumn id: UInt16) -> Int? { columns.firstIndex { $0.id == id } }

  /// Compares names by their bytes (see `Name`).
  package static func == (a: Self, b: Self) -> Bool {
    (a.id, Name(a.name), a.schema, a.columns, a.primaryKey) == (b.id, Name(b.name), b.schema, b.columns, b.primaryKey)
      && (a.nextColumn, a.isHashed, a.shards, a.replicas, a.autoSplits)
        == (b.nextColumn, b.isHashed, b.shards, b.replicas, b.autoSplits)
  }
}
