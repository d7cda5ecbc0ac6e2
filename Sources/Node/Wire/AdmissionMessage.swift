import FSPrimitives

/// What nodes say about the starts of their data directories.
package enum AdmissionMessage: Equatable, Sendable {
  /// The sender's starts; the last one speaks.
  case starts([Boots.Boot])
  /// They have not come.
  case startsWanted
  /// The start with this nonce does not continue what the sender remembers of that directory.
  case outdated(nonce: UInt64)
}

extension AdmissionMessage {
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
    case nil: throw .invalid("a message about starts of no kind")
    }
  }
}
