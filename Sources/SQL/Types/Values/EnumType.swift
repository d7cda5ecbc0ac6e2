/// The definition of an enum type. A value is stored as the rank of its label, so values sort as integers do.
package struct EnumDescriptor: Codable, Sendable {
  package struct Label: Codable, Sendable {
    package var name: String
    package var rank: Int64

    package init(name: String, rank: Int64) {
      self.name = name
      self.rank = rank
    }
  }

  package var oid: OID
  package var schema: OID
  package var name: String
  package var owner: String
  /// Sorted by rank. Ranks start far apart, which leaves space for labels in between.
  package var labels: [Label] = []
  package var comment: String?

  package init(oid: OID, schema: OID, name: String, owner: String, labels: [Label] = [], comment: String? = nil) {
    self.oid = oid
    self.schema = schema
    self.name = name
    self.owner = owner
    self.labels = labels
    self.comment = comment
  }

  package static let rankDistance: Int64 = 1 << 40
  package static let labelsMax = 10_000

  /// The labels' values of `pg_enum.enumsortorder`. The original labels have 1, 2 and so on, and one that was added
  /// between two others has their mean. If a `real` cannot tell two of them apart, all labels are numbered again.
  package var sortOrders: [Float] {
    let orders = labels.map { Float(Double($0.rank) / Double(Self.rankDistance) + 1) }
    return zip(orders, orders.dropFirst()).allSatisfy(<) ? orders : labels.indices.map { Float($0 + 1) }
  }
}

/// An enum type in one version of the catalog.
@usableFromInline package final class EnumType: Sendable {
  package let descriptor: EnumDescriptor
  package let schemaName: String
  // These are never iterated.
  private let ranks: [[UInt8]: Int64]
  private let labels: [Int64: [UInt8]]

  package init(_ descriptor: EnumDescriptor, schemaName: String) {
    self.descriptor = descriptor
    self.schemaName = schemaName
    ranks = Dictionary(descriptor.labels.map { (Array($0.name.utf8), $0.rank) }) { first, _ in first }
    labels = Dictionary(descriptor.labels.map { ($0.rank, Array($0.name.utf8)) }) { first, _ in first }
  }

  package var qualifiedName: String { Quoting.identifier(schemaName) + "." + Quoting.identifier(descriptor.name) }
  var displayName: String {
    descriptor.schema == OID.publicSchema ? Quoting.identifier(descriptor.name) : qualifiedName
  }

  /// Throws 22P02 if there is no such label.
  func value(of label: [UInt8]) throws -> Datum {
    guard let rank = ranks[label] else {
      throw SQLError(
        .invalidTextRepresentation, "invalid input value for enum \(displayName): \"\(String(utf8: label))\"")
    }
    return .int(rank)
  }

  /// Throws 40001 for a value that was added after this version of the catalog.
  func label(of rank: Int64) throws -> [UInt8] {
    guard let label = labels[rank] else {
      throw SQLError(.serializationFailure, "enum \(displayName) was changed concurrently")
    }
    return label
  }
}
