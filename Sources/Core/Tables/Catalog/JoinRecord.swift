import FSPrimitives
import FSSchema

/// Records which node used a join token. It is a row of `fs_joins`. Records are never deleted, but each belongs to a
/// new node, so there are at most `TableLimits.nodesMax`.
package struct JoinRecord: Hashable, Sendable {
  package static let textBytesMax = 256

  /// The token's serial.
  package var token: String
  package var node: NodeID
  package var incarnation: Incarnation
  /// The only public key for which this token yields a node certificate, as text.
  package var publicKey: String

  package init(token: String, node: NodeID, incarnation: Incarnation, publicKey: String) {
    (self.token, self.node, self.incarnation, self.publicKey) = (token, node, incarnation, publicKey)
  }

  var isWellFormed: Bool {
    node.rawValue > 0 && incarnation.rawValue > 0
      && [token, publicKey].allSatisfy { (1...Self.textBytesMax).contains($0.utf8.count) }
  }

  var key: [Value] { [.string(token)] }
  var row: [Value] { [.int64(Int64(node.rawValue)), .string(incarnation.digits), .string(publicKey)] }

  /// Decodes a row. Returns nil if it is malformed.
  init?(key: [Value], row: [Value]) {
    guard row.count == 3, let token = key.first?.stringValue, let node = row[0].count.flatMap(UInt32.init(exactly:)),
      let incarnation = row[1].stringValue.flatMap({ Incarnation(digits: $0) }), let publicKey = row[2].stringValue
    else { return nil }
    self.init(token: token, node: NodeID(node), incarnation: incarnation, publicKey: publicKey)
    guard isWellFormed else { return nil }
  }
}
