import FSAPI
import FSNode
import FSTables

extension Server {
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
