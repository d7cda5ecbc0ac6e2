// A node joins with a token that is good for one node (Docs/Decisions/0030). Each step may be repeated.
//
//     enrol ─► the token is used up, the node is in the address book ─► it gets its certificate, and starts ─► enter ─► learner, voter

import Primitives
import Raft
import Tables

/// What the holder of a token for joining asks for.
package enum JoinStep: Equatable, Sendable {
  /// Without a `name` it gets the next number that no node ever had.
  case enrol(name: NodeID?, incarnation: Incarnation, address: String, publicKey: String)
  /// The node that was enrolled is to become a member.
  case enter
}

/// How far the node of a token is, as far as this one knows.
package struct JoinStanding: Sendable {
  package let record: JoinRecord
  package let address: String
  /// As `member` of `/v1/nodes`.
  package let member: String?
  /// It has just said something to this node.
  package let isHeard: Bool
}

extension Node {
  /// This node leads the system's shard, and its catalog is current.
  func planJoin(_ token: String, _ step: JoinStep, _ handle: RequestHandle) throws(Problem) {
    guard case .enrol(let name, let incarnation, let address, let publicKey) = step else {
      guard let node = joinStanding(token)?.record.node else { throw .notEnrolled }
      return changeMembers(system, handle, .nodes(add: [node], remove: []))
    }
    if let used = system.machine.catalog.join(token) {
      guard used.incarnation == incarnation, used.publicKey == publicKey, joinStanding(token) != nil else {
        throw Problem(.forbidden, "The token was used by \(used.node). Get another one by `fscluster token --join`.")
      }
      return finish(handle, Reply(status: 204))
    }
    let node = try unusedNumber(name)
    if let holder = nodeDirectory.addresses.first(where: { $0.address == address }) {
      throw Problem(.nodeInUse, "\(address) is the address of \(holder.node): give another one.")
    }
    do throws(Refusal) {
      try commands.join(
        JoinRecord(token: token, node: node, incarnation: incarnation, publicKey: publicKey), at: address)
    } catch { throw Problem(error, of: .join(token: token, step)) }
    append(system, handle)
  }

  private func unusedNumber(_ wanted: NodeID?) throws(Problem) -> NodeID {
    let used =
      nodeDirectory.addresses.map(\.node) + system.machine.catalog.nodes.map(\.node)
      + system.raft.configuration.members.map(\.node)
    let node = wanted ?? NodeID(UInt32(clamping: UInt64(used.max()?.rawValue ?? 0) + 1))
    guard !used.contains(node) else {
      throw Problem(.nodeInUse, "There is or was a node \(node), and no name comes again: give another one, or none.")
    }
    return node
  }

  /// Nil when the token is not known to be used, or its node was removed or built anew since.
  package func joinStanding(_ token: String) -> JoinStanding? {
    guard let join = system.machine.catalog.join(token), let known = system.machine.catalog.node(join.node),
      !known.isRemoved, known.incarnation == join.incarnation
    else { return nil }
    return JoinStanding(
      record: join, address: known.address,
      member: system.raft.appliedConfiguration.configuration.membership(of: join.node)?.rawValue,
      isHeard: join.node == settings.me.node || isHeard(join.node))
  }
}

extension Problem {
  package static let notEnrolled = Problem(
    .nodeNotFound, "This node knows of none that joins with this token: POST /v1/join comes first, a moment before.")
}

extension JoinStep {
  func encode(into writer: inout ByteWriter) {
    writer.write(self != .enter)
    guard case .enrol(let name, let incarnation, let address, let publicKey) = self else { return }
    writer.writeVarint(UInt64(name?.rawValue ?? 0))
    writer.write(incarnation.rawValue)
    writer.writeSized(address)
    writer.writeSized(publicKey)
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    guard try reader.readFlag() else {
      self = .enter
      return
    }
    let name = try reader.readNode()
    self = .enrol(
      name: name.rawValue == 0 ? nil : name, incarnation: Incarnation(try reader.read()),
      address: try reader.readText(limit: PeerLimits.textBytesMax),
      publicKey: try reader.readText(limit: PeerLimits.textBytesMax))
  }
}
