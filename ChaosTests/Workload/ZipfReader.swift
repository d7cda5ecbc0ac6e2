import FileStoreClient
import Foundation
import Primitives

/// Reads rows 0 to `keys` of a table of `Steering`, row n about as often as 1 / (n + 1), from their leaders. The crew counts the rows found.
struct ZipfReader: Sendable {
  let cluster: LocalCluster
  let table: String
  let keys: Int
  let inFlight: Int
  /// A second; nil: as fast as it goes.
  var rate: Double?

  func run(_ crew: Crew) -> Log {
    var (log, random, open) = (Log(), SeededRandom(seed: 1), 0)
    do {
      let client = try cluster.client()
      var due = Clock.now()
      while !crew.isStopping {
        if open == 0 { Clock.sleep(due - Clock.now()) }
        while open < inFlight, due <= Clock.now() {
          if let rate { due = due + Nanoseconds(UInt64(1e9 / rate)) }
          let key = Int(pow(Double(keys), Double(random.below(1 << 20)) / Double(1 << 20))) - 1
          var request = ClientRequest(.get, "/v1/tables/\(table)/rows/\(key)")
          request.table = table
          open += 1
          client.submit(request) { result in
            open -= 1
            if case .success(let response) = result, response.isSuccess { return crew.countAcknowledgement() }
            if !crew.isStopping { log.surprises.append("row \(key) was not read: \(Ending(result))") }
          }
        }
        try client.turn()
      }
    } catch { log.surprises.append("\(error)") }
    return log
  }
}
