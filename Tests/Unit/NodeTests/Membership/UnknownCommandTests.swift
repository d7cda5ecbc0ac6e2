import FSEncoding
import FSRaft
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

@Suite struct UnknownCommandTests {
  /// Returns the message with an unknown kind in the first command of each of the table's entries.
  private static func fromNewerVersion(_ message: PeerMessage) throws -> PeerMessage {
    guard case .raft(let raft) = message, raft.shard == Harness.rows, case .append(var append) = raft.body else {
      return message
    }
    append.entries = try append.entries.map { (entry: Entry) throws -> Entry in
      guard entry.kind == .command else { return entry }
      let command = try EntryCursor(entry.payload).current()
      var payload = entry.payload
      payload[command.lowerBound + 1] = 200
      return Entry(index: entry.index, term: entry.term, kind: .command, payload: payload)
    }
    return .raft(RaftMessage(shard: raft.shard, from: raft.from, to: raft.to, term: raft.term, body: .append(append)))
  }

  @Test func aReplicaHaltsInsteadOfSkippingACommandThatItDoesNotKnow() throws {
    let world = try Harness(3)
    world.request(try world.elect(), Harness.createTable)
    world.pass(.milliseconds(200))
    let leader = try world.leader()
    let outdated = try #require(world.machines.first { $0 !== leader && !$0.node.isLeader })
    let (node, applied) = (outdated.identity.node, outdated.node.rows.appliedIndex)
    world.interceptor = { to, payload in
      guard to == node else { return payload }
      var writer = ByteWriter(continuing: Array(payload[..<PayloadEnvelope.byteCount]))
      for message in try PeerMessage.decodeAll(payload, from: PayloadEnvelope.byteCount) {
        try Self.fromNewerVersion(message).encode(into: &writer)
      }
      return writer.bytes
    }
    let request = world.request(leader, Harness.put(1))
    world.pass(.milliseconds(500))
    #expect(world.reply(request)?.status == 201)
    #expect(outdated.node.failure?.text.hasSuffix("upgrade this node") == true)
    #expect(outdated.node.rows.appliedIndex == applied)
  }
}
