import FSPrimitives
import FSRing
import FSSQLCatalog

/// Records the events that the node's thread sees, and moves the node's queue to the cluster's log in the background.
package final class Auditor {
  package let queue: AuditQueue
  private let tasks: any AccessTasks
  private let node: String
  private var isFlushing = false
  private var isRepairDue = false
  private var isDraining = false
  private var nextDrain = Instant.zero
  /// The failures and denials that may still be recorded in this second.
  private var rejectionsLeft = rejectionsPerSecond
  /// The repeated events that have been recorded in this minute. Never iterated.
  private var recent: Set<[String]> = []
  private var recentUntil = Instant.zero
  /// Called when records have become durable.
  var flushed: () -> Void = {}

  private static let rejectionsPerSecond = 100
  private static let recentMax = 10_000

  init(queue: AuditQueue, tasks: any AccessTasks, node: String) {
    self.queue = queue
    self.tasks = tasks
    self.node = node
  }

  /// Returns the record's number in the queue, or nil if it was discarded.
  @discardableResult
  package func record(
    _ event: AuditRecord.Event, _ action: String, user: String, address: String, statement: String? = nil
  )
    -> UInt64?
  {
    if event == .denied || event == .loginFailed {
      rejectionsLeft -= 1
      guard rejectionsLeft >= 0 else {
        queue.countDiscarded()
        return nil
      }
    }
    var record = AuditRecord(event, action, user: user, node: node, time: Int64(wallTime() / 1_000))
    (record.address, record.statement) = (address, statement)
    defer { flush() }
    return queue.add(record)
  }

  /// Like `record`, but at most once a minute for the same arguments.
  func recordOnce(_ event: AuditRecord.Event, _ action: String, user: String, address: String) {
    if recent.count >= Self.recentMax { recent = [] }
    if recent.insert([action, user, address]).inserted { record(event, action, user: user, address: address) }
  }

  private func flush() {
    guard !isFlushing, queue.needsFlush || isRepairDue else { return }
    let repairs = exchange(&isRepairDue, with: false)
    isFlushing = tasks.runOnWorker("audit queue") { [queue] in
      if repairs { queue.repair() }
      queue.flush()
      return true
    } then: { [unowned self] _ in
      isFlushing = false
      flushed()
      flush()
    }
  }

  /// Called once a second. A standby keeps its records until it becomes the primary. Only lane 0 moves them, and repairs the file.
  func tick(at now: Instant, isFirstLane: Bool, isWritable: Bool) {
    rejectionsLeft = Self.rejectionsPerSecond
    if now >= recentUntil { (recent, recentUntil) = ([], now + .seconds(60)) }
    isRepairDue = isFirstLane && queue.needsRepair
    flush()
    guard isFirstLane, isWritable, !isDraining, now >= nextDrain, !queue.isEmpty else { return }
    isDraining = tasks.drain(queue) { [unowned self] hasSucceeded in
      (isDraining, nextDrain) = (false, hasSucceeded ? .zero : now + .seconds(2))
    }
  }
}
