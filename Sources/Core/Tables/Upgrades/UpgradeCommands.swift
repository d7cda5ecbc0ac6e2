import FSEncoding
import FSPrimitives
import FSStore

/// The system shard's commands about the cluster version, which they own. The version never decreases.
struct UpgradeCommands {
  let area: StagingArea
  /// The newest cluster version that this binary supports. Later commands are unknown to it.
  let newestVersion: ClusterVersion

  private var systemRows: SystemRows { SystemRows(area: area) }

  func upgrade(_ reader: inout ByteReader, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    // A later release may have more of these commands, so one that cannot be decoded must not be skipped.
    guard let command = try? UpgradeCommand(from: &reader), command.requiredVersion <= newestVersion else {
      return .unknownCommand
    }
    guard area.catalog.isSystemCatalog, reader.isAtEnd else { return .malformed }
    switch command {
    case .finalize(let target, let promises, let linkEpoch):
      let isChecked = area.catalog.nodes.allSatisfy {
        $0.isRemoved || promises.contains(.init(node: $0.node, incarnation: $0.incarnation))
      }
      guard target <= area.catalog.clusterVersion || isChecked && linkEpoch == area.catalog.link?.epoch ?? 0 else {
        return .upgradeOutdated
      }
      return try raiseClusterVersion(to: target, version)
    case .record(let target): return try raiseClusterVersion(to: target, version)
    case .setTestNote(let note):
      var json = JSONObjectWriter()
      json.add("note", note)
      try systemRows.stagePut(SystemTables.settings, [.string("test_note")], [.json(json.finish())], version)
      return .upgradeApplied
    }
  }

  private func raiseClusterVersion(to target: ClusterVersion, _ version: Timestamp)
    throws(PrepareFailure) -> CommandResult
  {
    guard target > area.catalog.clusterVersion else { return .upgradeApplied }
    // Even the commands that this binary knows may have another effect from here on.
    guard target <= newestVersion else { return .unknownCommand }
    try systemRows.stagePut(
      SystemTables.settings, [.string(SystemTables.clusterVersionSetting)], [.json(Array(target.description.utf8))],
      version)
    area.stage(.clusterVersionSet(target))
    return .upgradeApplied
  }
}
