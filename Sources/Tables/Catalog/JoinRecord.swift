import FSPrimitives
import FSSchema
import FSStore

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

extension ShardMachine {
  /// Consumes a join token and records its node, atomically.
  func join(_ reader: inout ByteReader, _ version: Timestamp, _ store: Store) throws(PrepareFailure) -> CommandResult {
    guard catalog.isSystemCatalog, let node = try? NodeRecord(command: &reader), !node.isRemoved,
      let token = try? reader.readText(limit: JoinRecord.textBytesMax),
      let publicKey = try? reader.readText(limit: JoinRecord.textBytesMax), reader.isAtEnd,
      case let join = JoinRecord(token: token, node: node.node, incarnation: node.incarnation, publicKey: publicKey),
      join.isWellFormed
    else { return .malformed }
    guard catalog.join(token) == nil, catalog.node(node.node) == nil,
      !catalog.nodes.contains(where: { !$0.isRemoved && $0.address == node.address })
    else { return .joinRejected }
    guard catalog.nodes.count < TableLimits.nodesMax else { return .tooManyNodes }
    try stagePut(SystemTables.nodes, node.key, node.row, version, store)
    try stagePut(SystemTables.joins, join.key, join.row, version, store)
    buffers.staging.catalogChanges += [.nodeSet(node), .joined(join)]
    return .nodeSet
  }
}
