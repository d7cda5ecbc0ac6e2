import FSEncoding
import FSTables

/// An operator's change of the settings for a failover (Docs/Decisions/0118).
package enum FailoverChange: Equatable, Sendable {
  case enable(FailoverRecord)
  /// With `force`, a primary does not wait until its standby can no longer promote itself.
  case disable(force: Bool)
  /// See `LinkRecord.sequenceMargin`.
  case setSequenceMargin(UInt32)
}

/// A request about the primary's lease, which the system shard's leader serves. Docs/Internals/Formats.md describes the replies.
package enum LeaseCall: Equatable, Sendable {
  /// From a lane of the primary: returns the rest of the cluster's lease.
  case share
  /// From the primary to its standby. `isEnforced` says that the primary is in the stage `active`.
  case renew(term: UInt64, isEnforced: Bool)
  /// Returns the state of automatic failover as JSON.
  case status

  package func encode(into writer: inout ByteWriter) {
    switch self {
    case .share: writer.write(UInt8(1))
    case .renew(let term, let isEnforced):
      writer.write(UInt8(2))
      writer.write(term)
      writer.write(isEnforced)
    case .status: writer.write(UInt8(3))
    }
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    switch try reader.read(UInt8.self) {
    case 1: self = .share
    case 2: self = .renew(term: try reader.read(), isEnforced: try reader.readFlag())
    case 3: self = .status
    default: throw .invalid("an unknown call about the lease")
    }
  }
}
