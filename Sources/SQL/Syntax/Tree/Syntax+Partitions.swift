/// How a partitioned table assigns rows to its partitions. The raw values are stored in the catalog.
package enum PartitionStrategy: String, Codable, Sendable {
  case range, list, hash
}

extension Syntax {
  /// The clauses PARTITION BY, PARTITION OF and INHERITS of CREATE TABLE.
  package struct Partitioning: Sendable {
    package var key: (strategy: PartitionStrategy, columns: [IndexColumn])?
    package var parent: (name: Name, bound: PartitionValues)?
    /// Empty if there is a `key` or a `parent`.
    package var inherited: [Name] = []
  }

  /// FOR VALUES. In a range, MINVALUE and MAXVALUE look like columns.
  package enum PartitionValues: Sendable {
    case `default`
    case list([Expression])
    case range(from: [Expression], to: [Expression])
    case hash(modulus: Int, remainder: Int)
  }

  /// What ALTER TABLE or ALTER INDEX does with a partition.
  package enum PartitionChange: Sendable {
    case attach(PartitionValues)
    case detach(isConcurrent: Bool)
    case finalizeDetach
    case attachIndex
  }
}
