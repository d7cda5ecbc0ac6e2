import FSSQLTypes

/// What a user has asked an online rewrite to do.
package enum RewriteRequest: Codable, Sendable, Equatable {
  /// A table, and the name of the column by whose hash its rows are divided.
  package struct Distribution: Codable, Sendable, Equatable {
    package var table: OID
    package var column: String

    package init(table: OID, column: String) {
      self.table = table
      self.column = column
    }
  }

  /// Applies actions of ALTER TABLE that change types or the primary key, such as `ALTER id TYPE bigint`. Without any, the table and
  /// its indexes are only rebuilt.
  case alter(table: OID, actions: String)
  /// Makes each table a hash-partitioned one with this modulus. Partitions with the same remainder share a colocation group.
  case distribute(tables: [Distribution], groups: Int)
  /// Makes each distributed table a plain one again.
  case undistribute(tables: [OID])
  /// Divides one hash partition of a distributed table in two, and the partitions of the other tables in that group too.
  case splitGroup(table: OID, modulus: Int, remainder: Int)
  /// Gives the rows with one value of the distribution column a group of their own, in all tables that share that value's group.
  /// The value is in the text format of the column's type.
  case isolate(table: OID, value: String)
}
