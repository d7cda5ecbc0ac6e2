import FSPrimitives
import FileStoreClient

/// Writes new rows in sequence, each with a unique key and value. Puts may be retried, as in an import, because writing
/// the same row twice is harmless.
struct RowWriter: Sendable {
  let cluster: LocalCluster
  let scenario: String
  let number: Int
  /// If set, the writer uses only this node and times out after a second, which shows when the node accepts writes.
  var only: String?
  /// Whether puts carry idempotency keys and require the row to be absent, so that a duplicate execution fails. Half of
  /// these writers use client-side routing.
  var hasKeys = false

  /// Returns a key such as `kill-3-41`, which is row 41 of writer 3 in the scenario `kill`.
  static func key(_ scenario: String, _ value: UInt64) -> String {
    "\(scenario)-\(value >> 40)-\(value & 0xFF_FFFF_FFFF)"
  }

  func run(_ workers: WorkerGroup) -> Log {
    var log = Log()
    do throws(ChaosError) {
      let client = try cluster.client(first: only.flatMap(LocalCluster.nodes.firstIndex) ?? number)
      var value = UInt64(number) << 40
      while !workers.isStopping {
        value += 1
        write(value, client, workers, &log)
      }
    } catch { log.unexpectedResponses.append(error.message) }
    return log
  }

  private func write(_ value: UInt64, _ client: Client, _ workers: WorkerGroup, _ log: inout Log) {
    var request = ChaosTable.put(Self.key(scenario, value), value, isSafeToRetry: true)
    if only != nil { (request.endpoint, request.timeoutMilliseconds) = (0, 1000) }
    if hasKeys {
      request.usesIdempotencyKey = true
      request.headers.append(Header("if-none-match", "*"))
      if number.isMultiple(of: 2) { request.table = ChaosTable.name }
    }
    let begun = Clock.now()
    let requestOutcome = RequestOutcome(Result { () throws(ClientError) in try client.send(request) })
    switch requestOutcome {
    case .answered(let response) where response.isSuccess && response.version != nil:
      log.acknowledged.append(Span(begun: begun, ended: Clock.now()))
      log.rows.append(RowRecord(value: value, outcome: .acknowledged(response.version ?? .zero)))
      workers.countAcknowledgement()
    case .answered(let response):
      log.unexpectedResponses.append("the put of a new row returned status \(response.status)")
      log.rows.append(RowRecord(value: value, outcome: .unknown))
    case .notExecuted(let reason):
      log.rows.append(RowRecord(value: value, outcome: .notExecuted))
      log.countFailure("not executed: \(reason)")
      // Avoid spinning: a rejection returns immediately if the requested backoff would exceed the deadline.
      Clock.sleep(.milliseconds(10))
    case .unknown(let reason):
      log.rows.append(RowRecord(value: value, outcome: .unknown))
      log.countFailure("unknown: \(reason)")
    case .unexpected(let reason):
      log.rows.append(RowRecord(value: value, outcome: .unknown))
      log.unexpectedResponses.append(reason)
    }
  }
}
