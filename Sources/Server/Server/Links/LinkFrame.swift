import FSAPI
import FSEncoding
import FSPrimitives

import enum FSSchema.TableLimits

/// The link protocol that carries the node's payloads. Each Transport frame begins with a kind:
///
///     1  hello       identifies the sender; the first frame in both directions
///     2  payload     one complete payload
///     3  part        a fragment of a payload that is larger than a frame; more follow
///     4  last part   the final fragment of a payload
///     5  ping        a liveness check from the dialing side
///     6  pong        the reply to a ping. It may carry a direct reply: the sender's lane as one byte, and a payload
///     7  generation  sent by a recovered cluster to a node that it rejects, just before closing
///     8  lane        the receiver's lane for the following payloads, as one byte; initially lane 0
///
/// Pings distinguish an idle link from a dead one. Payloads flow from the dialing side to the accepting side, except for
/// `NodeEffects.directReplies`. Release 1.2 ignores the body of a pong.
enum LinkFrame {
  enum Kind: UInt8 { case hello = 1, payload, part, lastPart, ping, pong, generation, lane }

  /// The maximum payload bytes in one frame.
  static let partBytes = 1 << 20
  /// The maximum size of a reassembled payload.
  static let payloadBytesMax = 20 << 20

  static func kind(of frame: UnsafeRawBufferPointer) -> Kind? { frame.first.flatMap(Kind.init) }

  static func body(of frame: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
    UnsafeRawBufferPointer(rebasing: frame.dropFirst())
  }
}

/// The first frame on a link. It identifies the sender and the intended receiver.
///
///     offset  size  field (after the kind)
///          0     2  version of the peer protocol
///          2    16  cluster id
///         18     4  the sender's node; its lane too, unless this is a reply
///         22     4  the intended receiver's node
///         26     8  incarnation of the sender's data directory
///         34     8  the sender's boot number
///         42     8  nonce of that boot
///         50     6  the cluster versions: oldest and newest supported, and finalized
///         56        the sender's advertised address, sized; the frame may end before it
///                   the receiver's address in the sender's node directory, sized; empty in a reply
///                1  the number of lanes that the sender's node runs; omitted if it is 1
package struct Hello: Equatable, Sendable {
  /// Nodes of different releases must be able to greet each other, so later changes are gated by the cluster version.
  static let version: UInt16 = 13

  var cluster: [UInt8]
  var node: NodeID
  var to: NodeID
  var incarnation: Incarnation
  var boot: UInt64
  var nonce: UInt64
  var versions = VersionClaim()
  /// Empty if unknown, like `receiverAddress`.
  var address = ""
  var receiverAddress = ""
  var laneCount = 1

  func encoded(to node: NodeID) -> [UInt8] {
    var writer = ByteWriter(capacity: 64)
    writer.write(LinkFrame.Kind.hello.rawValue)
    writer.write(Self.version)
    writer.writeBytes(cluster)
    writer.write(self.node.rawValue)
    writer.write(node.rawValue)
    writer.write(incarnation.rawValue)
    writer.write(boot)
    writer.write(nonce)
    versions.encode(into: &writer)
    guard !address.isEmpty else { return writer.bytes }
    writer.writeSized(address)
    writer.writeSized(receiverAddress)
    if laneCount > 1 { writer.write(UInt8(laneCount)) }
    return writer.bytes
  }

  /// Decodes a hello. Trailing bytes are ignored, so that later versions can append fields.
  init(decoding body: UnsafeRawBufferPointer) throws(DecodeError) {
    var reader = ByteReader(body)
    let version: UInt16 = try reader.read()
    guard version == Self.version else { throw .invalid("peer protocol version \(version), expected \(Self.version)") }
    cluster = Array(try reader.readBytes(16))
    node = NodeID(try reader.read())
    to = NodeID(try reader.read())
    incarnation = Incarnation(try reader.read())
    boot = try reader.read()
    nonce = try reader.read()
    versions = try VersionClaim(from: &reader)
    guard !reader.isAtEnd else { return }
    address = try reader.readText(limit: TableLimits.addressBytesMax)
    receiverAddress = try reader.readText(limit: TableLimits.addressBytesMax)
    guard !reader.isAtEnd else { return }
    laneCount = Int(try reader.read(UInt8.self))
    guard (1...LaneID.countMax).contains(laneCount) else { throw .invalid("the peer has \(laneCount) lanes") }
  }

  package init(cluster: [UInt8], node: NodeID, to: NodeID, incarnation: Incarnation, boot: UInt64, nonce: UInt64) {
    self.cluster = cluster
    self.node = node
    self.to = to
    self.incarnation = incarnation
    self.boot = boot
    self.nonce = nonce
  }
}

/// Reassembles payloads from the frames of one link.
struct LinkReader {
  private var parts: [UInt8] = []
  /// The lane for which the payloads are.
  private(set) var lane = LaneID(0)

  /// Returns the payload that this frame completes, if any.
  mutating func take(_ kind: LinkFrame.Kind, _ body: UnsafeRawBufferPointer) throws(DecodeError) -> [UInt8]? {
    switch kind {
    case .payload:
      guard parts.isEmpty else { throw .invalid("new payload before the previous one was complete") }
      return Array(body)
    case .part, .lastPart:
      guard parts.count + body.count <= LinkFrame.payloadBytesMax else { throw .invalid("payload too large") }
      parts.append(contentsOf: body)
      guard kind == .lastPart else { return nil }
      defer { parts = [] }
      return parts
    case .lane:
      guard parts.isEmpty, body.count == 1 else { throw .invalid("misplaced or malformed lane") }
      lane = LaneID(UInt16(body[0]))
      return nil
    case .hello, .ping, .pong, .generation: return nil
    }
  }
}
