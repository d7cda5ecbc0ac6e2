import FSEncoding

/// The messages with which nodes detect outdated copies of a data directory (StaleDiskGuard.swift).
package enum StaleDiskMessage: Equatable, Sendable {
  /// The sender's boot history. The last entry is the running boot.
  case starts([Boots.Boot])
  /// Requests the receiver's boot history, which has not arrived.
  case startsWanted
  /// The boot with this nonce does not continue the history that the sender remembers for that directory.
  case outdated(nonce: UInt64)
}

extension StaleDiskMessage {
  private enum Kind: UInt8 { case starts = 1, startsWanted, outdated }

  func encode(into writer: inout ByteWriter) {
    switch self {
    case .starts(let starts):
      writer.write(Kind.starts.rawValue)
      Boots.encode(starts, into: &writer)
    case .startsWanted: writer.write(Kind.startsWanted.rawValue)
    case .outdated(let nonce):
      writer.write(Kind.outdated.rawValue)
      writer.write(nonce)
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    switch Kind(rawValue: try reader.read()) {
    case .starts: self = .starts(try Boots.readList(&reader))
    case .startsWanted: self = .startsWanted
    case .outdated: self = .outdated(nonce: try reader.read())
    case nil: throw .invalid("unknown fencing message")
    }
  }
}
