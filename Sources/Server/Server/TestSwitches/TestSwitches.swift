import FSRing

import struct FSTables.VersionRange

/// The environment variables `FS_TEST_…` of a node (Docs/Decisions/0292). No setting has the same effect as any of them.
///
///     variable                effect                                      also requires
///     FS_TEST_FATAL_TRAPS     a trap that was not injected ends the node
///     FS_TEST_VALIDATION      all plans and drops are validated
///     FS_TEST_NEXT_RELEASE    the node plays the next release             the setting `faults`
///     FS_TEST_STALE_CATALOG   statements meet stale catalogs              the marker file
///     FS_TEST_CONSTANTS       sizes and switches get unusual values       the marker file
///     FS_TEST_TRAFFIC_SECONDS the traffic history has this interval       the marker file
///
/// The first two act only if FileStore has a bug. The marker file is in the directory `ca`, which identifies the cluster. Only tests
/// create it.
package struct TestSwitches: Sendable {
  package private(set) var hasFatalTraps = false
  package private(set) var validatesStrictly = false
  private(set) var playsNextRelease = false
  /// A valid argument of `StaleCatalogFaults.init`.
  package private(set) var staleCatalog: String?
  package private(set) var constants = TestConstants()
  private(set) var trafficIntervalSeconds: UInt64?
  /// The variables that are in effect, as `NAME=VALUE`. The value of `FS_TEST_CONSTANTS` is the one that was given.
  private(set) var assignments: [String] = []

  private static let markerName = "for-tests"

  package init() {}

  /// Throws if a value is malformed, or if a variable requires a marker file that does not exist. An empty variable counts as unset.
  package init(
    _ variables: [(name: String, value: String)], for configuration: ServerConfiguration, sql: any SQLProvider.Type
  ) throws(ConfigurationError) {
    for (name, value) in variables where !value.isEmpty {
      do throws(ConfigurationError) {
        if try read(name, value, configuration, sql) { assignments.append("\(name)=\(value)") }
      } catch { throw ConfigurationError(error.lines.map { "environment \(name): \($0)" }) }
    }
    assignments.sort()
  }

  /// Returns whether the variable has an effect.
  private mutating func read(
    _ name: String, _ value: String, _ configuration: ServerConfiguration, _ sql: any SQLProvider.Type
  ) throws(ConfigurationError) -> Bool {
    switch name {
    case "FS_TEST_FATAL_TRAPS" where value == "on": hasFatalTraps = true
    case "FS_TEST_VALIDATION" where value == "on": validatesStrictly = true
    case VersionRange.testVariable where value == "on" && configuration.faults: playsNextRelease = true
    case "FS_TEST_STALE_CATALOG":
      try Self.requireMarker(configuration)
      guard sql.isValid(staleCatalog: value) else {
        throw ConfigurationError("expected unrelated:SEED or related:SEED")
      }
      staleCatalog = value
    case "FS_TEST_CONSTANTS":
      try Self.requireMarker(configuration)
      constants = try TestConstants(value, known: sql.testConstants + NodeConstants.all)
    case "FS_TEST_TRAFFIC_SECONDS":
      try Self.requireMarker(configuration)
      guard let seconds = UInt16(value), seconds > 0 else { throw ConfigurationError("expected 1 to 65535 seconds") }
      trafficIntervalSeconds = UInt64(seconds)
    default: return false
    }
    return true
  }

  private static func requireMarker(_ configuration: ServerConfiguration) throws(ConfigurationError) {
    let path = configuration.ca + "/" + markerName
    guard !FileSystem.exists(path) else { return }
    throw ConfigurationError("this variable is only for clusters of tests, which have the file \(path); unset it")
  }

  /// Whether the node works differently from one in production, even if it has no bug.
  var changesBehavior: Bool {
    playsNextRelease || staleCatalog != nil || !constants.isEmpty || trafficIntervalSeconds != nil
  }
}
