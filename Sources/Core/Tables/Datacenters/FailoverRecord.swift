import FSEncoding
import FSPrimitives
import FSSchema

/// This cluster's part in automatic failover (Docs/Decisions/0118). It is a part of the `LinkRecord`,
/// and is never sent to the other cluster.
package struct FailoverRecord: Hashable, Sendable {
  /// The cluster at the third site.
  package struct Witness: Hashable, Sendable {
    package var clusterID: String
    /// The URLs of its nodes.
    package var endpoints: [String]
    /// The certificate of its node CA, in PEM.
    package var authority: String
    /// The token of a role that can read and write `table`.
    package var token: String

    /// The witness's table, which has one row for each link.
    package static let table = "failover"
    /// The JSON with which that table is created.
    package static let tableDescription = """
      {"name":"\(table)","primary_key":["link"],"columns":[{"name":"link","type":"text"},\
      {"name":"primary_cluster","type":"text"},{"name":"epoch","type":"int64"},{"name":"standby_behind","type":"bool"},\
      {"name":"attempt","type":"int64","nullable":true},{"name":"previous_cluster","type":"text","nullable":true},\
      {"name":"previous_epoch","type":"int64","nullable":true}]}
      """
    package static let tokenBytesMax = 8 << 10

    package init(clusterID: String, endpoints: [String], authority: String, token: String) {
      self.clusterID = clusterID
      self.endpoints = endpoints
      self.authority = authority
      self.token = token
    }

    /// Returns the key of the row for the link between the clusters with these IDs, in either order.
    package static func key(_ one: String, _ other: String) -> String { "\(min(one, other))-\(max(one, other))" }
  }

  package enum Stage: UInt8, Sendable {
    /// A primary obtains leases, but does not need them yet. A standby waits to hear that its primary does.
    case starting = 1
    case active
    /// A primary still needs its lease, until it is certain that the standby cannot promote itself.
    case stopping
  }

  /// An attempt to become the primary. A candidate renews no lease.
  package enum Candidacy: UInt8, Sendable {
    case automatic = 1
    case manual
  }

  package var witness: Witness
  /// The lag beyond which the standby must not promote itself.
  package var maxDataLoss: Nanoseconds
  package var stage = Stage.starting
  package var candidacy: Candidacy?

  /// How long a primary may use a lease, from when it has requested it.
  package static let leaseTime = Nanoseconds.seconds(5)
  /// The measured lag of an idle link is up to about two seconds.
  package static let dataLossRange = Nanoseconds.seconds(3)...Nanoseconds.seconds(3600)

  package init(witness: Witness, maxDataLoss: Nanoseconds) {
    self.witness = witness
    self.maxDataLoss = maxDataLoss
  }

  func encode(into writer: inout ByteWriter) {
    writer.writeSized(witness.clusterID)
    writer.writeList(witness.endpoints) { $0.writeSized($1) }
    writer.writeSized(witness.authority)
    writer.writeSized(witness.token)
    writer.write(maxDataLoss.rawValue)
    writer.write(stage.rawValue)
    writer.write(candidacy?.rawValue ?? 0)
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    let id = try reader.readText(limit: 64)
    let endpoints = try reader.readList(0...TableLimits.nodesMax) { (reader) throws(DecodeError) in
      try reader.readText(limit: TableLimits.addressBytesMax)
    }
    witness = Witness(
      clusterID: id, endpoints: endpoints, authority: try reader.readText(limit: LinkRecord.Peer.authorityBytesMax),
      token: try reader.readText(limit: Witness.tokenBytesMax))
    maxDataLoss = Nanoseconds(try reader.read())
    guard Self.dataLossRange.contains(maxDataLoss), let stage = Stage(rawValue: try reader.read()) else {
      throw .invalid("an invalid failover record")
    }
    self.stage = stage
    candidacy = Candidacy(rawValue: UInt8(try reader.readCount(0...2)))
  }
}
