import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// The system shard's commands that decide who belongs to the cluster. They own the system tables of nodes, used join
/// tokens and revocations.
struct MembershipCommands {
  let area: StagingArea

  private var systemRows: SystemRows { SystemRows(area: area) }

  func setNode(_ reader: inout ByteReader, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    guard let record = nodeRecord(&reader), reader.isAtEnd else { return .malformed }
    guard area.catalog.node(record.node) != nil || area.catalog.nodes.count < TableLimits.nodesMax else {
      return .tooManyNodes
    }
    try systemRows.stagePut(SystemTables.nodes, record.key, record.row, version)
    area.stage(.nodeSet(record))
    return .nodeSet
  }

  private func nodeRecord(_ reader: inout ByteReader) -> NodeRecord? {
    do throws(DecodeError) { return try NodeRecord(command: &reader) } catch { return nil }
  }

  /// Consumes a join token and records its node, atomically.
  func join(_ reader: inout ByteReader, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    guard area.catalog.isSystemCatalog, let node = try? NodeRecord(command: &reader), !node.isRemoved,
      let token = try? reader.readText(limit: JoinRecord.textBytesMax),
      let publicKey = try? reader.readText(limit: JoinRecord.textBytesMax), reader.isAtEnd,
      case let join = JoinRecord(token: token, node: node.node, incarnation: node.incarnation, publicKey: publicKey),
      join.isWellFormed
    else { return .malformed }
    guard area.catalog.join(token) == nil, area.catalog.node(node.node) == nil,
      !area.catalog.nodes.contains(where: { !$0.isRemoved && $0.address == node.address })
    else { return .joinRejected }
    guard area.catalog.nodes.count < TableLimits.nodesMax else { return .tooManyNodes }
    try systemRows.stagePut(SystemTables.nodes, node.key, node.row, version)
    try systemRows.stagePut(SystemTables.joins, join.key, join.row, version)
    area.stage(contentsOf: [.nodeSet(node), .joined(join)])
    return .nodeSet
  }

  func revoke(_ reader: inout ByteReader, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    guard let (revocation, expires) = revocation(&reader), reader.isAtEnd else { return .malformed }
    try systemRows.stagePut(
      SystemTables.revoked, [.string(revocation.kind.name), .string(revocation.serial)],
      [expires.map { .timestamp($0) } ?? .null], version)
    area.stage(.revoked(revocation))
    return .revoked
  }

  private func revocation(_ reader: inout ByteReader) -> (Revocation, DateTime?)? {
    do throws(DecodeError) {
      guard let kind = Revocation.Kind(rawValue: try reader.read()) else { return nil }
      let expires = DateTime(microseconds: try reader.read())
      let serial = try reader.readText(limit: TableLimits.serialBytesMax)
      guard !serial.isEmpty else { return nil }
      if expires.microseconds == .min { return (Revocation(kind, serial), nil) }
      return expires.isPrintable ? (Revocation(kind, serial), expires) : nil
    } catch { return nil }
  }
}
