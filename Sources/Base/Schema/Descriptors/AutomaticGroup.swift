import FSEncoding

/// A colocation group that `filestore.shard_by` has chosen for a table (Docs/Decisions/0204).
///
/// The group's name follows from this value and the database alone. So two tables with equal values meet in one shard without any
/// record of the group, and a rewrite, a restore or the copy of a template finds the group again.
package struct AutomaticGroup: Codable, Hashable, Sendable {
  /// What the tables of the group have in common.
  package enum Source: Codable, Hashable, Sendable {
    /// The name is the one that the schema had when the group was chosen. The OID separates it from a later schema with that name.
    case schema(oid: UInt32, name: String)
    /// The bound of a partition as text, such as `hash 3 of 12`.
    case bound(text: String)
  }

  package var source: Source
  /// Whether the database had too many groups, so that the source uses one of `sharedCount` groups together with other sources.
  package var isShared: Bool

  /// Part of the stored format: another number would separate new indexes from their tables.
  package static let sharedCount: UInt64 = 64

  package init(_ source: Source, isShared: Bool = false) {
    self.source = source
    self.isShared = isShared
  }

  /// The part of the group's name that distinguishes it within its database.
  package var label: String {
    let own: String =
      switch source {
      case .schema(let oid, let name): "schema \(name) #\(oid)"
      case .bound(let text): text
      }
    guard isShared else { return own }
    let hash: UInt64 = withText(own) { stableHash($0) }
    return "shared \((hash >> 32) % Self.sharedCount)"
  }

  /// Nil for the group of a partition's bound.
  package var schemaOID: UInt32? { if case .schema(let oid, _) = source { oid } else { nil } }
}
