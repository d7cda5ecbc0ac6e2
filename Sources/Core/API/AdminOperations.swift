import FSEncoding
import FSPrimitives
import FSRaft
import FSSchema
import FSTables

/// A requested change of the cluster's membership.
package enum NodesChange: Equatable, Sendable {
  case nodes(add: [NodeID], remove: [NodeID])
  /// Cancels the change in progress.
  case cancel
  /// Sets the lanes of a node, apart from lane 0. If they are set already, it succeeds once no shard needs another lane of
  /// that node. Only the node itself sends this.
  indirect case lanes(of: Member, [Member])
}

/// A step that the holder of a join token requests.
package enum JoinStep: Equatable, Sendable {
  /// Adds the node to the node directory. Without a `name`, the node gets the next number that was never used.
  case enrol(name: NodeID?, incarnation: Incarnation, address: String, publicKey: String)
  /// Makes the enrolled node a member.
  case enter
}

/// A command from the system shard's leader to the leader of another shard. Every command is safe to retry.
package enum ShardAdminCommand: Equatable, Sendable {
  /// Retains replaced versions for `milliseconds`, because a snapshot is about to be pinned. The shard rejects the
  /// command if `epoch` is not its own, because the sender would then miss a shard.
  case hold(milliseconds: UInt32, epoch: UInt64)
  /// Stops accepting commands.
  case close
  /// Defines, closes or purges a table of a shared shard.
  case sharedTable(SharedTableCommand)
  /// Trims or stops the change index. A shard's leader sends this one to itself.
  case capture(CaptureCommand)
  /// Moves the shard to these voters. The command expires unless it is sent again.
  case place([Member])
  /// Applies one step of a split, detach or merge. The reply contains a `ShardLayout`.
  case splitOrMerge(SplitMergeCommand)
  /// Reads a chunk of rows for a merge, starting at this key. The reply's cursor is the start of the next chunk.
  case readChunk(from: [UInt8])

  /// Succeeds once a majority of the shard's voters have its rows in a checkpoint.
  case confirmSaved

  package var isWrite: Bool { if case .readChunk = self { false } else { self != .confirmSaved } }
}

/// What a shard holds after a step of a split, detach or merge.
package struct ShardLayout: Equatable, Sendable {
  /// How far the preparation of a split or detach has come.
  package enum TallyState: Equatable, Sendable {
    /// See `SplitTally.progress`.
    case reading(progress: Int64)
    case complete
  }

  package var span: ShardSpan
  /// See `TableTotals.lastChild`.
  package var lastChild: ShardID?
  /// Nil unless the shard has a tally.
  package var tally: TallyState?

  package init(_ machine: ShardMachine) {
    span = machine.span
    lastChild = machine.totals.tables.lastChild
    tally = machine.tally.map { $0.isComplete ? .complete : .reading(progress: $0.progress) }
  }

  package func encode(into writer: inout ByteWriter) {
    span.encode(into: &writer)
    writer.writeVarint(lastChild?.rawValue ?? 0)
    guard let tally else { return }
    writer.write(tally == .complete)
    if case .reading(let progress) = tally { writer.write(UInt64(bitPattern: progress)) }
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    span = try ShardSpan(from: &reader)
    let child = try reader.readVarint()
    lastChild = child == 0 ? nil : ShardID(child)
    guard !reader.isAtEnd else { return }
    tally = try reader.readFlag() ? .complete : .reading(progress: try SplitTally.readProgress(&reader))
  }
}

