import FSAPI
import FSNode
import FSPrimitives

/// Decides when the requests of clients reach the node, so that a heavy client cannot hurt the others.
///
/// The size of a response is unknown until the read has run, so every read carries a response limit. A read that would
/// exceed its limit costs the node almost nothing and comes back with the size it needs. It then waits in a fair queue
/// until that much memory can be reserved, and runs again:
///
///     get ──────────────────────► run ──► response
///     scan, lookup ─► scan queue ─┘ │▲
///                         too large ▼│ memory reserved
///                          large read queue
///
/// The limit travels with a forwarded read. The reservations made here therefore also bound what a leader produces for
/// this node in one turn, and how many response bytes are ahead of Raft's messages on the link between the two.
/// See Docs/Decisions/0041.
///
/// **Invariants.** Each submitted request ends exactly once: `complete` returns true for it, or `cancel`, `expire` or
/// `close` drops it. A small read never waits for a large one. Only the connections that use more than their share of
/// a limit are rejected before the limit is exhausted.
package final class AdmissionController {
  /// The resources that one connection uses.
  private struct Account {
    /// Incremented when the connection closes, because the slot is reused.
    var generation = 0
    var requests = 0
    var requestBytes = 0
    var runningScans = 0
    /// The role of the latest scan. The connection's scans count against its share.
    var scanClaimant = Claimant("fs_unknown", .ordinary)
    var bufferedBytes = 0
    var isSocketFull = false
  }

  /// The resources that one request holds. The type has no references, so that it is cheap to copy.
  private struct Ticket {
    enum State { case queued, running, runningScan, runningLargeRead }

    var slot: Int
    var generation: Int
    var requestBytes: Int
    var isRead: Bool
    var state: State
  }

  private let limits: AdmissionLimits
  /// The limit of `bufferedBytes`, which is lower while memory is low.
  private var bufferedBytesMax: Int
  private let connectionsMax: Int
  /// Indexed by connection slot.
  private var accounts: ContiguousArray<Account> = []
  /// Indexed by the slot of the request's ID in the `PendingTable`.
  private var tickets: ContiguousArray<Ticket?> = []
  /// The reads among those requests, with the same index. They are saved because they may have to run again.
  private var savedReads: ContiguousArray<Request?> = []
  private var scanQueue = FairQueue<RequestID>()
  private var largeReadQueue = FairQueue<RequestID>()
  private var requests = 0
  private var requestBytes = 0
  private var reads = 0
  /// The running scans, and the claimant and the starting `second` of each, with the index of `tickets`.
  private var scans: FairPool
  private var scanClaims: ContiguousArray<(claimant: Claimant, second: Int)?> = []
  /// Counts the calls of `noteSecond`.
  private var second = 0
  private var largeReadBytes = 0
  /// Bytes of responses that clients have not read yet.
  private(set) var bufferedBytes = 0
  /// When `expire` has to be called next.
  private(set) var nextDeadline = Instant.never
  /// How often a read exceeded its response limit and had to run again.
  private(set) var deferredReads: UInt64 = 0
  /// The limits that have caused a rejection since `takeLimitsReached`.
  private var limitsReached: Set<Limit> = []

  /// Queued requests are checked for expiry at most this often, because the check visits all of them.
  private static let expiryInterval = Nanoseconds.milliseconds(10)

  init(limits: AdmissionLimits, connectionsMax: Int) {
    self.limits = limits
    self.connectionsMax = connectionsMax
    bufferedBytesMax = limits.bufferedBytesMax
    // A role that is alone can run twice `scansMax`.
    scans = FairPool(PoolLimit("scans", unit: "scans in this lane", shared: 8 * limits.scansMax / 3))
  }

  /// While the process is near its memory budget, large requests run one at a time and fewer responses are buffered.
  var isMemoryLow = false {
    didSet { bufferedBytesMax = limits.bufferedBytesMax / (isMemoryLow ? 4 : 1) }
  }

  /// Names the role that holds the most scans, if some wait while another has been running for seconds.
  var scanUsage: [LimitUsage] {
    !scanQueue.isEmpty && scanClaims.contains { second - ($0?.second ?? second) >= 2 } ? scans.shareUsage : []
  }

  /// Call it once a second.
  func noteSecond() { second += 1 }

  /// The number of requests that wait in a queue.
  var queuedCount: Int { scanQueue.count + largeReadQueue.count }

  /// True if unread responses take so much memory that no scan or large read can start on any connection.
  var isBufferFull: Bool { bufferedBytes + largeReadBytes >= bufferedBytesMax / 4 * 3 }

  // MARK: - Connections

  /// Starts accounting for a new connection.
  func open(slot: Int) {
    while accounts.count <= slot { accounts.append(Account()) }
  }

  /// Records how many response bytes a connection has buffered, and whether its socket accepts no more for now.
  func setBuffered(_ bytes: Int, isSocketFull: Bool, slot: Int) {
    bufferedBytes += bytes - accounts[slot].bufferedBytes
    (accounts[slot].bufferedBytes, accounts[slot].isSocketFull) = (bytes, isSocketFull)
  }

  /// Names the role for which a connection is about to submit a scan or a lookup.
  func setScanClaimant(_ claimant: Claimant, slot: Int) { accounts[slot].scanClaimant = claimant }

  /// Ends accounting for a connection and returns its queued requests, which will never run.
  func close(slot: Int) -> [RequestID] {
    let dropped = accounts[slot].requests > 0 ? dropQueued { tickets[$0.slot]?.slot == slot } : []
    bufferedBytes -= accounts[slot].bufferedBytes
    accounts[slot] = Account(generation: accounts[slot].generation + 1)
    return dropped
  }

  // MARK: - Requests

  /// Returns the error for a request of `bytes` bytes that cannot be accepted now, or nil if it can.
  ///
  /// An essential request, such as a commit, may use the reserve of requests even if its connection has used up its
  /// share.
  package func rejection(_ kind: RequestKind, bytes: Int = 0, isEssential: Bool = false, slot: Int) -> Problem? {
    let account = accounts[slot]
    let held = isEssential ? 0 : account.requests
    guard limits.requests.admits(1, held: held, used: requests, connectionsMax: connectionsMax) else {
      return reject(.requests, "too many requests are in progress")
    }
    if bytes > limits.smallBytes, let problem = largeRequestRejection(bytes: bytes, account) { return problem }
    if kind.isRead, bufferedBytes > bufferedBytesMax, account.bufferedBytes > 0 {
      return reject(.responseBuffer, "too many responses have not been read by their clients")
    }
    return nil
  }

  private func largeRequestRejection(bytes: Int, _ account: Account) -> Problem? {
    guard
      limits.requestBytes.admits(bytes, held: account.requestBytes, used: requestBytes, connectionsMax: connectionsMax)
    else { return reject(.requestMemory, "too many large requests are in progress") }
    guard !isMemoryLow || requestBytes == 0 || requestBytes + bytes <= limits.lowMemoryRequestBytes else {
      return reject(.requestMemory, "memory is low, and other large requests are in progress")
    }
    return nil
  }

  @inline(never) private func reject(_ limit: Limit, _ reason: String) -> Problem {
    limitsReached.insert(limit)
    return .overloaded(reason)
  }

  /// Returns the limits that are reached now, or have caused a rejection since the last call.
  func takeLimitsReached() -> Set<Limit> {
    defer { limitsReached = [] }
    return isBufferFull ? limitsReached.union([.responseBuffer]) : limitsReached
  }

  /// Accepts a request. If it can run now, sets its response limit and returns true; otherwise `next` returns it later.
  func submit(_ request: inout Request, _ kind: RequestKind, slot: Int) -> Bool {
    let index = request.id.slot
    let byteCount = kind == .read ? 0 : request.operation.byteCount
    let bytes = byteCount > limits.smallBytes ? byteCount : 0
    requests += 1
    requestBytes += bytes
    accounts[slot].requests += 1
    accounts[slot].requestBytes += bytes
    while tickets.count <= index {
      tickets.append(nil)
      savedReads.append(nil)
      scanClaims.append(nil)
    }
    tickets[index] = Ticket(
      slot: slot, generation: accounts[slot].generation, requestBytes: bytes, isRead: kind.isRead,
      state: kind == .scan ? .queued : .running)
    guard kind.isRead else { return true }
    reads += 1
    if kind == .read { request.responseBytesMax = firstAttemptBytes(slot: slot) }
    savedReads[index] = request
    return kind == .read || submitScan(&request, slot: slot)
  }

  private func submitScan(_ request: inout Request, slot: Int) -> Bool {
    guard scanQueue.isEmpty, canStartScan(slot: slot) else {
      scanQueue.append(request.id, cost: 1, slot: slot)
      nextDeadline = min(nextDeadline, request.deadline)
      return false
    }
    request = startScan(request.id)
    return true
  }

  /// Returns the next queued request that can run, or nil if there is none. Call it until it returns nil after each turn.
  func next() -> Request? {
    if !scanQueue.isEmpty, let id = scanQueue.popFirst(where: canStartScan) { return startScan(id) }
    guard !largeReadQueue.isEmpty, largeReadBytes < limits.largeReadWindowBytes,
      let id = largeReadQueue.popFirst(where: canBuffer), let read = savedReads[id.slot]
    else { return nil }
    tickets[id.slot]?.state = .runningLargeRead
    largeReadBytes += read.responseBytesMax
    return read
  }

  /// Takes the node's reply, of which only `responseBytesNeeded` matters. Returns false if the read was queued to run
  /// again, in which case the reply is not for the client.
  func complete(_ id: RequestID, responseBytesNeeded: Int?) -> Bool {
    if let responseBytesNeeded, requeue(id, bytes: responseBytesNeeded) { return false }
    cancel(id)
    return true
  }

  @inline(never) private func requeue(_ id: RequestID, bytes needed: Int) -> Bool {
    guard let ticket = tickets[id.slot], let read = savedReads[id.slot], isOpen(ticket) else { return false }
    stop(id, ticket)
    deferredReads += 1
    // The limit grows with each attempt, so that even a row that keeps growing is returned in the end.
    let bytes = max(needed, read.responseBytesMax + read.responseBytesMax / 4)
    tickets[id.slot]?.state = .queued
    savedReads[id.slot]?.responseBytesMax = bytes
    largeReadQueue.append(id, cost: bytes, slot: ticket.slot)
    nextDeadline = min(nextDeadline, read.deadline)
    return true
  }

  /// Ends a request that is in no queue, and releases what it holds.
  func cancel(_ id: RequestID) {
    guard let ticket = tickets[id.slot].take() else { preconditionFailure("a request ends exactly once") }
    if ticket.state != .running { stop(id, ticket) }
    requests -= 1
    requestBytes -= ticket.requestBytes
    if ticket.isRead {
      reads -= 1
      savedReads[id.slot] = nil
    }
    guard isOpen(ticket) else { return }
    accounts[ticket.slot].requests -= 1
    accounts[ticket.slot].requestBytes -= ticket.requestBytes
  }

  /// Drops and returns the queued requests whose deadline has passed.
  func expire(at now: Instant) -> [RequestID] {
    var earliest = Instant.never
    let expired = dropQueued { id in
      guard let deadline = savedReads[id.slot]?.deadline, deadline > now else { return true }
      earliest = min(earliest, deadline)
      return false
    }
    nextDeadline = max(earliest, now + Self.expiryInterval)
    return expired
  }

  // MARK: - Scheduling

  private func isOpen(_ ticket: Ticket) -> Bool { accounts[ticket.slot].generation == ticket.generation }

  /// The nth concurrent read gets 1/n of `firstAttemptBytes`, so the sum of all limits grows only logarithmically.
  private func firstAttemptBytes(slot: Int) -> Int {
    guard largeReadQueue.isEmpty, canBuffer(slot: slot) else { return limits.smallBytes }
    return max(limits.smallBytes, limits.firstAttemptBytes / reads)
  }

  /// Returns whether a large response may be produced for a connection.
  ///
  /// A full socket stops the connection at once. Responses that wait for HTTP/2 flow control may belong to a single
  /// stalled stream, so they stop the connection only when memory is short.
  private func canBuffer(slot: Int) -> Bool {
    let account = accounts[slot]
    guard account.bufferedBytes > limits.connectionBufferedBytesMax else { return !isBufferFull }
    return !account.isSocketFull && bufferedBytes + largeReadBytes < bufferedBytesMax / 2
  }

  private func canStartScan(slot: Int) -> Bool {
    guard canBuffer(slot: slot) else { return false }
    // A scan can wait or run for long, so the connections of one role must not take all places.
    return accounts[slot].runningScans == 0 ? scans.allows(accounts[slot].scanClaimant) : scans.count < limits.scansMax
  }

  private func startScan(_ id: RequestID) -> Request {
    guard let ticket = tickets[id.slot], var read = savedReads[id.slot] else {
      preconditionFailure("a scan has a ticket")
    }
    scans.add(1, for: accounts[ticket.slot].scanClaimant)
    scanClaims[id.slot] = (accounts[ticket.slot].scanClaimant, second)
    accounts[ticket.slot].runningScans += 1
    let pageBytes = limits.scanPageBytes
    read.responseBytesMax = max(pageBytes.lowerBound, pageBytes.upperBound / (scans.count + scanQueue.count))
    tickets[id.slot]?.state = .runningScan
    savedReads[id.slot] = read
    return read
  }

  /// Releases what a request holds only while it runs.
  private func stop(_ id: RequestID, _ ticket: Ticket) {
    switch ticket.state {
    case .queued, .running: break
    case .runningScan:
      if let claim = scanClaims[id.slot].take() { scans.release(for: claim.claimant) }
      if isOpen(ticket) { accounts[ticket.slot].runningScans -= 1 }
    case .runningLargeRead: largeReadBytes -= savedReads[id.slot]?.responseBytesMax ?? 0
    }
  }

  private func dropQueued(where isDropped: (RequestID) -> Bool) -> [RequestID] {
    let dropped = scanQueue.removeAll(where: isDropped) + largeReadQueue.removeAll(where: isDropped)
    for id in dropped { cancel(id) }
    return dropped
  }
}

extension Problem {
  /// A 429 that names the limit of this node that was reached.
  package static func overloaded(_ reason: String) -> Problem {
    Problem(.overloaded, "The node is overloaded: \(reason). Retry after the time given in retry-after.")
  }
}
