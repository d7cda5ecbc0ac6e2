import FSJournal
import FSPrimitives
import FSRaft

// A data directory that was restored from a backup, or cloned, has the incarnation of the original and not all of its promises: it
// would vote twice in a term, and help to elect a leader that lacks what it had acknowledged. It cannot know that; its peers can
// (Docs/Decisions/0023).
//
//     each payload     this start, and the block of the log that it relies on ──► the peer remembers the newest of them
//     a link opens     all starts, and the block that each has found ───────────► does that continue what is remembered?
//                      serves no more, and never starts again ◄── outdated ────── no: nothing that it says is heard
//
// What it does not do: tell a copy that reaches only nodes which never heard more of the original than the copy holds. A node that
// crashes forgets what it heard in its last second.

struct Admission {
  /// Of this directory.
  let starts: [Boots.Boot]
  var memory: PeerMemory
  /// When what has changed in `memory` is to be written.
  var writeAt = Instant.never
  var isWriting = false

  init(_ start: NumberedStart, foundSequence: UInt64) {
    var boot = start.boot
    boot.foundSequence = foundSequence
    starts = start.earlier + [boot]
    memory = start.peers
  }

  var nextDeadline: Instant { isWriting ? .never : writeAt }
}

/// Rejects peers that run on a stale copy of their data directory, and stops this node if a peer rejects it.
///
/// Invariants:
/// - The last recorded start is the running one.
/// - A node that has been rejected has failed.
final class DiskFencing {
  private let lane: Lane
  private let peerSet: PeerSet

  private(set) var admission: Admission

  init(lane: Lane, peerSet: PeerSet, start: NumberedStart) {
    self.lane = lane
    self.peerSet = peerSet
    admission = Admission(start, foundSequence: lane.journal.watermark)
  }

  /// Marks rise with every write of a peer's log; the file follows so much later.
  private static let rememberWithin = Nanoseconds.seconds(1)

  /// Whether the sender of a payload is heard.
  func admits(_ envelope: PayloadEnvelope, _ messages: [PeerMessage], from node: NodeID) -> Bool {
    let (member, mark) = (Member(node: node, incarnation: envelope.incarnation), envelope.mark)
    guard let place = admission.memory.records.lastIndex(where: { $0.member == member }) else {
      admitStart(mark, of: member)
      return true
    }
    let known = admission.memory.records[place].mark
    guard known.boot == mark.boot, known.nonce == mark.nonce else {
      return admitsStart(mark, of: member, after: known, messages)
    }
    if mark.sequence > known.sequence {
      admission.memory.records[place].mark = mark
      if admission.writeAt == .never { admission.writeAt = lane.now + Self.rememberWithin }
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
    for case .admission(.starts(let told)) in messages { starts = told }
    if let starts, mark.boot > known.boot, known.isContinued(by: starts) {
      admitStart(mark, of: member)
      return true
    }
    // Two nodes may doubt each other. But what a copy thinks of others counts as little as anything else that it says.
    if messages.contains(.admission(.startsWanted)) { tellStarts(to: member.node) }
    guard lane.fault == nil else { return false }
    if starts != nil { lane.effects.notices.append(.peerOutdated(member.node)) }
    if starts == nil, mark.boot > known.boot {
      peerSet.send(.admission(.startsWanted), to: member.node)
    } else if !messages.contains(.admission(.outdated(nonce: peerSet.ownMark.nonce))) {
      // What a process said that has ended since is refused as well: its successor has another nonce, and does not mind.
      peerSet.send(.admission(.outdated(nonce: mark.nonce)), to: member.node)
    }
    return false
  }

  private func admitStart(_ mark: DirectoryMark, of member: Member) {
    admission.memory.noteStart(mark, of: member)
    admission.writeAt = lane.now
  }

  func tellStarts(to node: NodeID) { peerSet.send(.admission(.starts(admission.starts)), to: node) }

  func admissionSaid(_ message: AdmissionMessage, by node: NodeID) {
    switch message {
    case .starts: break
    case .startsWanted: tellStarts(to: node)
    case .outdated(let nonce):
      guard nonce == peerSet.ownMark.nonce, admission.memory.refusedBy == nil else { return }
      (admission.memory.refusedBy, admission.writeAt) = (node, lane.now)
      lane.fail("its data directory is refused: \(OpenError.outdated(by: node, me: lane.settings.me.node))")
    }
  }

  /// At the end of a turn.
  func rememberPeers() {
    guard admission.nextDeadline != .never, lane.now >= admission.writeAt else { return }
    (admission.writeAt, admission.isWriting) = (.never, true)
    lane.effects.peerMemory = admission.memory.nextWrite
  }

  /// Brings a pending write of the peer memory forward to the end of this turn.
  func writeSoon() { if admission.writeAt != .never { admission.writeAt = lane.now } }

  /// After a failure the same slot is written again: the other one is sound.
  func peersRemembered(isDurable: Bool) {
    admission.isWriting = false
    if isDurable { admission.memory.generation += 1 } else { admission.writeAt = lane.now + Self.rememberWithin }
  }

  func checkInvariants() {
    precondition(admission.starts.last?.number == lane.boot, "the last recorded start is the running one")
    precondition(admission.memory.refusedBy == nil || lane.fault != nil, "a fenced node has failed")
  }
}
