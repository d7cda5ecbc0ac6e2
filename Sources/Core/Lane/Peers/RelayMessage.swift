import FSAPI
import FSEncoding
import FSPrimitives

/// A payload on one of its two hops around a cut link (`PeerRelay`). An empty payload is a *probe*.
package struct RelayMessage: Equatable, Sendable {
  package enum Hop: UInt8, Sendable {
    /// From the origin to the relay. `node` is the destination.
    case toRelay = 1
    /// From the relay to the destination. `node` is the origin.
    case fromRelay
  }

  /// The largest payload that a link carries.
  private static let payloadBytesMax = 20 << 20

  var hop: Hop
  var node: NodeID
  /// The boot nonce of the process that has sent the probe, in the probe and in the payloads that it gets.
  var nonce: UInt64
  /// The origin's payload, with its envelope.
  var payload: [UInt8]

  init(_ hop: Hop, _ node: NodeID, nonce: UInt64, payload: [UInt8]) {
    self.hop = hop
    self.node = node
    self.nonce = nonce
    self.payload = payload
  }

  func encode(into writer: inout ByteWriter) {
    writer.write(hop.rawValue)
    writer.write(node.rawValue)
    writer.write(nonce)
    writer.writeSized(payload)
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    guard let hop = Hop(rawValue: try reader.read()) else { throw .invalid("unknown hop of a relayed payload") }
    self.hop = hop
    node = NodeID(try reader.read(UInt32.self))
    nonce = try reader.read()
    payload = try reader.readOwned(limit: Self.payloadBytesMax)
  }
}
