import Primitives
import Raft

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

/// What nodes say about the starts of their data directories.
package enum AdmissionMessage: Equatable, Sendable {
  /// The sender's starts; the last one speaks.
  case starts([Boots.Boot])
  /// They have not come.
  case startsWanted
  /// The start with this nonce does not continue what the sender remembers of that directory.
  case outdated(nonce: UInt64)
}

struct Admission {
  /// Of this directory.
  let starts: [Boots.Boot]
  var own: DirectoryMark
  var memory: PeerMemory
  /// When what has changed in `memory` is to be written.
  var writeAt = Instant.never
  var isWriting = false

  init(_ start: NumberedStart, foundSequence: UInt64) {
    var boot = start.boot
    boot.foundSequence = foundSequence
    starts = start.earlier + [boot]
    own = DirectoryMark(boot: boot.number, nonce: boot.nonce, sequence: 0)
    memory = start.peers
  }

  var nextDeadline: Instant { isWriting ? .never : writeAt }
}

extension Node {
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
      if admission.writeAt == .never { admission.writeAt = now + Self.rememberWithin }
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
    guard fault == nil else { return false }
    if starts != nil { effects.notices.append(.peerOutdated(member.node)) }
    if starts == nil, mark.boot > known.boot {
      send(.admission(.startsWanted), to: member.node)
    } else if !messages.contains(.admission(.outdated(nonce: admission.own.nonce))) {
      // What a process said that has ended since is refused as well: its successor has another nonce, and does not mind.
      send(.admission(.outdated(nonce: mark.nonce)), to: member.node)
    }
    return false
  }

  private func admitStart(_ mark: DirectoryMark, of member: Member) {
    admission.memory.noteStart(mark, of: member)
    admission.writeAt = now
  }

  func tellStarts(to node: NodeID) { send(.admission(.starts(admission.starts)), to: node) }

  func admissionSaid(_ message: AdmissionMessage, by node: NodeID) {
    switch message {
    case .starts: break
    case .startsWanted: tellStarts(to: node)
    case .outdated(let nonce):
      guard nonce == admission.own.nonce, admission.memory.refusedBy == nil else { return }
      (admission.memory.refusedBy, admission.writeAt) = (node, now)
      fail("its data directory is refused: \(OpenRefusal.outdated(by: node, me: settings.me.node))")
    }
  }

  /// A process that stops waits for that.
  package var isWritingPeerMemory: Bool { admission.isWriting }

  /// At the end of a turn.
  func rememberPeers() {
    guard admission.nextDeadline != .never, now >= admission.writeAt else { return }
    (admission.writeAt, admission.isWriting) = (.never, true)
    effects.peerMemory = admission.memory.nextWrite
  }

  /// After a failure the same slot is written again: the other one is sound.
  func peersRemembered(isDurable: Bool) {
    admission.isWriting = false
    if isDurable { admission.memory.generation += 1 } else { admission.writeAt = now + Self.rememberWithin }
  }
}

// MARK: Bytes (Docs/Formats.md, "Peer messages")

extension AdmissionMessage {
  private enum Kind: UInt8 { case starts = 1, startsWanted, outdated }

  func encode(into writer: inout ByteWriter) {
    switch self {
    case .starts(let starts):
      writer.write(Kind.starts.rawValue)
      Boots.encode(starts, into: &writer)
    case .startsWanted: writer.write(Kind.startsWanted.rawValue)
    case .outdated(let nonce):
      writer.write(Kind.outdated.rawValue)
      writer.write(nonce)
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    switch Kind(rawValue: try reader.read()) {
    case .starts: self = .starts(try Boots.readList(&reader))
    case .startsWanted: self = .startsWanted
    case .outdated: self = .outdated(nonce: try reader.read())
    case nil: throw .invalid("a message about starts of no kind")
    }
  }
}
