import FSPrimitives
import FSRaft
import FSSchema
import FSStore
import FSTables

/// A change of the nodes that have the shard, as it is asked for.
package enum NodesChange: Equatable, Sendable {
  case nodes(add: [NodeID], remove: [NodeID])
  /// The change under way is given up.
  case cancel
}

/// What the holder of a token for joining asks for.
package enum JoinStep: Equatable, Sendable {
  /// Without a `name` it gets the next number that no node ever had.
  case enrol(name: NodeID?, incarnation: Incarnation, address: String, publicKey: String)
  /// The node that was enrolled is to become a member.
  case enter
}

/// What the leader of the system's shard asks of another shard's. Each may be repeated.
package enum ShardOrder: Equatable, Sendable {
  /// To keep what is replaced for so long, as a moment is about to be pinned. Refused in another epoch: a shard would be left out.
  case hold(milliseconds: UInt32, epoch: UInt64)
  /// To take no commands any more.
  case close
  /// To work towards these voters for a while.
  case place([Member])
  /// Answered with the shard's span.
  case splitOrMerge(SplitMergeCommand)
  /// Answered with a `MergePiece` from this key on, and as cursor where the next one begins.
  case piece(from: [UInt8])

  /// Refused until checkpoints of a majority of its voters hold its rows.
  case confirmSaved

  var isWrite: Bool { if case .piece = self { false } else { self != .confirmSaved } }
}

/// A job as an operator asks for it.
package enum JobOrder: Equatable, Sendable {
  /// At the leading values of a key, as in a path.
  case split(ShardID, at: String)
  /// With the shard behind it.
  case merge(ShardID)
  case move(ShardID, from: NodeID, to: NodeID)
  case drain(NodeID)
  case cancel(job: UInt64)
}

package enum JobQuery: Equatable, Sendable {
  case running, ended
  case one(UInt64)
}

extension JoinStep {
  func encode(into writer: inout ByteWriter) {
    writer.write(self != .enter)
    guard case .enrol(let name, let incarnation, let address, let publicKey) = self else { return }
    writer.writeVarint(UInt64(name?.rawValue ?? 0))
    writer.write(incarnation.rawValue)
    writer.writeSized(address)
    writer.writeSized(publicKey)
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    guard try reader.readFlag() else {
      self = .enter
      return
    }
    let name = try reader.readNode()
    self = .enrol(
      name: name.rawValue == 0 ? nil : name, incarnation: Incarnation(try reader.read()),
      address: try reader.readText(limit: PeerLimits.textBytesMax),
      publicKey: try reader.readText(limit: PeerLimits.textBytesMax))
  }
}

extension ShardOrder {
  func encode(into writer: inout ByteWriter) {
    switch self {
    case .hold(let milliseconds, let epoch): writer.writeVarints(1, UInt64(milliseconds), epoch)
    case .close: writer.writeVarints(2)
    case .confirmSaved: writer.writeVarints(6)
    case .place(let voters):
      writer.writeVarints(3)
      writer.writeSized(Configuration(voters: voters).encoded())
    case .splitOrMerge(let order):
      writer.writeVarints(4)
      order.encode(into: &writer)
    case .piece(let start):
      writer.writeVarints(5)
      writer.writeSized(start)
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    switch try reader.readVarint() {
    case 1:
      let milliseconds = try reader.readNumber()
      guard milliseconds <= TableLimits.holdMillisecondsMax else { throw .invalid("a time over its limit") }
      self = .hold(milliseconds: milliseconds, epoch: try reader.readVarint())
    case 2: self = .close
    case 6: self = .confirmSaved
    case 3: self = .place(try Configuration(decoding: reader.readOwned(limit: Configuration.encodedBytesMax)).voters)
    case 4: self = .splitOrMerge(try SplitMergeCommand(from: &reader))
    case 5: self = .piece(from: try reader.readOwned(limit: StoreLimits.keyCountMax))
    default: throw .invalid("an unknown order to a shard")
    }
  }
}

extension JobOrder {
  func encode(into writer: inout ByteWriter) {
    switch self {
    case .split(let shard, let key):
      writer.writeVarints(1, shard.rawValue)
      writer.writeSized(key)
    case .merge(let shard): writer.writeVarints(2, shard.rawValue)
    case .move(let shard, let from, let to):
      writer.writeVarints(3, shard.rawValue, UInt64(from.rawValue), UInt64(to.rawValue))
    case .drain(let node): writer.writeVarints(4, UInt64(node.rawValue))
    case .cancel(let job): writer.writeVarints(5, job)
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    switch try reader.readVarint() {
    case 1: self = .split(ShardID(try reader.readVarint()), at: try reader.readText(limit: PeerLimits.textBytesMax))
    case 2: self = .merge(ShardID(try reader.readVarint()))
    case 3: self = .move(ShardID(try reader.readVarint()), from: try reader.readNode(), to: try reader.readNode())
    case 4: self = .drain(try reader.readNode())
    case 5: self = .cancel(job: try reader.readVarint())
    default: throw .invalid("an unknown job")
    }
  }
}

extension JobQuery {
  func encode(into writer: inout ByteWriter) {
    switch self {
    case .running: writer.writeVarints(1)
    case .ended: writer.writeVarints(2)
    case .one(let job): writer.writeVarints(3, job)
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    switch try reader.readVarint() {
    case 1: self = .running
    case 2: self = .ended
    case 3: self = .one(try reader.readVarint())
    default: throw .invalid("an unknown question about jobs")
    }
  }
}

extension ByteWriter {
  fileprivate mutating func writeVarints(_ numbers: UInt64...) { for number in numbers { writeVarint(number) } }
}
