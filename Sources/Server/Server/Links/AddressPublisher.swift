import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import Logging

import struct FSTables.NodeRecord

/// Writes this node's `advertise` address to the node directory if the directory has another one, so that clients are
/// sent to the right place (Docs/Decisions/0043). It submits requests to the node like a client.
///
///     idle ── the directory differs ──► reading the record ── it differs ──► writing ──► finished
///       ▲                                      │                                │
///       └───── it is equal, or an error ───────┴─────────── an error ───────────┘
///
/// **Invariants.** The record is changed at most once per start. It is written only by a member, and only right after a
/// linearizable read has shown that the record is neither removed nor that of another incarnation.
final class AddressPublisher {
  /// An ID that `PendingTable` never issues.
  private static let requestID = RequestID(.max)
  /// Short, because the write relies on the read before it.
  private static let timeout = Nanoseconds.seconds(1)
  private static let retryInterval = Nanoseconds.milliseconds(250)

  private enum State { case idle, reading, writing, finished }

  private let address: String
  private let node: Node
  private let inbox: Inbox
  private let log: Logger
  private var state = State.idle
  /// Whether a peer has another address for this node. Without a record, each node has only its own `peers` setting.
  private var isMisaddressed = false
  private(set) var nextDeadline = Instant.never

  init(address: String, node: Node, inbox: Inbox, log: Logger) {
    self.address = address
    self.node = node
    self.inbox = inbox
    self.log = log
  }

  var awaitsReply: Bool { state == .reading || state == .writing }

  /// Schedules a comparison with the node directory. Call whenever the directory has changed.
  func check(at time: Instant) { if state == .idle { nextDeadline = min(nextDeadline, time) } }

  /// Takes note of the address that a peer has for this node.
  func greeted(by hello: Hello, _ now: Instant) {
    guard !hello.receiverAddress.isEmpty, hello.receiverAddress != address else { return }
    isMisaddressed = true
    check(at: now)
  }

  func tick(_ now: Instant) {
    nextDeadline = .never
    guard isOutdated else { return }
    guard node.isReady, isMember else { return check(at: now + Self.retryInterval) }
    state = .reading
    submit(.get(RowPath(table: "fs_nodes", key: Array("\(node.settings.me.node.rawValue)".utf8)), columns: nil), now)
  }

  /// Removes the reply to this component's request from `replies`, if it is there, and handles it.
  func takeReply(from replies: inout [(id: RequestID, reply: Reply)], _ now: Instant) {
    guard let index = replies.firstIndex(where: { $0.id == Self.requestID }) else { return }
    let reply = replies.remove(at: index).reply
    if state == .reading, permitsWrite(reply) {
      let me = node.settings.me
      state = .writing
      submit(.setNode(NodeRecord(node: me.node, incarnation: me.incarnation, address: address)), now)
    } else if state == .writing, reply.problem == nil {
      state = .finished
      log.info("updated this node's address in the node directory", metadata: ["address": "\(address)"])
    } else {
      state = .idle
      check(at: now + Self.retryInterval)
    }
  }

  /// Whether this incarnation is a member, and the record, if there is one, is its own.
  private var isMember: Bool {
    let me = node.settings.me
    return node.raft.configuration.contains(me)
      && (node.catalog.node(me.node)?.incarnation ?? me.incarnation) == me.incarnation
  }

  /// Whether the directory needs a correction, as of this node's applied state.
  private var isOutdated: Bool {
    let me = node.settings.me
    guard let record = node.catalog.node(me.node) else {
      return isMisaddressed || node.nodeDirectory.addresses.contains { $0.node == me.node && $0.address != address }
    }
    return !record.isRemoved && record.address != address
  }

  /// Returns whether the record that was read is missing, or is this node's own and has another address.
  private func permitsWrite(_ reply: Reply) -> Bool {
    if let problem = reply.problem { return problem.code == .rowNotFound }
    guard case .object(let members)? = reply.body.withUnsafeBytes({ try? JSONValue(parsing: $0) }) else { return false }
    func has(_ name: String, _ text: String) -> Bool {
      members.contains { $0.name == name && $0.value == .string(text) }
    }
    return has("state", "member") && has("incarnation", node.settings.me.incarnation.description)
      && !has("address", address)
  }

  private func submit(_ operation: Operation, _ now: Instant) {
    inbox.put(.requested(Request(id: Self.requestID, deadline: now + Self.timeout, operation: operation)))
  }
}
