import FSCheckers
import FSPrimitives
import FileStoreClient
import Foundation

/// The final verification of a scenario, which runs when all nodes are up and the load has stopped.
struct Verification {
  var acknowledged = 0
  var notExecuted = 0
  var unknown = 0
  /// The number of writes with unknown outcome that turned out to be executed.
  var unknownFound = 0
  var hotOperations = 0
  var hotKeys = 0
  /// The time until all nodes had the same applied index and state hash, or nil on timeout.
  var equalAfter: Nanoseconds?
  var comparisons = 0
  var lost = 0
  var violations: [Violation] = []

  static let equalWithin = Nanoseconds.seconds(15)

  init(_ cluster: LocalCluster, scenario: String, log: Log, view: ClusterView) throws(ChaosError) {
    printProgress("reading everything back")
    let client = try cluster.client()
    verifyReplicas(view)
    try verifyRows(log.rows, scenario, client)
    verifyHistory(log.operations, client)
    violations += log.unexpectedResponses.prefix(10).map { Violation(rule: "ExpectedResponses", detail: $0) }
    violations += view.violations
  }

  private mutating func verifyReplicas(_ view: ClusterView) {
    var last = "no node responded"
    equalAfter = view.wait(Self.equalWithin) { response in
      last = response.summary
      return response.areEqual
    }
    comparisons = view.equality.comparisons
    if equalAfter == nil {
      violations.append(
        Violation(rule: "ReplicasBecomeEqual", detail: "not within \(Self.equalWithin.seconds) s: \(last)"))
    }
  }

  // MARK: Rows with one writer

  /// Checks that every acknowledged row has its value, and that no rejected or unwritten row exists.
  private mutating func verifyRows(_ records: [RowRecord], _ scenario: String, _ client: Client) throws(ChaosError) {
    let found = try Self.scan(prefix: scenario + "-", client)
    var ledger = AckedLedger()
    var versions: [String: Timestamp] = [:]
    var issued: Set<String> = []
    for record in records {
      let key = RowWriter.key(scenario, record.value)
      issued.insert(key)
      switch record.outcome {
      case .acknowledged(let version):
        acknowledged += 1
        versions[key] = version
        if let violation = ledger.acknowledge(key, .init(value: record.value, version: version)) {
          violations.append(violation)
        }
      case .notExecuted:
        notExecuted += 1
        if found[key] != nil { violations.append(Self.violation("RejectedIsNotExecuted", key, "exists")) }
      case .unknown:
        unknown += 1
        if found[key] != nil { unknownFound += 1 }
      }
    }
    // A scan returns no versions. Each key only ever has one value, so the acknowledged version is used instead.
    let missing = ledger.checkAll(limit: .max) { key in
      found[key].map { AckedLedger.Row(value: $0, version: versions[key] ?? .zero) }
    }
    lost = missing.count
    violations += missing.prefix(10)
    verifyNoUnexpectedRows(found, issued, scenario)
  }

  private mutating func verifyNoUnexpectedRows(_ found: [String: UInt64], _ issued: Set<String>, _ scenario: String) {
    let hot = scenario + "-hot-"
    for (key, value) in found.sorted(by: { $0.key < $1.key }) where !key.hasPrefix(hot) {
      if !issued.contains(key) { violations.append(Self.violation("OnlyWrittenRows", key, "was never written")) }
      if RowWriter.key(scenario, value) != key {
        violations.append(
          Self.violation("OnlyWrittenRows", key, "has value \(value), which was written to another key"))
      }
    }
  }

  private static func violation(_ rule: String, _ key: String, _ text: String) -> Violation {
    Violation(rule: rule, detail: "key \"\(key)\" \(text)")
  }

  static func scan(prefix: String, _ client: Client) throws(ChaosError) -> [String: UInt64] {
    var found: [String: UInt64] = [:]
    var cursor: String?
    repeat {
      let path =
        "/v1/tables/\(ChaosTable.name)/rows?columns=id,value&limit=10000&prefix=\(prefix)"
        + (cursor.map { "&cursor=" + $0 } ?? "")
      let page: RowText.Page? = try? RowText.page(client.send(ClientRequest(.get, path)).body)
      guard let page else { throw ChaosError(message: "could not read the rows back") }
      for row in page.rows { found[row.id] = row.value }
      cursor = page.cursor
    } while cursor != nil
    return found
  }

  // MARK: Keys with many writers

  /// Checks linearizability. A final read of each key is added to the history, to detect acknowledged writes that
  /// vanished later.
  private mutating func verifyHistory(_ operations: [FSCheckers.Operation], _ client: Client) {
    let keys = Set(operations.map(\.key)).sorted()
    var reader = SharedKeySession(client: client, number: 1_000_000, workers: nil)
    for key in keys { reader.get(key) }
    hotOperations = operations.count
    hotKeys = keys.count
    switch checkLinearizability(operations + reader.log.operations) {
    case .linearizable: break
    case .violated(let why): violations.append(Violation(rule: "Linearizability", detail: why.description))
    case .undecided(let key, let steps):
      violations.append(
        Violation(
          rule: "Linearizability", detail: "undecided after \(steps) steps at key \"\(key)\": raise the step limit"))
    }
  }
}
