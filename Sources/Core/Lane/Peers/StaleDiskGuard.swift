import FSAPI
import FSJournal
import FSPrimitives
import FSRaft

// A data directory that was restored from a backup or cloned has the original's incarnation but not all of its
// promises. It could vote twice in a term, or help elect a leader that lacks entries it had acknowledged. The node
// cannot detect this, but its peers can (Docs/Decisions/0023).
//
//     each payload    this start and the log block it relies on ──► the peer remembers the newest
//     link opens      all starts and the block each one found ────► do they continue the remembered mark?
//                     fails and never starts again ◄── outdated ─── no: all its messages are ignored
//
// A clone that has missed nothing continues the mark, like a restart. So while the accepted process seems to be running, a new
// start waits, and that process is asked for its status (Docs/Decisions/0319). A reply proves that there are two, and the new one is
// rejected. The link leads to the original, so the verdict also goes back on the clone's own connection.
//
// A copy goes undetected if it only reaches nodes that never saw a later state of the original. A node that crashes
// forgets the marks that it received in its last second.

package struct StaleDiskState {
  /// The recorded starts of this data directory.
  let starts: [Boots.Boot]
  package var memory: PeerMemory
  /// When the changes to `memory` are due to be written.
  var writeAt = Instant.never
  package var isWriting = false
  /// The versions in the write that is in flight, and in the last one that succeeded.
  var writtenVersions: DirectoryVersions
  package var durableVersions: DirectoryVersions
  /// The same for the quarantine.
  var writtenQuarantine: Nanoseconds
  var durableQuarantine: Nanoseconds

  init(_ start: NumberedStart, foundSequence: UInt64) {
    var boot = start.boot
    boot.foundSequence = foundSequence
    starts = start.earlier + [boot]
    memory = start.peers
    (writtenVersions, durableVersions) = (memory.versions, memory.versions)
    writtenQuarantine = memory.quarantine
    durableQuarantine = memory.quarantine
  }

  /// The shortest quarantine that a restart may find, now or after the writes that are in flight or due.
  var guaranteedQuarantine: Nanoseconds { min(memory.quarantine, writtenQuarantine, durableQuarantine) }

  package var nextDeadline: Instant { isWriting ? .never : writeAt }
}

