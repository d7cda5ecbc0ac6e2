import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// A command of the system shard that sets or resets a cluster setting.
///
///     setting 1 | 0              reset
///     setting 1 | 1 | value 8    set
///
/// The value is stored in the row `setting_NAME` of `fs_settings`, as a JSON string in the form of `ClusterSetting.format`.
package struct SettingCommand: Equatable, Sendable {
  package let setting: ClusterSetting
  /// Nil resets the setting.
  package let value: UInt64?

  package init(_ setting: ClusterSetting, _ value: UInt64?) {
    precondition(value.map(setting.accepts) ?? true, "the value of a setting is validated before it is proposed")
    self.setting = setting
    self.value = value
  }

  package func encode(into writer: inout ByteWriter) {
    writer.write(setting.rawValue)
    writer.write(UInt8(value == nil ? 0 : 1))
    if let value { writer.write(value) }
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    guard let setting = ClusterSetting(rawValue: try reader.read()) else { throw .invalid("an unknown setting") }
    let flag: UInt8 = try reader.read()
    let value: UInt64? = flag == 1 ? try reader.read(UInt64.self) : nil
    guard value.map(setting.accepts) ?? (flag == 0) else { throw .invalid("an invalid value of a setting") }
    self.init(setting, value)
  }

  /// Reads a row of `fs_settings`. Returns nil if the row is not that of a cluster setting.
  init?(rowName: [UInt8], json: [UInt8]) {
    guard let setting = ClusterSetting.allCases.first(where: { rowName.elementsEqual($0.rowName.utf8) }),
      let value = try? setting.parse(String(decoding: json.dropFirst().dropLast(), as: UTF8.self))
    else { return nil }
    self.init(setting, value)
  }
}

extension ClusterSetting {
  fileprivate var rowName: String { "setting_" + name }
}

/// Applies `SettingCommand`, and owns the rows of the cluster settings.
struct SettingCommands {
  let area: StagingArea

  func setting(_ reader: inout ByteReader, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    // A later release may have more settings or wider ranges, so a command that cannot be decoded must not be skipped.
    guard let command = try? SettingCommand(from: &reader) else { return .unknownCommand }
    guard area.catalog.isSystemCatalog, reader.isAtEnd else { return .malformed }
    guard area.catalog.clusterSettings[command.setting] != command.value else { return .settingApplied }
    let rows = SystemRows(area: area)
    let key = [Value.string(command.setting.rowName)]
    if let value = command.value {
      let json = Array("\"\(command.setting.format(value))\"".utf8)
      try rows.stagePut(SystemTables.settings, key, [.json(json)], version)
    } else {
      try rows.stageDelete(SystemTables.settings, key, version)
    }
    area.stage(.settingChanged(command))
    return .settingApplied
  }
}
