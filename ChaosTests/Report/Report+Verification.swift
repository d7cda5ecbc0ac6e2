import FSPrimitives

extension Report {
  /// Adds the results of the final verification.
  func add(_ verification: Verification, scenario: String, hasSharedKeys: Bool = true) {
    let found = verification
    add("\(scenario)/acknowledged", Double(found.acknowledged), "rows", .atLeast(1))
    add("\(scenario)/not-executed", Double(found.notExecuted), "rows")
    add("\(scenario)/unknown", Double(found.unknown), "rows")
    add("\(scenario)/lost", Double(found.lost), "rows", .atMost(0))
    add("\(scenario)/replicas-equal-after", found.equalAfter?.seconds ?? -1, "s", .atLeast(0))
    if hasSharedKeys { add("\(scenario)/shared-operations", Double(found.hotOperations), "operations", .atLeast(1)) }
    printLine(
      "\(scenario): \(found.acknowledged) rows acknowledged, \(found.lost) of them lost; \(found.notExecuted) rejected; "
        + "\(found.unknown) unknown, of which \(found.unknownFound) exist; \(found.hotOperations) operations on "
        + "\(found.hotKeys) shared keys checked; \(found.comparisons) pairs of replicas compared")
    add(found.violations)
  }

  /// Prints the most common reasons why writes were not acknowledged.
  func printFailures(_ log: Log) {
    for (text, count) in log.failures.sorted(by: { $0.value > $1.value }).prefix(8) {
      printLine("  \(count) × \(text)")
    }
  }

  /// Adds the number of device flushes during the load. A client that waits for each write needs at least one flush per
  /// write, no matter how many clients share a flush.
  func addFlushes(_ counter: FlushCounter?, before: UInt64?, log: Log, scenario: String) {
    var largest = 0
    var counts: [UInt64: Int] = [:]
    for row in log.rows {
      guard case .acknowledged = row.outcome else { continue }
      counts[row.value >> 40, default: 0] += 1
      largest = max(largest, counts[row.value >> 40] ?? 0)
    }
    guard let before, let after = counter?.read() else {
      return fail("the directory is not on a disk with a flush counter: set TMPDIR to one that is")
    }
    add("\(scenario)/flushes", Double(after - before), "flushes", .atLeast(Double(largest)))
  }
}