/// Rejects peers that run on a stale copy of their data directory, and stops this node if a peer rejects it.
///
/// Invariants:
/// - The last recorded start is the running one.
/// - A node that has been rejected has failed.
/// - No start is rejected because of a timeout. A timeout can only admit one.
package final class StaleDiskGuard {
  private let lane: Lane
  private let peerSet: PeerSet

  package private(set) var state: StaleDiskState
  private var unaccepted = UnacceptedStarts()

  package init(lane: Lane, peerSet: PeerSet, start: NumberedStart) {
    self.lane = lane
    self.peerSet = peerSet
    state = StaleDiskState(start, foundSequence: lane.journal.watermark)
  }

  /// Marks advance with every log write of a peer, so the file is updated with this delay.
  private static let writeDelay = Nanoseconds.seconds(1)
  /// The pause between the probes or direct replies for one start.
  private static let messageInterval = Nanoseconds.milliseconds(250)
  /// After this many probes without a reply, the accepted process counts as gone. A silent link closes after the same time.
  private static let probeCountMax = 12
  /// A clone falls silent once it has been rejected, and is reported for this long afterwards.
  private static let cloneReportTime = Nanoseconds.seconds(300)

  /// Returns whether to accept a payload, based on its sender's directory mark.
  package func admits(_ envelope: PayloadEnvelope, _ messages: [PeerMessage], from node: NodeID) -> Bool {
    let (member, mark) = (Member(node: node, incarnation: envelope.incarnation), envelope.mark)
    guard let place = state.memory.records.lastIndex(where: { $0.member == member }) else {
      admitStart(mark, of: member)
      return true
    }
    let known = state.memory.records[place].mark
    guard known.boot == mark.boot, known.nonce == mark.nonce else {
      return admitsStart(mark, of: member, after: known, messages)
    }
    if mark.sequence > known.sequence {
      state.memory.records[place].mark = mark
      if state.writeAt == .never { state.writeAt = lane.now + Self.writeDelay }
    }
    return true
  }

  private func admitsStart(
    _ mark: DirectoryMark, of member: Member, after known: DirectoryMark, _ messages: [PeerMessage]
  ) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.oldCopyAdmitted.isPlanted { return true }
    #endif
    var starts: [Boots.Boot]?
    for case .staleDisks(.starts(let reported)) in messages { starts = reported }
    let start = unaccepted.note(mark.nonce, of: member, at: lane.now)
    if let history = starts ?? start.waitingStarts, start.standing != .rejected {
      if mark.boot > known.boot, known.isContinued(by: history) {
        guard mayBeClone(start) else {
          // The starts in between have ended unnoticed. Their late payloads are no sign of a clone.
          for boot in history where boot.number > known.boot && boot.number < mark.boot {
            unaccepted.note(boot.nonce, of: member, at: lane.now).standing = .superseded
          }
          admitStart(mark, of: member)
          return true
        }
        start.standing = .waiting(starts: history)
      } else if start.standing != .superseded {
        reject(start)
      }
    }
    // Two nodes may doubt each other, so reply to this request. A stale copy's verdicts on other nodes are ignored like
    // its other messages.
    if messages.contains(.staleDisks(.startsWanted)) { sendStarts(to: member.node) }
    guard lane.fault == nil else { return false }
    if start.waitingStarts != nil {
      probeAcceptedProcess(for: start)
      return false
    }
    if start.standing == .rejected { start.isReported = true }
    let isNewer = mark.boot > known.boot
    if starts == nil, isNewer, !isClone(start) {
      peerSet.send(.staleDisks(.startsWanted), to: member.node)
    } else if !messages.contains(.staleDisks(.outdated(nonce: peerSet.ownMark.nonce))) {
      // Late payloads of an exited process are also rejected. Its successor has another nonce and ignores the
      // rejection.
      peerSet.send(.staleDisks(.outdated(nonce: mark.nonce)), to: member.node)
    }
    replyDirectly(isNewer && start.standing != .rejected ? .startsWanted : .outdated(nonce: mark.nonce), to: start)
    return false
  }

  /// Returns whether the process that a new start would succeed may still be running. After a restart, the link has closed.
  private func mayBeClone(_ start: UnacceptedStart) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.cloneDisplacesOriginal.isPlanted { return false }
    #endif
    return peerSet.isHeardSteadily(start.member.node) && start.probeCount < Self.probeCountMax
  }

  /// Returns whether a start has been rejected, and another process of its node has been heard since it appeared.
  private func isClone(_ start: UnacceptedStart) -> Bool {
    start.standing == .rejected && peerSet.peer(start.member.node).map { $0.heardAt > start.firstSeenAt } == true
  }

  private func probeAcceptedProcess(for start: UnacceptedStart) {
    guard lane.now >= start.nextMessageAt else { return }
    start.nextMessageAt = lane.now + Self.messageInterval
    start.probeCount += 1
    peerSet.send(.statusRequest(id: start.probeID), to: start.member.node)
  }

  /// Handles a status reply of an accepted process, which may answer a probe. A process that has failed may be replaced.
  package func receivedStatus(id: UInt64, _ status: NodeStatus, from node: NodeID) {
    let member = Member(node: node, incarnation: status.incarnation)
    for start in unaccepted.all where start.member == member && start.probeID == id && start.waitingStarts != nil {
      if status.state != "failed" { reject(start) }
    }
  }

  private func reject(_ start: UnacceptedStart) {
    start.standing = .rejected
    start.nextMessageAt = .zero
    lane.effects.notices.append(.peerOutdated(start.member.node))
  }

  /// Sends a message on the start's own connection. The receiver needs this lane's history in order to believe it.
  private func replyDirectly(_ message: StaleDiskMessage, to start: UnacceptedStart) {
    guard lane.now >= start.nextMessageAt else { return }
    start.nextMessageAt = lane.now + Self.messageInterval
    let payload = peerSet.payloadWithoutSession([.staleDisks(.starts(state.starts)), .staleDisks(message)])
    lane.effects.directReplies.append((start.member.node, payload))
  }

  private func admitStart(_ mark: DirectoryMark, of member: Member) {
    unaccepted.noteAccepted(mark.nonce, of: member, after: state.memory.mark(of: member)?.nonce, at: lane.now)
    state.memory.noteStart(mark, of: member)
    state.writeAt = lane.now
  }

  /// The other nodes that have had a start rejected, sorted. Those in `cloned` run on their accepted directory nevertheless.
  package var rejections: (cloned: [NodeID], outdated: [NodeID]) {
    var cloned: Set<NodeID> = []
    var outdated: Set<NodeID> = []
    for start in unaccepted.all where start.isReported {
      let host = start.member.node.host
      guard host != lane.settings.me.node.host, peerSet.isPeer(host) else { continue }
      if !isClone(start) {
        outdated.insert(host)
      } else if lane.now < start.lastSeenAt + Self.cloneReportTime {
        cloned.insert(host)
      }
    }
    return (cloned.sorted(), outdated.subtracting(cloned).sorted())
  }

  package func sendStarts(to node: NodeID) { peerSet.send(.staleDisks(.starts(state.starts)), to: node) }

  package func handleMessage(_ message: StaleDiskMessage, by node: NodeID) {
    switch message {
    case .starts: break
    case .startsWanted: sendStarts(to: node)
    case .outdated(let nonce):
      guard nonce == peerSet.ownMark.nonce, state.memory.rejectedBy == nil else { return }
      (state.memory.rejectedBy, state.writeAt) = (node, lane.now)
      lane.fail(HealthProblem.rejectionPrefix + "\(OpenError.outdated(by: node, me: lane.settings.me.node))")
    }
  }

  /// Writes the peer memory if a write is due. Called at the end of a turn.
  package func writePeerMemoryWhenDue() {
    guard state.nextDeadline != .never, lane.now >= state.writeAt else { return }
    (state.writeAt, state.isWriting) = (.never, true)
    state.writtenVersions = state.memory.versions
    state.writtenQuarantine = state.memory.quarantine
    lane.effects.peerMemory = state.memory.nextWrite
  }

  /// Changes the directory's versions, and has them written at the end of this turn if they differ.
  package func updateVersions(_ change: (inout DirectoryVersions) -> Void) {
    let before = state.memory.versions
    change(&state.memory.versions)
    if state.memory.versions != before { state.writeAt = lane.now }
  }

  /// Changes the directory's quarantine, and has it written at the end of this turn if it differs.
  func setQuarantine(_ quarantine: Nanoseconds) {
    guard quarantine != state.memory.quarantine else { return }
    state.memory.quarantine = quarantine
    state.writeAt = lane.now
  }

  /// Brings a pending write of the peer memory forward to the end of this turn.
  package func writeSoon() { if state.writeAt != .never { state.writeAt = lane.now } }

  /// Handles a finished write. After a failure the same slot is rewritten, so that the other slot stays intact.
  package func peerMemoryWriteFinished(isDurable: Bool) {
    state.isWriting = false
    if isDurable {
      state.durableVersions = state.writtenVersions
      state.durableQuarantine = state.writtenQuarantine
    }
    // A write that has failed may have reached the disk all the same.
    state.durableQuarantine = min(state.durableQuarantine, state.writtenQuarantine)
    if isDurable { state.memory.generation += 1 } else { state.writeAt = lane.now + Self.writeDelay }
  }

  package func checkInvariants() {
    precondition(state.starts.last?.number == lane.boot, "the last recorded start is the running one")
    precondition(state.memory.rejectedBy == nil || lane.fault != nil, "a fenced node has failed")
  }
}
