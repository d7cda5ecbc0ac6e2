import FSEncoding
import FSSchema
import FSTables

/// The witness's record of a link, and the rules for changing it. Every change is a compare-and-set.
struct WitnessRecord: Equatable {
  /// A change of roles whose cluster has not yet renewed a lease, and may still abandon it.
  struct Claim: Equatable {
    /// The epoch of the claimant's `LinkRecord`. Once that record has changed in any other way, the attempt cannot succeed.
    var attempt: UInt64
    var previousPrimary: String
    var previousEpoch: UInt64
  }

  /// The ID of the only cluster that can renew a lease, and the link's term in which it can.
  var primary: String
  var epoch: UInt64
  /// Whether the other cluster must not promote itself.
  var isStandbyBehind: Bool
  var claim: Claim?

  static let missing = "The witness has no record of this link. Run `fscluster dc witness` again."
  static let behind = "The standby is not known to be within max-data-loss, and will not promote itself."

  /// Explains a record that does not match the reader's view of the roles.
  var mismatch: String {
    "The witness has cluster \(primary) as the primary in term \(epoch). If that is wrong, run `fscluster dc witness` again."
  }

  func names(_ cluster: String, in term: UInt64) -> Bool { primary == cluster && epoch == term }

  /// Returns why the standby with this link cannot promote itself, or nil if it can once the leases have expired.
  func obstacleToFailover(of link: LinkRecord) -> String? {
    guard primary == link.peer?.clusterID, epoch == link.term else { return mismatch }
    return isStandbyBehind ? Self.behind : nil
  }

  func isClaimed(by cluster: String, with link: LinkRecord) -> Bool {
    primary == cluster && claim?.attempt == link.epoch
  }

  /// Returns the record that makes a cluster the primary, or nil if the witness knows of a later change of roles.
  func claimed(by cluster: String, with link: LinkRecord) -> WitnessRecord? {
    let base = withoutAbandonedClaim(of: cluster, with: link) ?? self
    guard base.epoch < link.termAfterPromotion else { return nil }
    let claim = Claim(attempt: link.epoch, previousPrimary: base.primary, previousEpoch: base.epoch)
    return WitnessRecord(primary: cluster, epoch: link.termAfterPromotion, isStandbyBehind: true, claim: claim)
  }

  /// Returns the record that undoes a cluster's abandoned claim, or nil if there is no such claim.
  func withoutAbandonedClaim(of cluster: String, with link: LinkRecord) -> WitnessRecord? {
    guard primary == cluster, let claim, claim.attempt < link.epoch, link.term < epoch, link.phase != .promoting else {
      return nil
    }
    return WitnessRecord(primary: claim.previousPrimary, epoch: claim.previousEpoch, isStandbyBehind: true)
  }
}

// MARK: The row of `FailoverRecord.Witness.table`

extension WitnessRecord {
  var json: [UInt8] {
    var json = JSONObjectWriter()
    json.add("primary_cluster", primary)
    json.add("epoch", epoch)
    json.add("standby_behind", json: JSONValue.bool(isStandbyBehind).bytes)
    if let claim {
      json.add("attempt", claim.attempt)
      json.add("previous_cluster", claim.previousPrimary)
      json.add("previous_epoch", claim.previousEpoch)
    }
    return json.finish()
  }

  /// Returns nil if the row is malformed.
  init?(json: [UInt8]) {
    guard let row = try? JSONValue.parse(json), case .string(let primary)? = row.member("primary_cluster"),
      let epoch: UInt64 = row.integer("epoch"), case .bool(let isBehind)? = row.member("standby_behind")
    else { return nil }
    self.init(primary: primary, epoch: epoch, isStandbyBehind: isBehind)
    guard let attempt: UInt64 = row.integer("attempt") else { return }
    guard case .string(let previous)? = row.member("previous_cluster"),
      let previousEpoch: UInt64 = row.integer("previous_epoch")
    else { return nil }
    claim = Claim(attempt: attempt, previousPrimary: previous, previousEpoch: previousEpoch)
  }
}

extension JSONValue {
  func member(_ name: String) -> JSONValue? {
    if case .object(let members) = self { members.first { $0.name == name }?.value } else { nil }
  }

  func integer<Number: FixedWidthInteger>(_ name: String) -> Number? {
    if case .number(let digits)? = member(name) { Number(String(decoding: digits, as: UTF8.self)) } else { nil }
  }
}
