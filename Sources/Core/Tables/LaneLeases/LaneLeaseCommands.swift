import FSEncoding
import FSPrimitives
import FSStore

/// The system shard's commands about the leases of lanes, which they own.
struct LaneLeaseCommands {
  let area: StagingArea

  private var systemRows: SystemRows { SystemRows(area: area) }

  func laneLease(_ reader: inout ByteReader, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    guard let command = try? LaneLeaseCommand(from: &reader), reader.isAtEnd, area.catalog.isSystemCatalog else {
      return .malformed
    }
    let existing = area.catalog.laneLeases.first { $0.holder == command.holder }
    switch command.action {
    case .renew:
      if let existing, existing.renewedAt >= command.renewedAt { break }
      let lease = LaneLease(id: existing?.id ?? version, holder: command.holder, renewedAt: command.renewedAt)
      try systemRows.stagePut(SystemTables.settings, [.string(lease.settingName)], [.json(lease.settingValue)], version)
      area.stage(.laneLeaseSet(lease))
    case .expire:
      guard let existing, existing.renewedAt == command.renewedAt else { break }
      try systemRows.stageDelete(SystemTables.settings, [.string(existing.settingName)], version)
      area.stage(.laneLeaseExpired(existing.id))
    }
    return .laneLeaseApplied
  }
}
