import FSEncoding
import FSPrimitives

/// Identifies a transaction. Clients see it as 32 hexadecimal digits.
///
///     begin 8 | coordinator 4 | owner 4          big-endian
package struct TransactionID: Hashable, Sendable, CustomStringConvertible {
  /// The timestamp at which the transaction began. It is unique in the cluster, gives the transaction's age, and is its
  /// snapshot above read committed.
  package let begin: Timestamp
  /// The node that holds the transaction's state.
  package let coordinator: NodeID
  /// A hash of the user's name, by which any node can check ownership after the coordinator has gone.
  package let owner: UInt32

  static let byteCount = 16

  package init(begin: Timestamp, coordinator: NodeID, user: String) {
    (self.begin, self.coordinator, owner) = (begin, coordinator, Self.owner(user))
  }

  /// Returns an ID that no transaction has, for a request outside a transaction.
  package static func placeholder(on node: NodeID) -> TransactionID {
    TransactionID(begin: .zero, coordinator: node, user: "")
  }

  package func belongs(to user: String) -> Bool { owner == Self.owner(user) }

  /// Returns the `owner` of a user's transactions.
  package static func owner(_ user: String) -> UInt32 {
    withText(user) { UInt32(truncatingIfNeeded: stableHash($0, seed: 0)) }
  }

  /// Parses the text form. Returns nil for anything else.
  package init?(text: some Sequence<UInt8>) {
    guard let bytes = Hex.decode(text), bytes.count == Self.byteCount else { return nil }
    self = bytes.withBytes { TransactionID(bytes: $0) }
  }

  init(bytes: UnsafeRawBufferPointer) {
    (begin, coordinator, owner) = (Timestamp(bytes.bigEndian(0)), NodeID(bytes.bigEndian(8)), bytes.bigEndian(12))
  }

  var bytes: [UInt8] {
    var writer = ByteWriter()
    encode(into: &writer)
    return writer.bytes
  }

  /// Writes the `byteCount` bytes of the binary form.
  @inline(__always) func write(to fields: inout FieldWriter) {
    fields.write(begin.rawValue.byteSwapped)
    fields.write(coordinator.rawValue.byteSwapped)
    fields.write(owner.byteSwapped)
  }

  package var description: String { Hex.encode(bytes) }

  package func encode(into writer: inout ByteWriter) {
    writer.writeFields(bytesMax: Self.byteCount) { write(to: &$0) }
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    self.init(bytes: try reader.readBytes(Self.byteCount))
  }
}
