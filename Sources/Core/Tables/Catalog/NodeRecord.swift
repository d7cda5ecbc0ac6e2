import FSEncoding
import FSPrimitives
import FSSchema

/// A node's address and membership state. It is a row of `fs_nodes`, the node directory.
///
/// Each node number has one record, the last one set. A removed node keeps its record, so that it is not mistaken for
/// an unknown node. Nodes that appear only in the configuration file have no record.
package struct NodeRecord: Hashable, Sendable {
  package var node: NodeID
  /// The incarnation of the data directory that the record describes.
  package var incarnation: Incarnation
  /// The `HOST:PORT` that other nodes dial: 1 to `TableLimits.addressBytesMax` printable ASCII bytes. Reachability is
  /// not checked here.
  package var address: String
  package var isRemoved: Bool

  package init(node: NodeID, incarnation: Incarnation, address: String, isRemoved: Bool = false) {
    self.node = node
    self.incarnation = incarnation
    self.address = address
    self.isRemoved = isRemoved
  }

  /// Whether the record is valid. Node 0 means no node.
  var isWellFormed: Bool { node.rawValue > 0 && hasAddress }

  var hasAddress: Bool {
    let bytes = address.utf8
    return !bytes.isEmpty && bytes.count <= TableLimits.addressBytesMax && bytes.allSatisfy { 0x21...0x7E ~= $0 }
  }
}

// MARK: Command encoding

extension NodeRecord {
  private static let member: UInt8 = 1
  private static let removed: UInt8 = 2

  func append(to bytes: inout [UInt8]) {
    bytes.appendLittleEndian(node.rawValue)
    bytes.appendLittleEndian(incarnation.rawValue)
    bytes.append(isRemoved ? NodeRecord.removed : NodeRecord.member)
    var writer = ByteWriter()
    writer.writeSized(address)
    bytes.append(contentsOf: writer.bytes)
  }

  init(command reader: inout ByteReader) throws(DecodeError) {
    node = NodeID(try reader.read())
    incarnation = Incarnation(try reader.read())
    let state: UInt8 = try reader.read()
    guard state == NodeRecord.member || state == NodeRecord.removed else {
      throw .invalid("an unknown node state")
    }
    isRemoved = state == NodeRecord.removed
    address = try reader.readText(limit: TableLimits.addressBytesMax)
    guard isWellFormed else { throw .invalid("an invalid node record") }
  }
}

// MARK: Row encoding

extension NodeRecord {
  private static let memberName = "member"
  private static let removedName = "removed"

  var key: [Value] { [.int64(Int64(node.rawValue))] }

  var row: [Value] {
    [
      .string(incarnation.description), .string(address),
      .string(isRemoved ? NodeRecord.removedName : NodeRecord.memberName),
    ]
  }

  /// Decodes a row. Returns nil if it is malformed.
  init?(key: [Value], row: [Value]) {
    guard case .int64(let number)? = key.first, let node = UInt32(exactly: number), row.count == 3,
      case .text(let incarnation) = row[0], case .text(let address) = row[1], case .text(let state) = row[2],
      let raw = UInt64(String(decoding: incarnation, as: UTF8.self), radix: 16)
    else { return nil }
    self.init(
      node: NodeID(node), incarnation: Incarnation(raw), address: String(decoding: address, as: UTF8.self),
      isRemoved: state.elementsEqual(NodeRecord.removedName.utf8))
    guard isWellFormed, self.row == row else { return nil }
  }
}
