import FSRing

/// The thread that owns a `ChangeStream`. It reads from the network only while a task waits for lines.
final class ChangeThread: @unchecked Sendable {
  /// Nil marks the end of the feed.
  typealias Lines = Result<[ChangeStream.Line]?, FileStoreError>

  private let condition = Condition()
  // Protected by `condition`.
  private var waiter: Promise<Lines>?
  /// Set when the feed is stopped, or its thread could not start.
  private var failure: FileStoreError?

  init(_ configuration: ClientConfiguration, _ options: ChangeStream.Options) {
    do throws(SystemError) {
      try DetachedThread.start(name: "filestore-feed") { self.run(configuration, options) }
    } catch { failure = .configuration(error.description) }
  }

  /// Returns at least one line, or the end. One task may wait at a time, and cancelling it stops the feed.
  func next() async -> Lines {
    let promise = Promise<Lines>()
    let failure = condition.signal {
      if self.failure == nil { waiter = promise }
      return self.failure
    }
    if let failure { return .failure(failure) }
    return await withTaskCancellationHandler {
      await promise.value()
    } onCancel: {
      stop()
    }
  }

  func stop() {
    condition.signal {
      failure = .cancelled
      waiter.take()?.fulfil(.failure(.cancelled))
    }
  }

  private func run(_ configuration: ClientConfiguration, _ options: ChangeStream.Options) {
    let stream = Result { () throws(FileStoreError) in try ChangeStream(configuration, options) }
    while awaitWaiter() {
      let lines = Lines { () throws(FileStoreError) in try stream.get().next() }
      if case .success(let found?) = lines, found.isEmpty { continue }
      condition.withLock { waiter.take()?.fulfil(lines) }
    }
  }

  /// Returns false if the thread must stop.
  private func awaitWaiter() -> Bool {
    condition.wait(until: { waiter != nil || failure != nil }, then: { failure == nil })
  }
}
