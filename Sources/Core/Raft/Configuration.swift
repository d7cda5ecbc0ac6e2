// Group membership and the encoding of a configuration entry.

import FSEncoding
import FSPrimitives

/// A replica's identity: its node, and the incarnation of the node's data directory when it became a member.
package struct Member: Hashable, Comparable, Sendable, CustomStringConvertible {
  package var node: NodeID
  package var incarnation: Incarnation

  package init(node: NodeID, incarnation: Incarnation) {
    self.node = node
    self.incarnation = incarnation
  }

  package static func < (a: Member, b: Member) -> Bool { (a.node, a.incarnation) < (b.node, b.incarnation) }
  package var description: String { "\(node)" }
}

/// The members of a group and any membership change in progress.
///
///     settled ──► preparing: `goal` lists the future voters; the new ones are learners
///        ▲  ▲         │ all of them have caught up (immediately if there are none)
///        │  └ cancel ─┤
///        │            ▼
///        └─────── joint: `voters` is the new set, `outgoing` the old; decisions need both majorities
package struct Configuration: Equatable, Sendable {
  /// The voters, sorted.
  package var voters: [Member]
  /// The voters of the old configuration during joint consensus, sorted; otherwise empty.
  package var outgoing: [Member]
  /// The members that receive the log but do not vote, sorted.
  package var learners: [Member]
  /// The voters that the group will have once the learners among them have caught up, sorted. Empty when no change is
  /// pending and during joint consensus.
  package var goal: [Member]

  package init(voters: [Member], outgoing: [Member] = [], learners: [Member] = [], goal: [Member] = []) {
    self.voters = voters.sorted()
    self.outgoing = outgoing.sorted()
    self.learners = learners.sorted()
    self.goal = goal.sorted()
  }

  /// The configuration of a joining replica that has not yet heard from its group.
  package static let unknown = Configuration(voters: [])

  package var isKnown: Bool { !voters.isEmpty }
  /// Whether no change is in progress.
  package var isSettled: Bool { outgoing.isEmpty && goal.isEmpty }

  package func isVoter(_ member: Member) -> Bool { voters.contains(member) || outgoing.contains(member) }
  package func contains(_ member: Member) -> Bool { isVoter(member) || learners.contains(member) }

  /// Returns the learners that are lanes of `node`.
  package func lanes(of node: NodeID) -> [Member] { learners.filter { $0.node.host == node && !$0.node.isHost } }

  /// All members, sorted and without duplicates.
  package var members: [Member] {
    var members: [Member] = []
    for member in (voters + outgoing + learners).sorted() where member != members.last { members.append(member) }
    return members
  }

  /// Returns all members except `me`, sorted and without duplicates.
  package func peers(of me: Member) -> [Member] { members.filter { $0 != me } }
}

// MARK: Encoding of a configuration entry's payload

extension Configuration {
  /// The maximum number of voters.
  package static let membersMax = 64
  /// The maximum number of learners that are lanes, and not whole nodes.
  package static let lanesMax = 128
  /// The maximum length of one list, and of all lists together. The latter keeps a replica's record within its limit.
  static let listCountMax = membersMax + lanesMax
  static let totalCountMax = 224
  package static let encodedBytesMax = 5 + 12 * 4 * listCountMax

  var totalCount: Int { voters.count + outgoing.count + learners.count + goal.count }

  /// Returns the encoding in format 2: u8 = 2, then for each of voters, outgoing, learners and goal a u8 count,
  /// followed by u32 node and u64 incarnation per member. Format 1 ends before the goal.
  package func encoded() -> [UInt8] {
    var writer = ByteWriter(capacity: 5 + 12 * totalCount)
    writer.write(UInt8(2))
    for list in [voters, outgoing, learners, goal] {
      precondition(list.count <= Configuration.listCountMax, "too many members in a configuration")
      writer.write(UInt8(list.count))
      for member in list {
        writer.write(member.node.rawValue)
        writer.write(member.incarnation.rawValue)
      }
    }
    return writer.bytes
  }

  /// Decodes the output of `encoded`. Rejects unsorted lists, duplicate members and impossible configurations. If there
  /// are no voters, all lists must be empty.
  package init(decoding bytes: [UInt8]) throws(DecodeError) {
    self = try decode(bytes) { (reader: inout ByteReader) throws(DecodeError) -> Configuration in
      let format = try reader.read(UInt8.self)
      guard format == 1 || format == 2 else { throw .invalid("unknown configuration format") }
      let voters = try Configuration.readMembers(&reader)
      let outgoing = try Configuration.readMembers(&reader)
      let learners = try Configuration.readMembers(&reader)
      let goal = format == 1 ? [] : try Configuration.readMembers(&reader)
      let read = Configuration(voters: voters, outgoing: outgoing, learners: learners, goal: goal)
      try read.check()
      return read
    }
  }

  private func check() throws(DecodeError) {
    guard isKnown || self == .unknown else { throw .invalid("configuration has no voters") }
    guard outgoing.isEmpty || goal.isEmpty else { throw .invalid("joint configuration has a goal") }
    guard !learners.contains(where: isVoter) else { throw .invalid("member is both a voter and a learner") }
    guard goal.allSatisfy(contains) else { throw .invalid("goal contains a non-member") }
  }

  private static func readMembers(_ reader: inout ByteReader) throws(DecodeError) -> [Member] {
    let count = Int(try reader.read(UInt8.self))
    guard count <= listCountMax else { throw .invalid("configuration has too many members") }
    var members: [Member] = []
    for _ in 0..<count {
      let member = Member(node: NodeID(try reader.read()), incarnation: Incarnation(try reader.read()))
      if let last = members.last, last >= member { throw .invalid("members out of order") }
      members.append(member)
    }
    return members
  }
}
