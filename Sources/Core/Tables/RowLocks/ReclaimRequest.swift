import FSEncoding
import FSPrimitives

/// Says which leader has granted a transaction's locks in one shard, and for which span (Docs/Internals/Locks.md).
package struct LockTerm: Hashable, Sendable {
  package var term: Term
  /// The shard's `ShardSpan.epoch` when the leader granted the first of them.
  package var spanEpoch: UInt64

  package init(term: Term, spanEpoch: UInt64) {
    self.term = term
    self.spanEpoch = spanEpoch
  }

  /// Returns whether a row that the shard owned then, and owns at `epoch`, has never left it. After two changes of the span, a row
  /// may have left and returned.
  package func keepsRows(through epoch: UInt64) -> Bool { epoch <= spanEpoch || epoch - spanEpoch == 1 }

  /// Returns the term that holds for the locks of both.
  package func earliest(_ other: LockTerm) -> LockTerm {
    LockTerm(term: min(term, other.term), spanEpoch: min(spanEpoch, other.spanEpoch))
  }

  package func encode(into writer: inout ByteWriter) {
    writer.write(term.rawValue)
    writer.write(spanEpoch)
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    term = Term(try reader.read())
    spanEpoch = try reader.read()
  }
}

/// A lock that a transaction holds according to its coordinator.
package struct LockClaim: Equatable, Sendable {
  package var key: [UInt8]
  package var mode: LockMode
  /// See `LockRequest.generation`.
  package var generation: UInt32

  package init(key: [UInt8], mode: LockMode, generation: UInt32) {
    self.key = key
    self.mode = mode
    self.generation = generation
  }
}

/// Asks a shard's leader for locks that its predecessor has granted. It grants all of them or none, and never waits.
package struct ReclaimRequest: Equatable, Sendable {
  package var shard: ShardID
  package var grantedIn: LockTerm
  /// From 1 to `TransactionLimits.keysMax`, by ascending generation. A lock that was upgraded after a savepoint has one for each mode.
  package var claims: [LockClaim]

  static var tag: UInt8 { 120 }

  package init(_ shard: ShardID, grantedIn: LockTerm, claims: [LockClaim]) {
    self.shard = shard
    self.grantedIn = grantedIn
    self.claims = claims
  }

  func encode(into writer: inout ByteWriter) {
    writer.write(shard.rawValue)
    grantedIn.encode(into: &writer)
    writer.writeList(claims) { writer, claim in
      writer.writeSized(claim.key)
      writer.write(claim.mode.rawValue)
      writer.write(claim.generation)
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    shard = ShardID(try reader.read())
    grantedIn = try LockTerm(from: &reader)
    claims = try reader.readList(1...TransactionLimits.keysMax) { (reader) throws(DecodeError) in
      let key = try reader.readKey()
      guard let mode = LockMode(rawValue: try reader.read()) else { throw .invalid("an unknown lock mode") }
      return LockClaim(key: key, mode: mode, generation: try reader.read())
    }
  }
}
