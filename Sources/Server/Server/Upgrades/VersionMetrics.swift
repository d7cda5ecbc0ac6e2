import FSAPI
import FSNode

/// The metrics of the cluster version, and of the versions that this binary supports.
struct VersionMetrics {
  let node: Node

  func addVersions(_ page: inout Exposition) {
    let claim = node.versionClaim
    page.gauge("cluster_version", "The cluster version, as far as this node knows.", UInt64(claim.finalized.rawValue))
    page.gauge(
      "oldest_supported_version", "The oldest cluster version that this binary supports.",
      UInt64(claim.supported.oldest.rawValue))
    page.gauge(
      "newest_supported_version", "The newest cluster version that this binary supports.",
      UInt64(claim.supported.newest.rawValue))
  }
}
