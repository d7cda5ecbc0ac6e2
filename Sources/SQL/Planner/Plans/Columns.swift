import FSSQLCatalog
import FSSQLTypes

/// A column of a statement's result.
package struct ResultColumn: Equatable, Sendable {
  package var name: String
  package var type: SQLType
  package var modifier: Int32 = -1
  /// The table and the column from which the values come unchanged, or 0.
  package var table: OID = 0
  package var column: UInt16 = 0
  /// Nil for the default collation.
  package var collation: Collation?

  package init(
    name: String, type: SQLType, modifier: Int32 = -1, table: OID = 0, column: UInt16 = 0, collation: Collation? = nil
  ) {
    self.name = name
    self.type = type
    self.modifier = modifier
    self.table = table
    self.column = column
    self.collation = collation
  }

  package static func == (a: Self, b: Self) -> Bool {
    a.name === b.name && a.type == b.type && a.modifier == b.modifier && a.table == b.table && a.column == b.column
      && a.collation == b.collation
  }
}

package struct ColumnInfo {
  package var name: String
  /// The alias of its table.
  package var qualifier: String?
  package var type: SQLType
  package var modifier: Int32
  package var fields: [Field]
  /// The nesting depth of the query that produces it.
  package var depth: Int
  package var origin: (table: OID, column: UInt16)?
  /// Nil for the default collation.
  var collation: Collation?

  package init(
    name: String, qualifier: String? = nil, type: SQLType, modifier: Int32, fields: [Field], depth: Int,
    origin: (table: OID, column: UInt16)? = nil, collation: Collation? = nil
  ) {
    self.name = name
    self.qualifier = qualifier
    self.type = type
    self.modifier = modifier
    self.fields = fields
    self.depth = depth
    self.origin = origin
    self.collation = collation
  }
}
