/// The values of `filestore.shard_by`, which chooses the colocation group of a new table (Docs/Decisions/0204).
package enum ShardBy: String, Sendable {
  case database, partition, schema

  package static let parameterName = "filestore.shard_by"
  /// The parameter that limits the schemas and bounds with a group of their own.
  package static let limitName = "filestore.max_groups"
  static let defaultLimit = 128
  /// Together with the shared groups, these stay below the number of shards that one transaction can write.
  static let limits = 0...1_024
}
