import FileStoreClient

/// The kind of request in a random-key load.
enum KeyTask: String, CaseIterable { case write, read }

/// A system under load: its endpoint, its requests and its own counters.
protocol LoadedSystem: AnyObject {
  var name: String { get }
  var endpoint: Endpoint { get }
  /// The processes whose CPU time is measured, if any.
  var processes: [Int32] { get }

  func call(_ task: KeyTask) -> any Call
  /// Returns the call and the key groups for loading all keys.
  func filling(_ keys: UInt64) -> (call: any Call, groups: KeyGroups)
  /// Throws unless the system holds at least `keys` keys.
  func checkHolds(_ keys: UInt64) throws(BenchError)
  /// Returns counters that rise by one for each request of this kind. Throws if the node is not the leader.
  func counters(_ task: KeyTask) throws(BenchError) -> [Counter]
}

struct Counter: Equatable {
  var name: String
  var value: Double
  /// Whether the server's own work counts too, so that the counter can rise by more than the number of requests.
  var countsOwnWork = false

  /// Describes the first counter that did not rise by `requests`, or returns nil.
  static func fault(_ before: [Counter], _ after: [Counter], requests: Int) -> String? {
    for (old, new) in zip(before, after) {
      let increase = new.value - old.value
      let matches = new.countsOwnWork ? increase >= Double(requests) : increase == Double(requests)
      if !matches { return "\(requests) requests, but \(new.name) rose by \(BenchMeasurement.number(increase))" }
    }
    return nil
  }

  /// Describes a shortage of disk flushes, or returns nil. One flush can make only the writes in flight durable.
  static func flushFault(rose: UInt64, requests: Int, inFlight: Int) -> String? {
    let least = (requests + inFlight - 1) / inFlight
    return rose >= least ? nil : "\(requests) writes, \(inFlight) in flight, but only \(rose) flushes of the disks"
  }
}
