import FSAPI
import FSPrimitives
import FSSchema

/// Creates and drops stored tables for sessions. A call ends once this lane's catalog shows its result.
struct TableChanger {
  let lane: Lane
  let client: ShardClient
  let callTime: Nanoseconds

  private var deadline: Instant { lane.now + callTime }

  func drop(_ name: String, then done: @escaping ShardClient.Completion) {
    changeTables(.dropTable(name), allowing: .tableNotFound, until: deadline, then: done)
  }

  func create(_ description: TableDescription, then done: @escaping ShardClient.Completion) {
    var json: [UInt8] = []
    description.appendJSON(to: &json)
    changeTables(.createTable(body: json), allowing: .tableExists, until: deadline, then: done)
  }

  /// Repeats an operation whose outcome is unknown, which is safe because its repetition fails with `allowed`.
  private func changeTables(
    _ operation: Operation, allowing allowed: ErrorCode, until deadline: Instant,
    then done: @escaping ShardClient.Completion
  ) {
    client.call(operation, until: deadline) { [self] reply in
      guard let problem = reply.problem, problem.code != allowed else {
        return client.refreshCatalog(until: self.deadline, then: done)
      }
      guard problem.retry == .unknown, lane.now + .milliseconds(50) < deadline else {
        return done(problem.retry == .unknown ? .noQuorum : problem)
      }
      lane.resume(at: lane.now + .milliseconds(50)) {
        self.changeTables(operation, allowing: allowed, until: deadline, then: done)
      }
    }
  }
}

extension SessionCall {
  var newTable: TableDescription? { if case .createTable(let description) = self { description } else { nil } }
}
