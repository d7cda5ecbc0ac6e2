import Foundation

/// The thread that owns a `ChangeStream`. It reads from the network only while a task waits for lines.
final class ChangeThread: @unchecked Sendable {
  /// Nil marks the end of the feed.
  typealias Lines = Result<[ChangeStream.Line]?, FileStoreError>

  private let condition = NSCondition()
  // Protected by `condition`.
  private var waiter: Promise<Lines>?
  private var isStopped = false

  init(_ configuration: ClientConfiguration, _ options: ChangeStream.Options) {
    let thread = Thread { self.run(configuration, options) }
    thread.name = "filestore-feed"
    thread.start()
  }

  /// Returns at least one line, or the end. One task may wait at a time, and cancelling it stops the feed.
  func next() async -> Lines {
    let promise = Promise<Lines>()
    let isWaiting = condition.withLock {
      guard !isStopped else { return false }
      waiter = promise
      condition.signal()
      return true
    }
    guard isWaiting else { return .failure(.cancelled) }
    return await withTaskCancellationHandler {
      await promise.value()
    } onCancel: {
      stop()
    }
  }

  func stop() {
    condition.withLock {
      isStopped = true
      waiter.take()?.fulfil(.failure(.cancelled))
      condition.signal()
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
    condition.withLock {
      while waiter == nil, !isStopped { condition.wait() }
      return !isStopped
    }
  }
}
