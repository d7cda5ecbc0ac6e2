import FSEncoding
import FSPrimitives
import FSSchema
import FSTables

/// A message between nodes about transactions. Losing one only delays a cleanup.
package enum TransactionMessage: Equatable, Sendable {
  case report(TransactionReport)
  /// Releases the locks that a transaction acquired in these generations, or with nil all of them.
  case unlock(ShardID, TransactionID, generations: Range<UInt32>?)
  /// A new leader's request to reclaim the locks of earlier terms, and the reply that none is left.
  case reclaimLocks(ShardID, Term)
  case locksReclaimed(ShardID, Term)
  /// Revokes a lease on a catalog's version, and confirms that.
  case revokeLease(LeaseRevocation)
  case leaseRevoked(LeaseRevocation)
  /// The same for a lease on a cached table.
  case revokeTableLease(LeaseRevocation)
  case tableLeaseRevoked(LeaseRevocation)
  /// Asks the system shard's leader to propose a renewal.
  case laneLease(LaneLeaseCommand)
  /// The request and the reply in a round of `FreshnessExpiry`.
  case expireFreshness(Timestamp)
  case freshnessExpired(Timestamp)
}

/// Identifies one lease on a catalog's version or on a cached table.
package struct LeaseRevocation: Equatable, Sendable {
  package var shard: ShardID
  package var table: TableID
  /// The term of the leader that has granted the lease, and its number for it.
  var term: Term
  var number: UInt64
}

extension LeaseRevocation {
  fileprivate func encode(into writer: inout ByteWriter) {
    writer.write(shard.rawValue)
    writer.write(table.rawValue)
    writer.write(term.rawValue)
    writer.write(number)
  }

  fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
    shard = ShardID(try reader.read())
    table = TableID(try reader.read())
    term = Term(try reader.read())
    number = try reader.read()
  }
}

/// What a node tells all others while it has transactions or lock waits that are not brand new. Transactions are
/// identified by their begin timestamps.
package struct TransactionReport: Equatable, Sendable {
  package struct Wait: Equatable, Sendable {
    var waiter: Timestamp
    var holder: Timestamp
  }

  /// The transactions that the node coordinates, oldest first. Its oldest local snapshot comes first if it is older.
  var active: [Timestamp] = []
  /// The waits in the shards that the node leads, and those for advisory locks.
  var waits: [Wait] = []
  /// The oldest snapshot in use, or `noSnapshot`. With nil, it is the first of `active`.
  var oldestSnapshot: Timestamp?

  static let countMax = 1 << 16
  static let noSnapshot = Timestamp(.max)

  var isEmpty: Bool { active.isEmpty && waits.isEmpty }
}

extension TransactionMessage {
  func encode(into writer: inout ByteWriter) {
    switch self {
    case .report(let report):
      writer.write(UInt8(report.oldestSnapshot == nil ? 1 : 92))
      if let snapshot = report.oldestSnapshot { writer.write(snapshot.rawValue) }
      writer.writeList(report.active) { $0.write($1.rawValue) }
      writer.writeList(report.waits) { writer, wait in
        writer.write(wait.waiter.rawValue)
        writer.write(wait.holder.rawValue)
      }
    case .unlock(let shard, let id, let generations):
      writer.write(UInt8(generations == nil ? 2 : 3))
      writer.write(shard.rawValue)
      id.encode(into: &writer)
      guard let generations else { return }
      writer.write(generations.lowerBound)
      writer.write(generations.upperBound)
    case .reclaimLocks(let shard, let term):
      writer.write(UInt8(120))
      writer.write(shard.rawValue)
      writer.write(term.rawValue)
    case .locksReclaimed(let shard, let term):
      writer.write(UInt8(121))
      writer.write(shard.rawValue)
      writer.write(term.rawValue)
    case .laneLease(let command):
      writer.write(UInt8(93))
      command.encode(into: &writer)
    case .expireFreshness(let round):
      writer.write(UInt8(110))
      writer.write(round.rawValue)
    case .freshnessExpired(let round):
      writer.write(UInt8(111))
      writer.write(round.rawValue)
    case .revokeTableLease(let revocation):
      writer.write(UInt8(150))
      revocation.encode(into: &writer)
    case .tableLeaseRevoked(let revocation):
      writer.write(UInt8(151))
      revocation.encode(into: &writer)
    case .revokeLease(let revocation):
      writer.write(UInt8(90))
      revocation.encode(into: &writer)
    case .leaseRevoked(let revocation):
      writer.write(UInt8(91))
      revocation.encode(into: &writer)
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    let kind: UInt8 = try reader.read()
    switch kind {
    case 1, 92:
      let oldestSnapshot = kind == 92 ? Timestamp(try reader.read()) : nil
      let active = try reader.readList(0...TransactionReport.countMax) { (reader) throws(DecodeError) in
        Timestamp(try reader.read())
      }
      let waits = try reader.readList(0...TransactionReport.countMax) { (reader) throws(DecodeError) in
        TransactionReport.Wait(waiter: Timestamp(try reader.read()), holder: Timestamp(try reader.read()))
      }
      self = .report(TransactionReport(active: active, waits: waits, oldestSnapshot: oldestSnapshot))
    case 2, 3:
      let (shard, id) = (ShardID(try reader.read()), try TransactionID(from: &reader))
      self = .unlock(shard, id, generations: kind == 3 ? try reader.readGenerationRange() : nil)
    case 90: self = .revokeLease(try LeaseRevocation(from: &reader))
    case 91: self = .leaseRevoked(try LeaseRevocation(from: &reader))
    case 93: self = .laneLease(try LaneLeaseCommand(from: &reader))
    case 110: self = .expireFreshness(Timestamp(try reader.read()))
    case 111: self = .freshnessExpired(Timestamp(try reader.read()))
    case 120: self = .reclaimLocks(ShardID(try reader.read()), Term(try reader.read()))
    case 121: self = .locksReclaimed(ShardID(try reader.read()), Term(try reader.read()))
    case 150: self = .revokeTableLease(try LeaseRevocation(from: &reader))
    case 151: self = .tableLeaseRevoked(try LeaseRevocation(from: &reader))
    default: throw .invalid("unknown transaction message")
    }
  }
}
