import FSEncoding
import FSTables

/// A call about the cluster version (Docs/Decisions/0066). The node that receives it handles it.
package enum UpgradeCall: Equatable, Sendable {
  /// Replies with the versions of the cluster and its nodes, and with what prevents finalizing, as JSON.
  case status
  /// Raises the cluster version to the newest one that a node supports, and replies like `status`.
  case finalize
  /// Proposes `UpgradeCommand.setTestNote`. Only a node with `VersionRange.nextRelease` knows this call.
  case setTestNote(String)
}

/// What a node or a cluster tells another one about its versions before they exchange data.
package struct VersionClaim: Equatable, Sendable {
  /// The range of the sender's binary.
  package var supported: VersionRange
  /// The newest version that the sender knows to be final in its cluster.
  package var finalized: ClusterVersion

  package init(supported: VersionRange = .release, finalized: ClusterVersion = .first) {
    (self.supported, self.finalized) = (supported, finalized)
  }

  /// Returns why this node cannot work with a peer of its cluster, or nil if it can. Either may not know yet that the
  /// version was raised, so the higher one counts.
  package func conflict(withPeer peer: VersionClaim) -> String? {
    let version = max(finalized, peer.finalized)
    // Neither binary starts in so old a cluster, so both nodes are new and have yet to learn the version.
    if version < min(supported.oldest, peer.supported.oldest) { return nil }
    for (name, range) in [("the peer", peer.supported), ("this node", supported)] where !range.contains(version) {
      let advice = version < range.oldest ? ". " + VersionRange.finalizeFirstAdvice : ""
      return "the cluster is at version \(version), but the binary of \(name) supports \(range)\(advice)"
    }
    return nil
  }

  /// Returns why the standby that makes this claim cannot follow a primary at `version`, or nil if it can.
  package func conflict(withPrimaryAt version: ClusterVersion) -> String? {
    if finalized < version {
      let advice =
        finalized < VersionRange.release.oldest
        ? VersionRange.finalizeFirstAdvice : "Upgrade the standby's nodes, and run `fscluster upgrade finalize` there"
      return "The primary is at cluster version \(version), but the standby is at version \(finalized). \(advice)."
    }
    guard version < supported.oldest else { return nil }
    return "The primary is at cluster version \(version), but the standby's binary supports \(supported). "
      + "\(VersionRange.finalizeFirstAdvice)."
  }

  package func encode(into writer: inout ByteWriter) {
    supported.encode(into: &writer)
    finalized.encode(into: &writer)
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    (supported, finalized) = (try VersionRange(from: &reader), try ClusterVersion(from: &reader))
  }
}