/// An operator's request to start or cancel a job.
package enum JobRequest: Equatable, Sendable {
  /// Splits the shard at a key prefix, which is written as in a URL path.
  case split(ShardID, at: String)
  /// Moves the named table from a shared shard to a shard of its own.
  case detach(ShardID, table: String)
  /// Merges the shard with the next one.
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
  package func encode(into writer: inout ByteWriter) {
    writer.write(self != .enter)
    guard case .enrol(let name, let incarnation, let address, let publicKey) = self else { return }
    writer.writeVarint(UInt64(name?.rawValue ?? 0))
    writer.write(incarnation.rawValue)
    writer.writeSized(address)
    writer.writeSized(publicKey)
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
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

extension ShardAdminCommand {
  func encode(into writer: inout ByteWriter) {
    switch self {
    case .hold(let milliseconds, let epoch): writer.writeVarints(1, UInt64(milliseconds), epoch)
    case .close: writer.writeVarints(2)
    case .confirmSaved: writer.writeVarints(6)
    case .sharedTable(let command):
      writer.writeVarints(7)
      command.encode(into: &writer)
    case .capture(let command):
      writer.writeVarints(8)
      command.encode(into: &writer)
    case .place(let voters):
      writer.writeVarints(3)
      writer.writeSized(Configuration(voters: voters).encoded())
    case .splitOrMerge(let command):
      writer.writeVarints(4)
      command.encode(into: &writer)
    case .readChunk(let start):
      writer.writeVarints(5)
      writer.writeSized(start)
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    switch try reader.readVarint() {
    case 1:
      let milliseconds = try reader.readNumber()
      guard milliseconds <= TableLimits.holdMillisecondsMax else { throw .invalid("duration exceeds the limit") }
      self = .hold(milliseconds: milliseconds, epoch: try reader.readVarint())
    case 2: self = .close
    case 6: self = .confirmSaved
    case 7: self = .sharedTable(try SharedTableCommand(from: &reader))
    case 8: self = .capture(try CaptureCommand(from: &reader))
    case 3: self = .place(try Configuration(decoding: reader.readOwned(limit: Configuration.encodedBytesMax)).voters)
    case 4: self = .splitOrMerge(try SplitMergeCommand(from: &reader))
    case 5: self = .readChunk(from: try reader.readOwned(limit: TableLimits.stateKeyBytesMax))
    default: throw .invalid("unknown shard admin command")
    }
  }
}

extension JobRequest {
  package func encode(into writer: inout ByteWriter) {
    switch self {
    case .split(let shard, let key):
      writer.writeVarints(1, shard.rawValue)
      writer.writeSized(key)
    case .merge(let shard): writer.writeVarints(2, shard.rawValue)
    case .move(let shard, let from, let to):
      writer.writeVarints(3, shard.rawValue, UInt64(from.rawValue), UInt64(to.rawValue))
    case .drain(let node): writer.writeVarints(4, UInt64(node.rawValue))
    case .cancel(let job): writer.writeVarints(5, job)
    case .detach(let shard, let table):
      writer.writeVarints(6, shard.rawValue)
      writer.writeSized(table)
    }
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    switch try reader.readVarint() {
    case 1: self = .split(ShardID(try reader.readVarint()), at: try reader.readText(limit: PeerLimits.textBytesMax))
    case 2: self = .merge(ShardID(try reader.readVarint()))
    case 3: self = .move(ShardID(try reader.readVarint()), from: try reader.readNode(), to: try reader.readNode())
    case 4: self = .drain(try reader.readNode())
    case 5: self = .cancel(job: try reader.readVarint())
    case 6:
      self = .detach(ShardID(try reader.readVarint()), table: try reader.readText(limit: PeerLimits.textBytesMax))
    default: throw .invalid("unknown job request")
    }
  }
}

extension JobQuery {
  package func encode(into writer: inout ByteWriter) {
    switch self {
    case .running: writer.writeVarints(1)
    case .ended: writer.writeVarints(2)
    case .one(let job): writer.writeVarints(3, job)
    }
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    switch try reader.readVarint() {
    case 1: self = .running
    case 2: self = .ended
    case 3: self = .one(try reader.readVarint())
    default: throw .invalid("unknown job query")
    }
  }
}

extension ByteWriter {
  fileprivate mutating func writeVarints(_ numbers: UInt64...) { for number in numbers { writeVarint(number) } }
}
