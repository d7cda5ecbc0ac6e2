import FSEncoding
import FSPrimitives
import FSRaft

/// A follower's question to a shard's leader: which entry must be applied before these reads may use the follower's state
/// (Docs/Decisions/0196)?
package struct ReadIndexRequest: Equatable, Sendable {
  package var shard: ShardID
  /// The number of reads that wait for the reply, or were served under a lease since the last request. The leader counts them as load.
  package var readCount: UInt32
  /// The newest snapshot of those reads. The leader closes it before it replies. Nil if they read the latest version.
  package var closing: Timestamp?
  /// The follower, if it asks for a lease (Docs/Decisions/0212).
  package var leaseHolder: Member?

  package init(shard: ShardID, readCount: UInt32, closing: Timestamp?, leaseHolder: Member? = nil) {
    self.shard = shard
    self.readCount = readCount
    self.closing = closing
    self.leaseHolder = leaseHolder
  }

  func encode(into writer: inout ByteWriter) {
    writer.writeVarint(shard.rawValue)
    writer.writeVarint(UInt64(readCount))
    writer.write(closing?.rawValue ?? 0)
    writer.write(leaseHolder != nil)
    if let leaseHolder { writer.write(leaseHolder) }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    shard = ShardID(try reader.readVarint())
    readCount = try reader.readNumber()
    guard readCount > 0 else { throw .invalid("read index request without reads") }
    let timestamp = Timestamp(try reader.read())
    closing = timestamp == .zero ? nil : timestamp
    leaseHolder = try reader.readFlag() ? try reader.readMember() : nil
  }
}
