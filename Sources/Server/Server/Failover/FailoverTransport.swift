import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSRing
import FSTables
import FileStoreClient

/// Sends the node's requests for a lease: to the standby with this node's certificate, and to the witness with its token.
///
/// Each of the two sites has a thread and connections of its own, so that a renewal waits neither for the link's data nor for a
/// site that is lost. A thread ends when it has been idle for a while.
final class FailoverTransport {
  private typealias Outcome = (id: UInt64, reply: Reply)
  private typealias Job = (send: FailoverSend, finish: @Sendable (Outcome) -> Void)

  private final class Queue: @unchecked Sendable {
    let condition = Condition()
    var jobs: [Job] = []
    var hasThread = false
  }

  private enum Destination: Equatable {
    case standby(LinkRecord.Peer)
    case witness(FailoverRecord.Witness)
  }

  /// A switchover sends its requests beside the periodic ones. Beyond that, the node no longer waits for the oldest.
  private static let jobsMax = 2
  private static let idleTime = Nanoseconds.seconds(10)
  /// A request can try two nodes.
  private static let attemptMilliseconds = FailoverSend.timeout.wholeMilliseconds / 2

  private let outcomes: BackgroundTasks<Outcome>
  private let identity: ClientIdentity
  private let standby = Queue()
  private let witness = Queue()

  init(_ configuration: ServerConfiguration, ring: Ring) throws(SystemError) {
    outcomes = try BackgroundTasks(ring: ring, token: Token(.failover).rawValue)
    identity = .certificate(file: configuration.certificate, key: configuration.key)
  }

  /// - Parameter isLinkCut: For tests: drops the requests to the standby.
  func send(_ send: FailoverSend, isLinkCut: Bool) {
    let queue = if case .renew = send.message { standby } else { witness }
    guard !isLinkCut || queue === witness else { return }
    let finish = outcomes.expect()
    queue.condition.signal {
      queue.jobs.append((send, finish))
      if queue.jobs.count > Self.jobsMax {
        let oldest = queue.jobs.removeFirst()
        oldest.finish((oldest.send.id, Reply(Problem(.notReady, "The request was not sent in time."))))
      }
      // If no thread can be created, the request times out, and the next one tries again.
      guard !queue.hasThread else { return }
      queue.hasThread =
        (try? DetachedThread.start(name: "failover") { [identity] in Self.work(queue, identity) }) != nil
    }
  }

  /// Handles a completion with the token `failover`.
  func complete(_ result: Int32) -> [NodeEvent] {
    outcomes.complete(result).map { .failoverReplied(id: $0.id, $0.reply) }
  }

  // MARK: - The threads

  private static func work(_ queue: Queue, _ identity: ClientIdentity) {
    var connected: (destination: Destination, client: Client)?
    while let (send, finish) = nextJob(in: queue) {
      var (destination, request) = translate(send.message)
      request.timeoutMilliseconds = FailoverSend.timeout.wholeMilliseconds
      request.attemptMilliseconds = attemptMilliseconds
      do throws(ClientError) {
        if connected?.destination != destination { connected = nil }
        let client = if let connected { connected.client } else { try connect(to: destination, identity) }
        connected = (destination, client)
        finish((send.id, reply(try client.send(request), from: destination)))
      } catch { finish((send.id, Reply(Problem(.notReady, "The request failed: \(error).")))) }
    }
  }

  private static func nextJob(in queue: Queue) -> Job? {
    func take() -> Job? {
      queue.hasThread = !queue.jobs.isEmpty
      return queue.hasThread ? queue.jobs.removeFirst() : nil
    }
    return queue.condition.wait(until: { !queue.jobs.isEmpty }, atMost: idleTime, then: take)
  }

  private static func connect(to destination: Destination, _ identity: ClientIdentity) throws(ClientError) -> Client {
    var configuration =
      switch destination {
      case .standby(let peer):
        ClientConfiguration(
          linkedCluster: peer.clusterID, endpoints: peer.endpoints, authority: peer.nodeAuthority, identity: identity)
      case .witness(let witness):
        ClientConfiguration(
          linkedCluster: witness.clusterID, endpoints: witness.endpoints, authority: witness.authority,
          identity: .token(witness.token))
      }
    configuration.connectMilliseconds = attemptMilliseconds
    return try Client(configuration)
  }

  private static func translate(_ message: FailoverSend.Message) -> (Destination, ClientRequest) {
    let rows = "/v1/tables/\(FailoverRecord.Witness.table)/rows/"
    switch message {
    case .renew(let peer, let call):
      var writer = ByteWriter()
      call.encode(into: &writer)
      return (.standby(peer), ClientRequest(.post, FailoverRoutes.leasePath, body: writer.bytes, isSafeToRetry: true))
    case .read(let witness, let key): return (.witness(witness), ClientRequest(.get, rows + key))
    case .write(let witness, let key, let row, let etag):
      // If the first attempt was executed, the condition of a second one fails.
      var request = ClientRequest(.put, rows + key, body: row, isSafeToRetry: true)
      request.headers = [etag.map { .init("if-match", "\"\($0)\"") } ?? .init("if-none-match", "*")]
      return (.witness(witness), request)
    }
  }

  private static func reply(_ response: ClientResponse, from destination: Destination) -> Reply {
    if let problem = response.problem {
      return Reply(Problem(ErrorCode.allCases.first { $0.name == problem.code } ?? .notReady, problem.detail))
    }
    guard case .witness = destination else {
      return Reply(outcome: .result, body: LinkPayload.decompressed(response.body) ?? [])
    }
    let etag = response.etag.flatMap { UInt64($0.filter { $0 != "\"" }) }
    return Reply(outcome: .result, etag: etag.map { Timestamp($0) }, body: response.body)
  }
}
