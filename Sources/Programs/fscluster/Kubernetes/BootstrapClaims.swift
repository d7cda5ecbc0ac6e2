import FSPrimitives
import FSRaft

/// Decides whether an empty volume may become an initial voter.
///
/// Each of the first three pods stores a random incarnation on its volume and then publishes it in the state ConfigMap,
/// with a compare-and-swap. The third claim completes the set, which never changes afterwards. A pod formats its volume
/// as an initial voter only if the complete set contains the incarnation on that volume.
///
/// A volume that holds a node never makes a claim. A cluster therefore forms only from three empty volumes, even if the
/// ConfigMap is lost.
struct BootstrapClaims {
  enum Decision: Equatable {
    /// Publish the volume's incarnation. It may replace the claim of an earlier volume, which was never formatted.
    case claim
    /// Wait for the claims of the pods with these ordinals.
    case wait(for: [Int])
    case format(initialVoters: [Member])
    /// The cluster was formed without this volume.
    case join
  }

  /// The entry that every agent keeps in the ConfigMap. It prevents new claims after the old ones were deleted.
  static let formedKey = "formed"

  static func key(of ordinal: Int) -> String { "initial-voter-\(ordinal)" }

  /// The entries of the state ConfigMap.
  let entries: [String: String]

  func decide(ordinal: Int, incarnation: Incarnation) -> Decision {
    let ordinals = 0..<Pod.initialVoterCount
    let isClaimed = claim(of: ordinal)?.incarnation == incarnation
    let missing = ordinals.filter { claim(of: $0) == nil }
    if missing.isEmpty { return isClaimed ? .format(initialVoters: ordinals.compactMap { claim(of: $0) }) : .join }
    guard entries[Self.formedKey] == nil, ordinals.contains(ordinal) else { return .join }
    return isClaimed ? .wait(for: missing) : .claim
  }

  private func claim(of ordinal: Int) -> Member? {
    guard let digits = entries[Self.key(of: ordinal)], let incarnation = Incarnation(digits: digits) else { return nil }
    return Member(node: Pod.initialVoter(at: ordinal), incarnation: incarnation)
  }
}
