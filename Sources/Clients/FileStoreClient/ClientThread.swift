import FSRing

/// The thread that owns a `Client`. Tasks reach the client only through its command queue.
///
///     task ── command ──► queue ── wake-up ──► thread: Client.turn ── promise ──► task
///
/// **Invariant.** Each call completes exactly once. Once a call is queued, only the thread completes it, because only
/// the thread knows whether it was sent.
final class ClientThread: @unchecked Sendable {
  struct CallResult: Sendable {
    var result: Result<ClientResponse, FileStoreError>
    var metrics = FileStore.CallMetrics()
  }

  private typealias Call = Promise<CallResult>

  private enum Command {
    case begin(Call, ClientRequest)
    case cancel(Call)
    case getRanges(of: String, Promise<KeyRanges>)
    case stop
  }

  /// Fulfilled when all connections are closed.
  let ended = Promise<Void>()
  private let wakeUp: WakeUp
  private let lock = SystemLock()
  // Protected by `lock`.
  private var commands: [Command] = []
  private var isStopped = false
  // Accessed only by the client thread.
  private var open: [ObjectIdentifier: (call: Call, exchange: Exchange)] = [:]

  private init(_ wakeUp: consuming WakeUp) { self.wakeUp = wakeUp }

  // MARK: for tasks

  static func start(_ configuration: ClientConfiguration) async throws(FileStoreError) -> ClientThread {
    let made: ClientThread
    do throws(SystemError) { made = ClientThread(try WakeUp()) } catch { throw .configuration(error.description) }
    let started = Promise<Result<Void, FileStoreError>>()
    do throws(SystemError) {
      try DetachedThread.start(name: "filestore") {
        made.run(configuration, started)
        made.ended.fulfil(())
      }
    } catch { throw .configuration(error.description) }
    try await started.value().get()
    return made
  }

  func perform(_ request: ClientRequest) async -> CallResult {
    guard !Task.isCancelled else { return CallResult(result: .failure(.cancelled)) }
    let call = Call()
    guard post(.begin(call, request)) else { return CallResult(result: .failure(.closed)) }
    return await withTaskCancellationHandler {
      await call.value()
    } onCancel: {
      post(.cancel(call))
    }
  }

  /// Returns the cached shard ranges of a table without contacting the cluster.
  func ranges(of table: String) async -> KeyRanges {
    let promise = Promise<KeyRanges>()
    return post(.getRanges(of: table, promise)) ? await promise.value() : KeyRanges()
  }

  func stop() { post(.stop) }

  /// Enqueues a command. Returns false after `stop`.
  @discardableResult private func post(_ command: Command) -> Bool {
    lock.withLock {
      guard !isStopped else { return false }
      if case .stop = command { isStopped = true }
      if commands.isEmpty { wakeUp.wake() }
      commands.append(command)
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
    while runCommands(client) { client.turn(until: wakeUp) }
    for (call, _) in open.values { abandon(call, .closed) }
  }

  /// Runs the queued commands. Returns false if the thread must stop.
  private func runCommands(_ client: Client) -> Bool {
    for command in lock.withLock({ exchange(&commands, with: []) }) {
      switch command {
      case .begin(let call, let request): begin(call, request, client)
      case .cancel(let call): abandon(call, .cancelled)
      case .getRanges(let table, let promise): promise.fulfil(client.routes.ranges(of: table))
      case .stop: return false
      }
    }
    return true
  }

  private func begin(_ call: Call, _ request: ClientRequest, _ client: Client) {
    let exchange = Exchange(request, now: client.ring.now()) { [self] result in
      complete(call, result.mapError(FileStoreError.init))
    }
    open[ObjectIdentifier(call)] = (call, exchange)
    client.submit(exchange)
  }

  private func abandon(_ call: Call, _ reason: FileStoreError) {
    guard let exchange = open[ObjectIdentifier(call)]?.exchange else { return }
    exchange.isAbandoned = true
    let isUnknown = !exchange.request.isRead && (exchange.isInFlight || exchange.mayHaveExecuted)
    complete(call, .failure(isUnknown ? .outcomeUnknown(reason.description) : reason))
  }

  private func complete(_ call: Call, _ result: Result<ClientResponse, FileStoreError>) {
    guard let exchange = open.removeValue(forKey: ObjectIdentifier(call))?.exchange else { return }
    call.fulfil(CallResult(result: result, metrics: exchange.metrics))
  }
}
