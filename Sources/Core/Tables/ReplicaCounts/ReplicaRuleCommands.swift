import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// The system shard's command about replica rules, which it owns. It is not fenced, because a standby places its own shards.
struct ReplicaRuleCommands {
  let area: StagingArea

  private var systemRows: SystemRows { SystemRows(area: area) }

  func replicaRule(_ reader: inout ByteReader, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    guard let command = try? ReplicaRuleCommand(from: &reader), reader.isAtEnd, area.catalog.isSystemCatalog else {
      return .malformed
    }
    guard command.count != area.catalog.replicaRules[command.subject]?.count else { return .replicaRuleApplied }
    let key: [Value] = [.string(command.subject.settingName)]
    if let count = command.count {
      try systemRows.stagePut(SystemTables.settings, key, [.json(Array(String(count).utf8))], version)
    } else {
      try systemRows.stageDelete(SystemTables.settings, key, version)
    }
    area.stage(.replicaRuleChanged(command))
    return .replicaRuleApplied
  }
}
