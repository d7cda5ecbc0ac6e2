import FSPrimitives
import FSStore
import Testing

@testable import FSSchema
@testable import FSTables

@Suite struct ClusterSettingTests {
  private static let texts = [
    "0", "1", "9", "10", "on", "off", "auto", "99ms", "100ms", "1500ms", "1s", "2s", "2001ms", "0s", "90s", "5m",
    "168h",
    "169h", "1000", "63MiB", "64MiB", "1024TiB", "1025TiB", "1MiB/s", "16GiB/s", "17GiB/s", "-1", "",
  ]

  /// Applies a command, and returns the settings that a restart would load.
  private func apply(_ command: SettingCommand, to shard: inout Shard) throws -> ClusterSettings {
    let result = try shard.apply { (writer) throws(Rejection) in writer.setting(command) }
    #expect(result == .settingApplied)
    let restored = ShardMachine(shard: shardID)
    shard.disk.run { (store) throws(PrepareFailure) in
      do throws(PageMissing) { try restored.restore(store) } catch { throw .missing(error) }
    }
    #expect(restored.catalog.clusterSettings == shard.machine.catalog.clusterSettings)
    return restored.catalog.clusterSettings
  }

  @Test(arguments: ClusterSetting.allCases) func everyValidValueIsStoredExactly(setting: ClusterSetting) throws {
    var shard = Shard(newestVersion: .third)
    let values = Self.texts.compactMap { try? setting.parse($0) }
    #expect(values.count >= 2 && values.count < Self.texts.count)
    for value in values { #expect(try apply(SettingCommand(setting, value), to: &shard)[setting] == value) }
    for _ in 0..<2 { #expect(try apply(SettingCommand(setting, nil), to: &shard) == ClusterSettings()) }
  }

  @Test func valuesOutsideTheirRangesAreRejected() {
    func valid(_ setting: ClusterSetting) -> [String] { Self.texts.filter { (try? setting.parse($0)) != nil } }
    #expect(valid(.electionTimeout) == ["100ms", "1500ms", "1s", "2s"])
    #expect(valid(.replicas) == ["1", "9"])
    #expect(valid(.idleSessionTimeout) == ["off", "1s", "2s", "90s", "5m", "168h"])
    #expect(!ClusterSetting.transactionSize.accepts(0) && ClusterSetting.transactionSize.accepts(64 << 10))
    #expect(valid(.databaseShardSize) == ["auto", "64MiB", "1024TiB"])
    #expect(valid(.catchUpRate) == ["1MiB/s", "16GiB/s"])
  }

  @Test func settingsHaveTheirGoldenBytes() {
    var writer = CommandWriter()
    writer.setting(SettingCommand(.replicas, 5))
    #expect(writer.bytes == [1, 94, 2, 1, 5, 0, 0, 0, 0, 0, 0, 0])
    writer = CommandWriter()
    writer.setting(SettingCommand(.electionTimeout, nil))
    #expect(writer.bytes == [1, 94, 1, 0])
    let row = SettingCommand(rowName: Array("setting_election-timeout".utf8), json: Array(#""750ms""#.utf8))
    #expect(row == SettingCommand(.electionTimeout, 750_000_000))
  }
}
