import FSPrimitives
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
    for (name, range) in [("the peer", peer.supported), ("this node", supported)] where !range.contains(version) {
      return "the cluster is at version \(version), but the binary of \(name) supports \(range)"
    }
    return nil
  }

  /// Returns why the standby that makes this claim cannot follow a primary at `version`, or nil if it can.
  package func conflict(withPrimaryAt version: ClusterVersion) -> String? {
    if finalized < version {
      return "The primary is at cluster version \(version), but the standby is at version \(finalized). "
        + "Upgrade the standby's nodes, and run `fscluster upgrade finalize` there."
    }
    guard version < supported.oldest else { return nil }
    return "The primary is at cluster version \(version), but the standby's binary supports \(supported). "
      + "Upgrade the primary, and run `fscluster upgrade finalize` there."
  }

  package func encode(into writer: inout ByteWriter) {
    supported.encode(into: &writer)
    finalized.encode(into: &writer)
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    (supported, finalized) = (try VersionRange(from: &reader), try ClusterVersion(from: &reader))
  }
}
