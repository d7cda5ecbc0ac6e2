import FSAPI
import FSPrimitives
import FSTables

/// A session's claim on an advisory key, from its request until its release.
package final class AdvisoryTicket {
  /// Unique like the ID of a transaction, although no transaction has it.
  package let id: TransactionID
  package let session: SessionID
  package let request: AdvisoryRequest
  let lease: Timestamp
  package let since: Instant
  package var isGranted = false
  /// Whether a commit has been sent that adds the ticket to its queue.
  var mayBeStored = false
  /// The tickets that this one waited for when its queue was last read.
  package var blockers: [TransactionID] = []
  /// The index in its session's list.
  fileprivate var position = 0

  init(_ id: TransactionID, of session: SessionID, _ request: AdvisoryRequest, lease: Timestamp, now: Instant) {
    self.id = id
    self.session = session
    self.request = request
    self.lease = lease
    since = now
  }

  package var key: [UInt8] { request.lock.key }
  var isExclusive: Bool { request.lock.isExclusive }
  var entry: AdvisoryQueue.Entry { AdvisoryQueue.Entry(ticket: id, lease: lease, isExclusive: isExclusive) }
}

/// Indexes the tickets of this lane's sessions, and decides which stored tickets are *void*: those whose lease has expired, and
/// those that this process has released. A void ticket stays void, so any transaction may remove it at any time.
final class AdvisoryTickets {
  private struct Claim: Hashable {
    let session: SessionID
    let lock: AdvisoryLock
  }

  private let lane: Lane
  private let leases: LaneLeaseHolder

  /// None of them is iterated. The order of a session's tickets has no meaning, but is deterministic.
  private var byID: [Timestamp: AdvisoryTicket] = [:]
  private var byClaim: [Claim: AdvisoryTicket] = [:]
  private var bySession: [SessionID: [AdvisoryTicket]] = [:]

  init(lane: Lane, leases: LaneLeaseHolder) {
    self.lane = lane
    self.leases = leases
  }

  var isEmpty: Bool { byID.isEmpty }
  func ticket(_ id: Timestamp) -> AdvisoryTicket? { byID[id] }
  func tickets(of session: SessionID) -> [AdvisoryTicket] { bySession[session] ?? [] }
  func ticket(for lock: AdvisoryLock, of session: SessionID) -> AdvisoryTicket? {
    byClaim[Claim(session: session, lock: lock)]
  }

  func add(_ ticket: AdvisoryTicket) {
    let previous = byClaim.updateValue(ticket, forKey: Claim(session: ticket.session, lock: ticket.request.lock))
    precondition(previous == nil, "a session has one ticket for a key in each mode")
    byID[ticket.id.begin] = ticket
    ticket.position = tickets(of: ticket.session).count
    bySession[ticket.session, default: []].append(ticket)
  }

  func remove(_ ticket: AdvisoryTicket) {
    guard byID.removeValue(forKey: ticket.id.begin) != nil, var list = bySession.removeValue(forKey: ticket.session)
    else { preconditionFailure("a ticket is removed once") }
    byClaim[Claim(session: ticket.session, lock: ticket.request.lock)] = nil
    let last = list.removeLast()
    if last !== ticket {
      last.position = ticket.position
      list[ticket.position] = last
    }
    if !list.isEmpty { bySession[ticket.session] = list }
  }

  /// Decodes the row with this state key, and leaves out the void tickets.
  func queue(_ key: [UInt8], row: [UInt8]?) -> AdvisoryQueue {
    var queue = AdvisoryQueue(row: row, table: StateKey.table(of: key), clusterID: lane.settings.clusterID)
    let own = leases.ownLeases
    queue.entries.removeAll { own.contains($0.lease) ? byID[$0.ticket.begin] == nil : leases.hasExpired($0.lease) }
    return queue
  }
}
