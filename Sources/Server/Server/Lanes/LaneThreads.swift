import FSPrimitives
import FSRaft
import FSRing

/// Starts the threads of the lanes after lane 0, and waits for their end.
///
/// They are named `lane-1`, `lane-2` and so on. Lane 0 runs on the main thread, whose name is that of the process and must stay.
final class LaneThreads: @unchecked Sendable {
  private let condition = Condition()
  // The condition protects these properties.
  private var started: [Result<Member, StartupError>] = []
  private var runningCount = 0
  /// The kernel may still use the buffers of sockets that did not close in time, so a stopped lane is never freed.
  private var stopped: [Server] = []

  /// As large as the main thread's.
  private static let stackBytes = 8 << 20

  /// Runs `boot` and then the event loop of each lane, and returns the lanes' identities once all have recovered.
  func start(_ lanes: [LaneID], boot: @escaping @Sendable (LaneID) -> Result<Server, StartupError>) throws(StartupError)
    -> [Member]
  {
    for lane in lanes {
      condition.withLock { runningCount += 1 }
      do throws(SystemError) {
        try DetachedThread.start(name: "lane-\(lane.index)", stackBytes: Self.stackBytes) { self.run(boot(lane)) }
      } catch {
        run(.failure(StartupError("\(error); lower `cores`")))
      }
    }
    let results = condition.wait(until: { started.count == lanes.count }, then: { started })
    return try results.map { (result) throws(StartupError) in try result.get() }.sorted()
  }

  private func run(_ booted: Result<Server, StartupError>) {
    condition.signal { started.append(booted.map(\.node.settings.me)) }
    let server = try? booted.get()
    do throws(StartupError) { _ = try server?.run() } catch {
      server?.lanes.run(in: LaneID(0)) { $0.startupError = error }
    }
    condition.signal {
      runningCount -= 1
      if let server { stopped.append(server) }
    }
  }

  func waitForEnd(atMost time: Nanoseconds) { condition.wait(until: { runningCount == 0 }, atMost: time, then: {}) }
}
