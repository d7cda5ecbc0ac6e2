import FSSQLTypes

/// The ids that a partitioned table has for the columns of a partition below it.
///
/// Within one catalog, these columns have the same names. Later only the ids identify them, because a name can pass to another column.
package struct AncestorColumns: Codable, Sendable {
  /// The partitioned table.
  package let table: OID
  /// One for each column of the partition, in the partition's order.
  package let ids: [UInt16]

  /// Both descriptors must be from one catalog. Returns nil if the ancestor lacks one of the partition's columns.
  package init?(of partition: TableDescriptor, in ancestor: TableDescriptor) {
    guard let positions = try? ancestor.positions(ofColumnsOf: partition) else { return nil }
    table = ancestor.oid
    ids = positions.map { ancestor.columns[$0].id }
  }
}
