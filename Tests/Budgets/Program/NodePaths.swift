import FSAPI
import FSNode
import FSPrimitives

/// PUTs that replace existing rows, measured on the leader from request to reply. Covers the turns for the requests,
/// the leader's durable write and each follower's acknowledgement.
final class PutPath: HotPath {
  let units: Int
  private let trio: Trio
  private var number = 0

  /// If the trio retains replaced versions, their garbage collection is not measured.
  init(atOnce: Int, on trio: Trio) {
    units = atOnce
    self.trio = trio
  }

  func operate(_ count: Meter) {
    let leader = trio.leader
    let requests = trio.puts(units, from: number)
    number += units
    counted(leader, requests, count)
    let completions = leader.takeCompletions()
    let sends = leader.takeSends()
    expect(completions.count == 1 && sends.count == 2, "one write, and the entry to each follower")
    counted(leader, completions, count)
    for (to, payload) in sends {
      for (_, reply) in trio.acknowledge(payload, by: to) {
        counted(leader, [.received(from: to, payload: reply)], count)
      }
    }
    leader.expectReplies(units, 200)
    trio.settle()
  }

  private func counted(_ leader: Machine, _ events: [NodeEvent], _ count: Meter) {
    let now = trio.nextTime()
    count { leader.turn(events, now) }
  }
}

/// A follower's turns for the leader's payload and for its own durable write, which produce an acknowledgement. The
/// payload commits the previous entry, so applying that entry is included.
final class FollowerPath: HotPath {
  let units: Int
  private let trio: Trio
  private var number = 0

  init(atOnce: Int, on trio: Trio) {
    units = atOnce
    self.trio = trio
  }

  func operate(_ count: Meter) {
    let (leader, follower) = (trio.leader, trio.followers[0])
    leader.turn(trio.puts(units, from: number), trio.nextTime())
    number += units
    for (to, payload) in leader.takeSends() {
      guard to == follower.id else {
        deliver(trio.acknowledge(payload, by: to), from: to, to: leader)
        continue
      }
      counted(follower, [.received(from: leader.id, payload: payload)], count)
      counted(follower, follower.takeCompletions(), count)
      let replies = follower.takeSends()
      expect(!replies.isEmpty, "an acknowledgement")
      deliver(replies, from: to, to: leader)
    }
    trio.settle()
    leader.expectReplies(units, 200)
  }

  private func deliver(_ replies: [(to: NodeID, payload: [UInt8])], from: NodeID, to leader: Machine) {
    for (_, reply) in replies { leader.turn([.received(from: from, payload: reply)], trio.nextTime()) }
  }

  private func counted(_ follower: Machine, _ events: [NodeEvent], _ count: Meter) {
    let now = trio.nextTime()
    count { follower.turn(events, now) }
  }
}

/// A page of 100 rows as JSON, on the leader.
final class ScanPath: HotPath {
  let units = 100
  private let trio = Fixture.oneTableTrio
  private var number = 0

  func operate(_ count: Meter) {
    let leader = trio.leader
    var query = ScanQuery(table: "items")
    query.start = Items.key(number * 7 % (Items.count - units))
    query.limit = Array("\(units)".utf8)
    number += 1
    let (event, now) = (trio.request(.scan(query)), trio.nextTime())
    count { leader.turn([event], now) }
    leader.expectReplies(1, 200)
    trio.settle()
  }
}

extension Trio {
  /// Returns `count` put requests, spread round-robin over the tables.
  func puts(_ count: Int, from first: Int) -> [NodeEvent] {
    (first..<first + count).map { number in
      // Spread over the table.
      let place = number * 37
      let path = RowPath(table: Items.table(number % tables), key: Items.key(place % rowsEach))
      return request(.put(path, body: Items.body(place), .none))
    }
  }

  /// Has a follower receive and persist a payload, and returns its replies.
  func acknowledge(_ payload: [UInt8], by follower: NodeID) -> [(to: NodeID, payload: [UInt8])] {
    guard let machine = machines.first(where: { $0.id == follower }) else { fatalError("\(follower) is not a node") }
    machine.turn([.received(from: leader.id, payload: payload)], nextTime())
    machine.complete(at: nextTime())
    return machine.takeSends()
  }
}
