import Foundation
import Ring

/// The thread that owns a `Client`, and the one door through which tasks reach it.
///
///     task ── order ──► queue ── wake-up ──► thread: Client.turn ── promise ──► task
///
/// **Invariant.** Each call is answered once, and by the thread if it was queued: only that knows whether it was sent.
final class ClientThread: @unchecked Sendable {
  struct Answer: Sendable {
    var result: Result<ClientResponse, FileStoreError>
    var metrics = FileStore.CallMetrics()
  }

  private typealias Call = Promise<Answer>

  private enum Order {
    case begin(Call, ClientRequest)
    case cancel(Call)
    case tellRanges(of: String, Promise<KeyRanges>)
    case stop
  }

  /// Fulfilled when all connections are closed.
  let ended = Promise<Void>()
  private let wakeUp: WakeUp
  private let lock = NSLock()
  // Under the lock.
  private var orders: [Order] = []
  private var isStopped = false
  // The thread's own.
  private var open: [ObjectIdentifier: (call: Call, exchange: Exchange)] = [:]

  private init(_ wakeUp: consuming WakeUp) { self.wakeUp = wakeUp }

  // MARK: for tasks

  static func start(_ configuration: ClientConfiguration) async throws(FileStoreError) -> ClientThread {
    let made: ClientThread
    do throws(SystemError) { made = ClientThread(try WakeUp()) } catch { throw .configuration(error.description) }
    let started = Promise<Result<Void, FileStoreError>>()
    let thread = Thread {
      made.run(configuration, started)
      made.ended.fulfil(())
    }
    thread.name = "filestore"
    thread.start()
    try await started.value().get()
    return made
  }

  func perform(_ request: ClientRequest) async -> Answer {
    guard !Task.isCancelled else { return Answer(result: .failure(.cancelled)) }
    let call = Call()
    guard post(.begin(call, request)) else { return Answer(result: .failure(.closed)) }
    return await withTaskCancellationHandler {
      await call.value()
    } onCancel: {
      post(.cancel(call))
    }
  }

  /// As they are known now: nobody is asked.
  func ranges(of table: String) async -> KeyRanges {
    let told = Promise<KeyRanges>()
    return post(.tellRanges(of: table, told)) ? await told.value() : KeyRanges()
  }

  func stop() { post(.stop) }

  /// False behind a `stop`.
  @discardableResult private func post(_ order: Order) -> Bool {
    lock.withLock {
      guard !isStopped else { return false }
      if case .stop = order { isStopped = true }
      if orders.isEmpty { wakeUp.wake() }
      orders.append(order)
      return true
    }
  }

  // MARK: the thread

  private func run(_ configuration: ClientConfiguration, _ started: Promise<Result<Void, FileStoreError>>) {
    let client: Client
    do throws(ClientError) { client = try Client(configuration) } catch {
      return started.fulfil(.failure(FileStoreError(error)))
    }
    started.fulfil(.success(()))
    while obey(client) { client.turn(until: wakeUp) }
    for (call, _) in open.values { abandon(call, .closed) }
  }

  /// False: it is to stop.
  private func obey(_ client: Client) -> Bool {
    for order in lock.withLock({ exchange(&orders, with: []) }) {
      switch order {
      case .begin(let call, let request): begin(call, request, client)
      case .cancel(let call): abandon(call, .cancelled)
      case .tellRanges(let table, let told): told.fulfil(client.routes.ranges(of: table))
      case .stop: return false
      }
    }
    return true
  }

  private func begin(_ call: Call, _ request: ClientRequest, _ client: Client) {
    let exchange = Exchange(request, now: client.ring.now()) { [self] result in
      answer(call, result.mapError(FileStoreError.init))
    }
    open[ObjectIdentifier(call)] = (call, exchange)
    client.submit(exchange)
  }

  private func abandon(_ call: Call, _ reason: FileStoreError) {
    guard let exchange = open[ObjectIdentifier(call)]?.exchange else { return }
    exchange.isAbandoned = true
    let isUnknown = !exchange.request.isRead && (exchange.isInFlight || exchange.mayHaveExecuted)
    answer(call, .failure(isUnknown ? .outcomeUnknown(reason.description) : reason))
  }

  private func answer(_ call: Call, _ result: Result<ClientResponse, FileStoreError>) {
    guard let exchange = open.removeValue(forKey: ObjectIdentifier(call))?.exchange else { return }
    call.fulfil(Answer(result: result, metrics: exchange.metrics))
  }
}
