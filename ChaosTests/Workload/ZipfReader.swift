import FSPrimitives
import FileStoreClient
import Foundation

/// Reads rows 0 to `keys` of an `AdminClient` table from their leaders. Row n is read roughly in proportion to 1 / (n +
/// 1). Successful reads count as acknowledgements.
struct ZipfReader: Sendable {
  let cluster: LocalCluster
  let table: String
  let keys: Int
  let inFlight: Int
  /// Reads per second, or nil for unlimited.
  var rate: Double?

  func run(_ workers: WorkerGroup) -> Log {
    var (log, random, open) = (Log(), SeededRandom(seed: 1), 0)
    do {
      let client = try cluster.client()
      var due = Clock.now()
      while !workers.isStopping {
        if open == 0 { Clock.sleep(due - Clock.now()) }
        while open < inFlight, due <= Clock.now() {
          if let rate { due = due + Nanoseconds(UInt64(1e9 / rate)) }
          let key = Int(pow(Double(keys), Double(random.below(1 << 20)) / Double(1 << 20))) - 1
          var request = ClientRequest(.get, "/v1/tables/\(table)/rows/\(key)")
          request.table = table
          open += 1
          client.submit(request) { result in
            open -= 1
            if case .success(let response) = result, response.isSuccess { return workers.countAcknowledgement() }
            if !workers.isStopping {
              log.unexpectedResponses.append("row \(key) was not read: \(RequestOutcome(result))")
            }
          }
        }
        try client.turn()
      }
    } catch { log.unexpectedResponses.append("\(error)") }
    return log
  }
}
