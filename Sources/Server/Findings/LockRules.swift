/// Finds the heads of the chains of lock waits.
///
/// A wait is reported by the leader of the locked key's shard, and its two transactions by their coordinators. The rules join
/// these by transaction ID. Each advisory lock of a session has an ID of its own, so a chain is followed by session.
package struct LockRules {
  private typealias Holder = WorkloadReport.Holder

  private struct Wait {
    let node: String
    let lock: WorkloadReport.LockWait
    let key: String?
    let milliseconds: UInt64
  }

  private static let longWaitMilliseconds: UInt64 = 2000

  /// Longest first.
  private var waits: [Wait] = []
  /// By transaction ID, by the waiter's identity, and by object. Never iterated.
  private var transactions: [String: Holder] = [:]
  private var longestWaits: [String: Wait] = [:]
  private var tableNames: [String: String] = [:]

  init(_ reports: [WorkloadReport]) {
    for report in reports {
      for transaction in report.transactions { transactions[transaction.id ?? ""] = transaction }
      for name in report.objectNames ?? [] { tableNames[name.object] = name.table }
    }
    for report in reports {
      for (index, lock) in report.lockWaits.enumerated() {
        // A session renews its wait every 30 s, so only its own node knows the whole time.
        let total = lock.transaction.flatMap { transactions[$0]?.requestMs } ?? 0
        let key = report.keys?.lockWaits.dropFirst(index).first
        waits.append(Wait(node: report.node, lock: lock, key: key, milliseconds: max(lock.waitMs, total)))
      }
    }
    waits.sort { $0.milliseconds > $1.milliseconds }
    for wait in waits.reversed() {
      if let waiter = wait.lock.transaction { longestWaits[identity(of: waiter)] = wait }
    }
  }

  /// One finding for each session or transaction at the head of a chain of long waits.
  package var blockers: [Finding] {
    var chains: [(head: String?, last: Wait, count: Int)] = []
    for wait in waits where wait.milliseconds >= Self.longWaitMilliseconds {
      let last = lastWait(after: wait)
      let head = last.lock.blockedBy.first.map(identity)
      if let index = chains.firstIndex(where: { $0.head == head }) {
        chains[index].count += 1
      } else {
        chains.append((head, last, 1))
      }
    }
    return chains.map { chain in
      var finding = describe(chain.last)
      if chain.count > 1 { finding.cause += " In all, \(chain.count) requests are waiting behind it." }
      return finding
    }
  }

  /// Describes the longest wait in the shards that a node leads, however short it is.
  package func longestWait(on node: String) -> Finding? { waits.first { $0.node == node }.map(describe) }

  private func identity(of transaction: String) -> String { transactions[transaction]?.identity ?? transaction }

  /// Follows the holders that are waiting themselves. A cycle is a deadlock, and ends the search.
  private func lastWait(after first: Wait) -> Wait {
    var last = first
    var seen = Set<String>()
    while let holder = last.lock.blockedBy.first.map(identity), seen.insert(holder).inserted,
      let next = longestWaits[holder]
    { last = next }
    return last
  }

  private func describe(_ wait: Wait) -> Finding {
    let holders = wait.lock.blockedBy
    let waiter = wait.lock.transaction.map { id in transactions[id]?.pid.map { "session \($0)" } ?? "transaction \(id)"
    }
    let (target, table) = target(of: wait)
    var cause = "\(holders.first.map(introduce) ?? "A transaction") has blocked \(waiter ?? "a request") "
    cause += "for \(Phrase.duration(milliseconds: wait.milliseconds)) on \(target)."
    if holders.count > 1 { cause += " Other transactions share that lock; fs_lock_waits lists them." }
    let remedy = holders.first.map { transactions[$0]?.remedy ?? Holder.remedy(forTransaction: $0) }
    return Finding(
      kind: .lockContention, nodes: [wait.node], cause: cause, remedy: remedy ?? "See `fscluster transactions`.",
      table: table, key: wait.key)
  }

  private func introduce(_ id: String) -> String {
    guard let holder = transactions[id] else { return "Transaction \(id)" }
    let since = holder.isAdvisoryLock ? "lock held" : holder.pid == nil ? "open" : "transaction open"
    let age = Phrase.duration(milliseconds: holder.ageMs)
    return "\(holder.title) (user \(holder.user), \(holder.state), \(since) for \(age))"
  }

  private func target(of wait: Wait) -> (text: String, table: String?) {
    let current = wait.lock.object.flatMap { tableNames[$0] }
    let table = current ?? Phrase.tableName(wait.lock.table)
    switch wait.lock.lock {
    case "advisory": return ("an advisory lock", nil)
    case "catalog" where current == nil: return ("an object in the catalog of SQL", nil)
    case "catalog", "table": return ("the lock of table \(table)", table)
    default: return (Phrase.row(wait.key, of: wait.lock.table, named: table), table)
    }
  }
}
