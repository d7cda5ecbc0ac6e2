import FoundationEssentials

import struct FSTables.ClusterVersion
import struct FSTables.VersionRange

extension VersionRange {
  /// The range of this program, and of the `filestored` that was installed with it.
  package static let installed: VersionRange =
    ProcessInfo.processInfo.environment[testVariable] == "on" ? .nextRelease : .release
}

extension Cluster {
  /// Returns the cluster version, as far as the responding node knows.
  package func clusterVersion() throws(CommandError) -> ClusterVersion {
    struct Response: Decodable {
      var version: UInt16
      enum CodingKeys: String, CodingKey { case version = "cluster_version" }
    }
    return ClusterVersion(try decode(Response.self, "/v1/cluster").version)
  }

  /// Returns the cluster version from a linearizable read. Throws unless the installed programs support it.
  @discardableResult package func supportedClusterVersion() throws(CommandError) -> ClusterVersion {
    struct Setting: Decodable { var value: UInt16 }
    let path = "/v1/tables/fs_settings/rows/cluster_version"
    var version = ClusterVersion.first
    if let row = try call(.get, path, tolerated: ["row-not-found"]) {
      version = ClusterVersion(try Self.decode(Setting.self, row.body, of: path).value)
    }
    guard VersionRange.installed.contains(version) else {
      throw .usage(
        "the cluster is at version \(version), but this release supports \(VersionRange.installed)",
        next: version < VersionRange.installed.oldest
          ? "\(VersionRange.finalizeFirstAdvice)." : "Install the release that the cluster's nodes run.")
    }
    return version
  }

  /// Throws unless both this program and the cluster can hold the data of a backup that was taken at `version`. Backups of all
  /// earlier versions remain readable.
  package func checkRestore(from version: ClusterVersion) throws(CommandError) {
    let current = try supportedClusterVersion()
    guard version <= current else {
      throw .usage(
        "the backup was taken at cluster version \(version), but the cluster is at version \(current)",
        next: "Upgrade the cluster, and run `fscluster upgrade finalize`.")
    }
  }
}
