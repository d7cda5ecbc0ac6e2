import FSEncoding
import FSPrimitives
import FSSchema

/// The keys of the stored table that has the leases of clients (Docs/Internals/Formats-sql.md). The first grant creates it.
///
///     tenure          empty                 written by the keeper
///     clock           the lease clock       written by the keeper
///     epoch           a `FencingEpoch`      written by the keeper, from cluster version 4 on
///     lease/ID        a `ClientLeaseRecord` written by the keeper, and deleted by a session once it has ended
///     count/ID, list/ID/ROW, row/ROW        the attached rows, which only sessions and restores read and write
package enum ClientLeaseTable {
  package static let name = KeyValueTable.leasesName
  package static let tenureKey = "tenure"
  package static let clockKey = "clock"
  package static let epochKey = "epoch"
  package static let leasePrefix = "lease/"
  package static let claimPrefix = "row/"
  /// The position of the byte in a `LeaseClaim` that says whether it has been restored.
  private static let restoredFlagOffset = 8

  package static func key(of id: ClientLeaseID) -> String { leasePrefix + id.description }

  /// Returns a claim from a backup as a restore must write it. A restore gives the claim and its row different etags.
  package static func restoredClaim(_ value: [UInt8]) -> [UInt8] {
    var claim = value
    if claim.count > restoredFlagOffset { claim[restoredFlagOffset] = 1 }
    return claim
  }

  /// Returns the epoch's row from a backup as a restore must write it, so that the next keeper raises the base. The backup of a standby
  /// has the primary's generation in that row, which can be as high as the one that the restore has begun.
  package static func restoredEpoch(_ value: [UInt8]) -> [UInt8] {
    guard var epoch = FencingEpoch(value: String(decoding: value, as: UTF8.self)) else { return value }
    epoch.generation = .zero
    return epoch.value
  }

  /// One leader keeps all leases, so the table is never split.
  package static func description(inGroup group: String) -> TableDescription {
    var description = KeyValueTable.description(name: name, group: group)
    description.autoSplits = false
    return description
  }
}

/// The stored state of a lease.
///
///     owner (sized) | time to live 8 | state 1 | if silent: since 8, epoch 8
package struct ClientLeaseRecord: Equatable, Sendable {
  package enum State: Equatable, Sendable {
    /// The lease may have been renewed at any time.
    case renewed
    /// The lease has not been renewed since this time on the lease clock. That is known only in the cluster that was the primary in
    /// `epoch`, because a standby may lack the write of a later renewal.
    case silent(since: Instant, epoch: UInt64)
    /// The lease has expired or was revoked. This state is final.
    case ended
  }

  package let owner: String
  package let timeToLive: Nanoseconds
  package var state: State

  package init(owner: String, timeToLive: Nanoseconds, state: State) {
    self.owner = owner
    self.timeToLive = timeToLive
    self.state = state
  }

  package var value: [UInt8] {
    var writer = ByteWriter()
    writer.writeSized(owner)
    writer.write(timeToLive.rawValue)
    switch state {
    case .renewed: writer.write(UInt8(1))
    case .silent(let since, let epoch):
      writer.write(UInt8(2))
      writer.write(since.nanoseconds)
      writer.write(epoch)
    case .ended: writer.write(UInt8(3))
    }
    return writer.bytes
  }

  /// Returns nil for a malformed value.
  package init?(value: [UInt8]) {
    guard let record = try? decode(value, Self.read) else { return nil }
    self = record
  }

  private static func read(_ reader: inout ByteReader) throws(DecodeError) -> Self {
    let owner = try reader.readText(limit: PeerLimits.textBytesMax)
    let timeToLive = Nanoseconds(try reader.read())
    guard ClientLeaseLimits.timeToLive.contains(timeToLive) else { throw .invalid("a time to live out of range") }
    let state: State
    switch try reader.read(UInt8.self) {
    case 1: state = .renewed
    case 2: state = .silent(since: Instant(nanoseconds: try reader.read()), epoch: try reader.read())
    case 3: state = .ended
    default: throw .invalid("an unknown state of a lease")
    }
    return Self(owner: owner, timeToLive: timeToLive, state: state)
  }
}
