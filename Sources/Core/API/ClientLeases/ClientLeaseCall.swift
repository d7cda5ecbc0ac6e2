import FSEncoding
import FSPrimitives
import FSTables

/// Identifies a client's lease. It is a timestamp from the oracle, so no other lease of the cluster or its standby ever has it.
package struct ClientLeaseID: Hashable, Comparable, Sendable, CustomStringConvertible {
  package let rawValue: UInt64

  package init(_ rawValue: UInt64) { self.rawValue = rawValue }
  package static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
  package var description: String { String(rawValue) }
}

package enum ClientLeaseLimits {
  package static let timeToLive = Nanoseconds.seconds(1)...Nanoseconds.seconds(7 * 86_400)
  /// The leases of a cluster, and those of one role.
  package static let leasesMax = 65_536
  package static let leasesOfOwnerMax = 16_384
  /// The rows that are attached to one lease.
  package static let rowsMax = 10_000
  /// The leases in one page of a list.
  package static let pageMax = 1_000
}

/// A call about the leases of clients (Docs/Decisions/0222). The leader of the shard with `ClientLeaseTable` serves it.
package struct ClientLeaseCall: Equatable, Sendable {
  package enum Action: Equatable, Sendable {
    case grant(timeToLive: Nanoseconds)
    case renew(ClientLeaseID)
    case describe(ClientLeaseID)
    /// Ends a lease. The reply follows the deletion of its rows.
    case revoke(ClientLeaseID)
    /// Lists one page of leases, in the order of their IDs.
    case list(after: ClientLeaseID)
    /// Deletes an ended lease and its rows, in a session. Only a node sends it.
    case delete(ClientLeaseID)
    /// Writes rows of the table, unless the tenure has ended. Only a node sends it.
    case log(TypedWrite, in: ClientLeaseTenure)
  }

  package var action: Action
  /// The role whose leases the call concerns. Nil stands for all roles, and needs a privilege that the server checks.
  package var owner: String?

  package init(_ action: Action, owner: String?) {
    self.action = action
    self.owner = owner
  }

  /// A renewal can be repeated at will, so it counts as a read.
  var isWrite: Bool {
    switch action {
    case .renew, .describe, .list: false
    case .grant, .revoke, .delete, .log: true
    }
  }

  func encode(into writer: inout ByteWriter) {
    func write(_ tag: UInt8, _ number: UInt64) {
      writer.write(tag)
      writer.write(number)
    }
    writer.writeOptional(owner)
    switch action {
    case .grant(let timeToLive): write(1, timeToLive.rawValue)
    case .renew(let id): write(2, id.rawValue)
    case .describe(let id): write(3, id.rawValue)
    case .revoke(let id): write(4, id.rawValue)
    case .list(let after): write(5, after.rawValue)
    case .delete(let id): write(6, id.rawValue)
    case .log(let rows, let tenure):
      write(7, tenure.number)
      writer.write(tenure.shard.rawValue)
      writer.write(tenure.term.rawValue)
      rows.encode(into: &writer)
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    owner = try reader.readOptionalText()
    let tag: UInt8 = try reader.read()
    let number: UInt64 = try reader.read()
    switch tag {
    case 1 where ClientLeaseLimits.timeToLive.contains(Nanoseconds(number)):
      action = .grant(timeToLive: Nanoseconds(number))
    case 2: action = .renew(ClientLeaseID(number))
    case 3: action = .describe(ClientLeaseID(number))
    case 4: action = .revoke(ClientLeaseID(number))
    case 5: action = .list(after: ClientLeaseID(number))
    case 6: action = .delete(ClientLeaseID(number))
    case 7:
      let tenure = ClientLeaseTenure(shard: ShardID(try reader.read()), term: Term(try reader.read()), number: number)
      action = .log(try TypedWrite(from: &reader), in: tenure)
    default: throw .invalid("unknown call about a client's lease")
    }
  }
}

/// Identifies a period in which one lane keeps the leases. A term has one leader, which numbers its tenures.
package struct ClientLeaseTenure: Equatable, Sendable {
  package let shard: ShardID
  package let term: Term
  package let number: UInt64

  package init(shard: ShardID, term: Term, number: UInt64) {
    self.shard = shard
    self.term = term
    self.number = number
  }
}

extension Problem {
  /// It is also the reply to a role other than the owner.
  package static func leaseNotFound(_ id: ClientLeaseID) -> Problem {
    Problem(
      .leaseNotFound,
      "You have no lease \(id). It has expired, was revoked, or never existed. POST /v1/leases grants a new one.")
  }
}

extension Reply {
  /// A page of `ClientLeaseCall.Action.list`. `next` is the last of its leases if more follow.
  package init(leases: [[UInt8]], next: ClientLeaseID?) {
    var json = JSONObjectWriter()
    json.add("leases", leases)
    json.add("next", next?.description)
    self.init(outcome: .result, body: json.finish())
  }
}
