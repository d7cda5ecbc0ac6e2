import FSAPI
import FSNode
import FSPrimitives
import FSRing
import FSTables
import FSTransport
import FileStoreClient

/// Sends the node's requests to the linked cluster: over HTTP/2, with this node's certificate.
///
/// Each request in flight has a thread with a blocking client, which also decompresses the response. The threads prefer different
/// nodes of the other cluster. They are started on demand, and end with this object.
final class LinkTransport {
  private typealias Outcome = (id: UInt64, result: Result<[UInt8], Problem>)
  private typealias Job = (send: LinkSend, delay: Nanoseconds, finish: @Sendable (Outcome) -> Void)

  /// Holds the next job. A newer one replaces it, because the node no longer waits for the older.
  private final class Slot: @unchecked Sendable {
    let condition = Condition()
    var job: Job?
    var isClosed = false
  }

  /// The time without a request after which the connections are closed. A node that runs the link sends a request about
  /// every second.
  private static let idleTime = Nanoseconds.seconds(30)

  private let outcomes: BackgroundTasks<Outcome>
  private let identity: ClientIdentity
  /// The threads, each with the last request that it was given until that is answered.
  private var threads: [(slot: Slot, request: UInt64?)] = []

  init(_ configuration: ServerConfiguration, ring: Ring) throws(SystemError) {
    outcomes = try BackgroundTasks(ring: ring, token: Token(.datacenter).rawValue)
    identity = .certificate(file: configuration.certificate, key: configuration.key)
  }

  deinit {
    for (slot, _) in threads { slot.condition.signal { slot.isClosed = true } }
  }

  /// `injectedDelay` is for tests, and applies to both the request and the response.
  func send(_ send: LinkSend, injectedDelay: Nanoseconds) {
    let finish = outcomes.expect()
    let index: Int
    do throws(SystemError) { index = try chooseThread() } catch {
      // The node retries the request, and that starts the thread again.
      return finish((send.id, .failure(Problem(.notReady, "The request was not sent: \(error)."))))
    }
    threads[index].request = send.id
    let slot = threads[index].slot
    let replaced = slot.condition.signal { exchange(&slot.job, with: (send, injectedDelay, finish)) }
    if let replaced { replaced.finish((replaced.send.id, .failure(Problem(.notReady, "The request was superseded.")))) }
  }

  /// Returns the first idle thread, or a new one, or else the one with the oldest request.
  private func chooseThread() throws(SystemError) -> Int {
    if let idle = threads.firstIndex(where: { $0.request == nil }) { return idle }
    guard threads.count < LinkSend.inFlightMax else {
      let oldest = threads.compactMap(\.request).min()
      return threads.firstIndex { $0.request == oldest } ?? 0
    }
    let slot = Slot()
    let number = threads.count
    try DetachedThread.start(name: "standby-link") { [identity] in Self.work(slot, number: number, identity) }
    threads.append((slot, nil))
    return number
  }

  /// Handles a completion with the token `datacenter`.
  func complete(_ result: Int32) -> [NodeEvent] {
    let finished = outcomes.complete(result)
    for index in threads.indices where finished.contains(where: { $0.id == threads[index].request }) {
      threads[index].request = nil
    }
    return finished.map { .linkReplied(id: $0.id, $0.result) }
  }

  // MARK: - A thread

  private static func work(_ slot: Slot, number: Int, _ identity: ClientIdentity) {
    var connected: (peer: LinkRecord.Peer, client: Client)?
    while let (send, delay, finish) = nextJob(in: slot) {
      func travel() { if delay > .zero { slot.condition.wait(until: { false }, atMost: delay, then: {}) } }
      do throws(ClientError) {
        let client =
          if let connected, connected.peer == send.peer { connected.client } else {
            try connect(to: send.peer.preferringEndpoint(number), identity)
          }
        connected = (send.peer, client)
        var request = ClientRequest(.post, ReplicationRoutes.peerPath, body: send.payload, isSafeToRetry: true)
        request.timeoutMilliseconds = UInt32(send.timeout.wholeMilliseconds)
        request.attemptMilliseconds = request.timeoutMilliseconds / 2
        travel()
        let response = try client.send(request)
        travel()
        finish((send.id, result(of: response)))
      } catch {
        finish(
          (
            send.id,
            .failure(
              Problem(.notReady, "The other datacenter cannot be reached, or does not trust this cluster: \(error)."))
          ))
      }
      if staysIdle(slot) { connected = nil }
    }
  }

  /// Waits for a job. Returns true if none has arrived within `idleTime`.
  private static func staysIdle(_ slot: Slot) -> Bool {
    slot.condition.wait(until: { slot.job != nil || slot.isClosed }, atMost: idleTime, then: { slot.job == nil })
  }

  private static func nextJob(in slot: Slot) -> Job? {
    slot.condition.wait(until: { slot.job != nil || slot.isClosed }, then: { slot.job.take() })
  }

  private static func connect(to peer: LinkRecord.Peer, _ identity: ClientIdentity) throws(ClientError) -> Client {
    try Client(
      ClientConfiguration(
        linkedCluster: peer.clusterID, endpoints: peer.endpoints, authority: peer.nodeAuthority, identity: identity))
  }

  private static func result(of response: ClientResponse) -> Result<[UInt8], Problem> {
    if let problem = response.problem {
      let code = ErrorCode.allCases.first { $0.name == problem.code } ?? .notReady
      return .failure(Problem(code, "The other datacenter responded: \(problem.detail)"))
    }
    guard let bytes = LinkPayload.decompressed(response.body) else {
      return .failure(Problem(.notReady, "The other datacenter sent a malformed response."))
    }
    return .success(bytes)
  }
}
