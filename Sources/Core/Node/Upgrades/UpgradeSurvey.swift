import FSEncoding
import FSPrimitives
import FSTables

/// The versions of a cluster, its nodes and its standby at one time, and the rules for finalizing.
struct UpgradeSurvey {
  struct Entry {
    let node: NodeID
    /// The incarnation in the node directory, if the node has a record.
    var incarnation: Incarnation?
    /// Nil if the node has not responded.
    var report: VersionReport?
  }

  enum Standby: Equatable {
    /// The cluster has no standby, or is one.
    case absent
    case switchingOver
    case unreachable
    case at(ClusterVersion)
  }

  var current: ClusterVersion
  var linkEpoch: UInt64
  /// Every node of the node directory and every member, sorted by node.
  var entries: [Entry]
  var standby = Standby.absent

  /// The newest version that any node supports. A node that lacks it has not been upgraded yet.
  var target: ClusterVersion { entries.compactMap(\.report?.supported.newest).reduce(current, max) }

  /// The reasons why the cluster cannot be finalized at `target`, as sentences.
  var blockers: [String] {
    guard target > current else { return [] }
    return entries.compactMap(blocker) + [standbyBlocker].compactMap { $0 }
  }

  private func blocker(_ entry: Entry) -> String? {
    guard let report = entry.report else {
      return "\(entry.node) is not responding. Start it, or remove it with `fscluster remove \(entry.node)`."
    }
    guard entry.incarnation ?? report.incarnation == report.incarnation else {
      return "\(entry.node) is being rebuilt, but still runs on its old data directory. Finish `fscluster join`."
    }
    guard !report.supported.contains(target) else { return nil }
    return "\(entry.node) supports \(report.supported). Restart it with the new binary."
  }

  private var standbyBlocker: String? {
    switch standby {
    case .absent: nil
    case .switchingOver: "A switchover is in progress. Wait until it has ended."
    case .unreachable: "The standby is not responding. Restore it, or remove the link with `fscluster dc unlink`."
    case .at(let version):
      version >= target ? nil : "The standby is at cluster version \(version). Upgrade and finalize it first."
    }
  }

  var json: [UInt8] {
    var json = JSONObjectWriter()
    json.add("cluster_version", current)
    json.add("target_version", target)
    json.add("state", target == current ? "finalized" : blockers.isEmpty ? "ready" : "blocked")
    json.add("blockers", blockers)
    if case .at(let version) = standby { json.add("standby_version", version) }
    json.add("nodes", entries.map(Self.json))
    return json.finish()
  }

  private static func json(_ entry: Entry) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("id", entry.node.description)
    json.add("state", entry.report == nil ? "down" : "up")
    if let report = entry.report {
      json.add("version", report.release)
      json.add(report.supported)
      json.add("required_version", report.promised)
    }
    return json.finish()
  }
}

extension JSONObjectWriter {
  mutating func add(_ name: String, _ version: ClusterVersion) { add(name, UInt64(version.rawValue)) }

  mutating func add(_ supported: VersionRange) {
    add("oldest_supported_version", supported.oldest)
    add("newest_supported_version", supported.newest)
  }
}
