import FSAPI
import FSPrimitives
import FSSQL
import FSSQLCatalog
import FSSQLSession
import FSServer

/// Runs the background work of access control and auditing, each task in a session of its own.
final class AccessTaskRunner: AccessTasks {
  private let sql: SQLSessions

  init(sql: SQLSessions) { self.sql = sql }

  func readPolicy(timeout: Nanoseconds, then done: @escaping (AccessPolicy?) -> Void) -> Bool {
    run("access policy") { fiber, engine in
      (try? AccessService(engine: engine, host: fiber, authority: .system, timeout: timeout).refreshPolicy()) != nil
    } then: { [engine = sql.engine] hasSucceeded in
      done(hasSucceeded ? engine.policy : nil)
    }
  }

  func drain(_ queue: AuditQueue, then done: @escaping (Bool) -> Void) -> Bool {
    run("audit log") { fiber, engine in
      fiber.leaveLane()
      let drained: Void? = try? queue.drain {
        try AccessService(engine: engine, host: fiber, authority: .system, timeout: .seconds(10)).appendToAuditLog($0)
      }
      return drained != nil
    } then: {
      done($0)
    }
  }

  func runOnWorker(_ task: String, _ work: @escaping @Sendable () -> Bool, then done: @escaping (Bool) -> Void) -> Bool
  {
    run(task) { fiber, _ in
      fiber.leaveLane()
      return work()
    } then: {
      done($0)
    }
  }

  private func run(
    _ task: String, _ work: @escaping @Sendable (SessionFiber, SQLEngine) -> Bool, then done: @escaping (Bool) -> Void
  ) -> Bool {
    sql.call(for: .task(task), { Reply(outcome: work($0, $1) ? .done : .failed) }, then: { done($0.outcome == .done) })
  }
}
