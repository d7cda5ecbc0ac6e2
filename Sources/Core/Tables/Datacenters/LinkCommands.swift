import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// The system shard's commands for a link between datacenters. They own the link's record.
///
/// The oracle marks the timestamps that it issues while the cluster is fenced, and the mark is part of each log entry.
/// Clients' writes fail in a marked entry, and replicated writes in any other. One command in the system shard therefore
/// stops the writes of all shards at one point in timestamp order.
struct LinkCommands {
  let area: StagingArea

  private var systemRows: SystemRows { SystemRows(area: area) }
  private var tableCommands: TableCommands { TableCommands(area: area) }
  private var subscriptions: SubscriptionCommands { SubscriptionCommands(area: area) }

  /// Whether the command is a client's write of rows. The writes of transactions are checked where they are decoded.
  static func writesRows(_ command: UnsafeRawBufferPointer) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.fenceIgnored.isPlanted { return false }
    #endif
    return command.count > 1
      && [.operation, .batch, .idempotent, .concludeBatch].contains(CommandKind(rawValue: command[1]))
  }

  func link(_ reader: inout ByteReader, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    guard area.catalog.isSystemCatalog, let command = try? LinkCommand(from: &reader) else { return .malformed }
    if case .set(let record) = command {
      guard reader.isAtEnd else { return .malformed }
      guard record.epoch == (area.catalog.link?.epoch ?? 0) + 1, record.phase != .copying || canBecomeStandby else {
        return .linkChanged
      }
      try systemRows.stagePut(SystemTables.link, LinkRecord.key, record.row, version)
      // A standby's changes are not the primary's transactions, so its slots cannot continue if it is promoted again.
      if record.phase.isStandby { try subscriptions.removeSubscriptions(where: { $0.isForSlot }, version) }
      // A failback can bring retired storage back into use, and a full backup has left that out (Docs/Decisions/0312).
      if area.catalog.link?.phase == .reverting, record.phase != .reverting, area.catalog.clusterVersion >= .fourth {
        try subscriptions.raiseChangeHorizon(to: version, version)
      }
      area.stage(.linkSet(record))
      return .linkSet
    }
    guard area.catalog.link?.phase.isStandby == true else { return .linkChanged }
    switch command {
    case .create(let description, let lineage):
      guard let voters = try? InitialPlacement.initialVoters(from: &reader), reader.isAtEnd else { return .malformed }
      guard area.catalog.placement(lineage: lineage) == nil else { return .linkSet }
      return try tableCommands.create(description, on: voters, lineage: lineage, version)
    case .publish(let id, let hasRows): return try publish(id, hasRows: hasRows, version)
    case .drop(let id):
      guard area.catalog.placement(id)?.state == .pending else { return try tableCommands.drop(id, version) }
      return try tableCommands.markDropping(id, version)
    case .set: return .malformed
    }
  }

  /// A first copy would replace the cluster's own tables.
  private var canBecomeStandby: Bool { area.catalog.link?.phase == .copying || area.catalog.userTables.isEmpty }

  private func publish(_ id: TableID, hasRows: Bool, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    guard let table = area.catalog.table(id), var placement = area.catalog.placement(id), placement.state == .pending
    else { return .linkSet }
    guard area.catalog.table(named: table.name) == nil, !area.catalog.isDroppingTable(table.nameBytes) else {
      return .tableDropping
    }
    try systemRows.stageDelete(SystemTables.tables, placement.rowKey(of: table), version)
    placement.state = .ready
    placement.createdAt = version
    try tableCommands.stageState(placement, of: table, version)
    if hasRows { try subscriptions.raiseChangeHorizon(to: version, version) }
    return .linkSet
  }
}
