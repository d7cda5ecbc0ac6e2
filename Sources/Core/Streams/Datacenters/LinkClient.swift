import FSAPI
import FSEncoding
import FSPrimitives
import FSTables

/// A response of the other cluster.
package struct LinkPage {
  package var response: LinkResponse
  var rowCount: Int
  /// The uncompressed bytes that this node has received.
  var byteCount = 0
  /// The worker that has the rows, and its number for them. Nil if they are among the response's events.
  var keeper: (node: NodeID, id: UInt64)?
}

/// Sends this node's requests to the other cluster.
///
/// Invariant: every completion is called once, from the task queue, unless the node stops first.
package final class LinkClient {
  package typealias Completion = (Result<LinkPage, Problem>) -> Void

  private let lane: Lane

  /// In the order of their deadlines.
  private var calls: [(id: UInt64, deadline: Instant, done: Completion)] = []
  private var lastCall: UInt64
  private var hasTimer = false
  /// The uncompressed size of all responses.
  package private(set) var receivedBytes: UInt64 = 0

  /// The driver's own timeout has the better message, and so comes first.
  private static let grace = Nanoseconds.milliseconds(500)

  init(lane: Lane) {
    self.lane = lane
    // A reply may outlive the process that sent its request.
    lastCall = lane.boot << 40
  }

  package func send(_ request: LinkRequest, to peer: LinkRecord.Peer, then done: @escaping Completion) {
    let timeout = lane.settings.changes.linkTimeout
    var request = request
    request.versions = VersionClaim(supported: lane.settings.supportedVersions, finalized: lane.catalog.clusterVersion)
    lastCall += 1
    calls.append((lastCall, lane.now + timeout + Self.grace, done))
    let preferred = peer.preferringEndpoint(Int(lane.settings.me.node.host.rawValue))
    lane.effects.linkSends.append(LinkSend(id: lastCall, peer: preferred, payload: request.encoded, timeout: timeout))
    if !hasTimer { expire() }
  }

  package func replied(to id: UInt64, _ result: Result<[UInt8], Problem>) {
    guard let index = calls.firstIndex(where: { $0.id == id }) else { return }
    let done = calls.remove(at: index).done
    if case .success(let bytes) = result { receivedBytes += UInt64(bytes.count) }
    lane.tasks.soon { done(result.flatMap(Self.page)) }
  }

  /// Drops all completions, which hold references to the components that are waiting.
  func cancelAll() { calls = [] }

  /// Fails the overdue calls, and sets the timer for the next one.
  private func expire() {
    while let oldest = calls.first, oldest.deadline <= lane.now {
      replied(to: oldest.id, .failure(Problem(.deadlineExceeded, "The other datacenter did not respond in time.")))
    }
    hasTimer = !calls.isEmpty
    if let oldest = calls.first { lane.tasks.at(oldest.deadline, expire) }
  }

  private static func page(_ bytes: [UInt8]) -> Result<LinkPage, Problem> {
    guard let response = try? decode(bytes, { (reader) throws(DecodeError) in try LinkResponse(from: &reader) }) else {
      return .failure(.unexpectedResponse)
    }
    return .success(LinkPage(response: response, rowCount: response.events.count { $0.isRow }, byteCount: bytes.count))
  }
}

extension LinkRecord.Peer {
  /// Rotates the endpoints, so that callers with different numbers start with different nodes.
  package func preferringEndpoint(_ number: Int) -> LinkRecord.Peer {
    var rotated = self
    let first = number % max(1, endpoints.count)
    rotated.endpoints = Array(endpoints[first...] + endpoints[..<first])
    return rotated
  }
}

extension LinkSend {
  /// The requests that a driver has to keep in flight: the pulls, a measurement of the backlog, and one of an ended session.
  package static let inFlightMax = RoundQueue.requestsMax + 2
}
