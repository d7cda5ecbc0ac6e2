import FSAPI
import FSEncoding
import FSPrimitives
import FSRaft
import FSTables

/// Whether a node encrypts its data at rest.
package enum StorageProtection: UInt8, Sendable {
  case plaintext = 0
  /// The operator has set `allow-plaintext`.
  case plaintextByChoice = 1
  case encrypted = 2
}

/// A node's statement about its storage. It holds only for one process, because the next may have another configuration.
///
///     incarnation 8 | boot 8 | protection 1
package struct StorageClaim: Equatable, Sendable {
  let incarnation: Incarnation
  let boot: UInt64
  let protection: StorageProtection

  package init(incarnation: Incarnation, boot: UInt64, protection: StorageProtection) {
    self.incarnation = incarnation
    self.boot = boot
    self.protection = protection
  }

  func encode(into writer: inout ByteWriter) {
    writer.write(incarnation.rawValue)
    writer.write(boot)
    writer.write(protection.rawValue)
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    incarnation = Incarnation(try reader.read())
    boot = try reader.read()
    guard let protection = StorageProtection(rawValue: try reader.read()) else {
      throw .invalid("unknown protection of storage")
    }
    self.protection = protection
  }
}

/// Keeps a node that would store plaintext out of an encrypted cluster (Docs/Decisions/0200).
///
/// A node that encrypts, or may store plaintext, says so to all other nodes. Any other node says nothing, like one of release 1.1.
/// The leader of the system shard checks the claims before it adds a member, so a rejected node never receives a row.
package final class PlaintextGuard {
  private let lane: Lane
  private let peerSet: PeerSet
  private let staleDisks: StaleDiskGuard

  /// The last claim of each node that has been in the node directory. Never iterated.
  private var claims: [NodeID: StorageClaim] = [:]
  private var announceAt = Instant.zero

  /// A claim is repeated, because a message may be lost.
  private static let interval = Nanoseconds.seconds(1)

  package init(lane: Lane, peerSet: PeerSet, staleDisks: StaleDiskGuard) {
    self.lane = lane
    self.peerSet = peerSet
    self.staleDisks = staleDisks
  }

  /// Only lane 0 of a node can lead the system shard, so the other lanes take no part.
  package func announce(to node: NodeID) {
    let me = lane.settings.me
    guard lane.settings.storage != .plaintext, me.node.isHost, node.isHost else { return }
    let claim = StorageClaim(incarnation: me.incarnation, boot: lane.boot, protection: lane.settings.storage)
    peerSet.send(.storage(claim), to: node)
  }

  package func announceWhenDue() {
    guard lane.now >= announceAt else { return }
    announceAt = lane.now + Self.interval
    for node in peerSet.peers.map(\.node) { announce(to: node) }
  }

  package func received(_ claim: StorageClaim, from node: NodeID) { claims[node] = claim }

  /// Returns the protection of the member's newest known process.
  private func protection(of member: Member) -> StorageProtection {
    guard member != lane.settings.me else { return lane.settings.storage }
    guard let claim = claims[member.node], claim.incarnation == member.incarnation,
      claim.boot == staleDisks.state.memory.mark(of: member)?.boot
    else { return .plaintext }
    return claim.protection
  }

  /// Throws `forbidden` if `member` may not be added to the cluster, or `conflict` if its claim may still arrive.
  package func checkMayJoin(_ member: Member) throws(Problem) {
    let protection = protection(of: member)
    guard protection != .encrypted else { return }
    let node = member.node
    var advice = "Give it a master key: `fscluster join --name \(node) --encryption-key-file FILE`."
    let rule: String
    if lane.catalog.clusterSettings[.requireEncryption] == 1 {
      rule = "the cluster setting `require-encryption` is on"
    } else if protection == .plaintext, let voter = encryptingVoter {
      rule = "\(voter.node) encrypts the cluster's data"
      advice += " To store plaintext on it all the same, use --allow-plaintext."
    } else {
      return
    }
    // A claim is in the first payload after the link has opened.
    guard peerSet.isHeard(node), let peer = peerSet.peer(node), peer.heardAt > peer.openedAt else {
      throw Problem(.conflict, "\(node) has not reported that it encrypts, but \(rule). Start it, and retry.")
    }
    throw Problem(.forbidden, "\(node) would store plaintext, but \(rule). \(advice)")
  }

  private var encryptingVoter: Member? {
    lane.system.raft.configuration.voters.first { protection(of: $0) == .encrypted }
  }
}
