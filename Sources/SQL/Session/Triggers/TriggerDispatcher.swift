import FSPrimitives
import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes

/// Calls the functions of one transaction's triggers, and keeps the events of the deferred ones (Docs/Decisions/0127).
///
/// Deferred events are appended to one log and never marked. Each trigger fires its own events in order, so a range of event numbers
/// tells which of them are pending. A savepoint copies only those ranges: rolling back forgets the newer events, and makes the ones
/// that have fired since pending again.
package final class TriggerDispatcher {
  /// The part that a rollback to a savepoint restores.
  struct State {
    fileprivate var deferred: [(site: TriggerCall.Site, pending: Range<Int>)] = []
    fileprivate var eventCount = 0
  }

  private unowned(unsafe) let session: SessionState
  private(set) var state = State()
  private var log: EventLog?
  /// The triggers that are running, one inside the other, each with the queue from which its event comes, if any.
  private var running: [(site: TriggerCall.Site, queue: TriggerQueue?)] = []
  /// The number of actions of foreign keys that are running, one inside the other.
  private var runningActionCount = 0
  /// The last result of `renewed` for each trigger. Never iterated.
  private var renewals: [OID: (original: TriggerCall.Site, catalog: StoredCatalog, site: TriggerCall.Site?)] = [:]

  init(_ session: SessionState) { self.session = session }

  /// The value of `pg_trigger_depth`.
  package var depth: Int { running.count + runningActionCount }

  /// Runs the action of a foreign key. PostgreSQL implements that as a trigger, so it counts towards `depth`. The AFTER triggers of
  /// its rows fire later, with those of the statement that has caused it.
  func runAction(_ body: () throws -> Void) rethrows {
    runningActionCount += 1
    defer { runningActionCount -= 1 }
    try body()
  }

  func restore(_ saved: State) {
    state = saved
    log?.truncate(to: saved.eventCount)
  }

  func transactionEnded() {
    if !renewals.isEmpty { renewals = [:] }
    guard log != nil else { return }
    log = nil
    state = State()
  }

  /// Throws 55006 if events with the rows of a relation are still to be handled, so that its columns must not change.
  package func checkHasNoEvents(_ relation: Relation, command: String) throws {
    let (oid, _, name) = relation.identity
    let isRunning = running.contains { $0.site.relation == oid || $0.queue?.hasEvents(of: oid) == true }
    guard isRunning || state.deferred.contains(where: { $0.site.relation == oid && !$0.pending.isEmpty }) else {
      return
    }
    throw SQLError(
      .objectInUse, "cannot \(command) \"\(name)\" because it has pending trigger events",
      hint: isRunning ? nil : "Run SET CONSTRAINTS ALL IMMEDIATE first.")
  }

  // MARK: - Calling

  func fire(_ call: TriggerCall, for queue: TriggerQueue?) throws -> [Datum]? {
    try StackGuard.check()
    try session.checkInterrupt()
    let transaction = session.transaction
    // A statement whose plan is out of date starts again, so no function may have run by then.
    try transaction.checkPreconditions()
    let trigger = call.site.trigger
    if let builtIn = BuiltInTrigger(rawValue: trigger.function) { return try builtIn.run(call, session.statement) }
    guard let routine = transaction.catalog.routine(trigger.function) else {
      throw SQLError(.undefinedFunction, "the function of trigger \"\(trigger.name)\" has been dropped")
    }
    running.append((call.site, queue))
    defer { running.removeLast() }
    let row = try session.routines.fire(routine, call)
    guard trigger.timing != .after, let row else { return nil }
    guard !trigger.isForEachRow || row.count == call.site.columns.count else {
      throw SQLError(.datatypeMismatch, "returned row structure does not match the structure of the triggering table")
    }
    return row
  }

  /// Fires or defers the AFTER triggers of a statement.
  func fire(_ queue: TriggerQueue) throws {
    #if PLANTED_BUGS
      if PlantedBug.triggerNotAtomic.isPlanted { try commitEarly() }
    #endif
    // A bulk write has left the lane, but its triggers are short statements that would change threads for each request.
    var callerNeedsWorker = false
    defer { if callerNeedsWorker { session.leaveLane() } }
    try queue.forEach { site, event in
      if session.node.host.releaseWorker() { callerNeedsWorker = true }
      if isDeferred(site) {
        try session.statement.routineAccess.checkCanLeave("a deferred trigger")
        try addDeferred(event, of: site)
      } else if let current = mayHaveChanged(site) ? renewed(site) : site {
        _ = try fire(TriggerCall(current, old: event.old, new: event.new), for: queue)
      }
    }
  }

  #if PLANTED_BUGS
    private func commitEarly() throws {
      let transaction = session.transaction
      guard depth == 0, transaction.savepointCount == 0, !transaction.definitions.isChanged else { return }
      try transaction.storage.commit()
      transaction.storage.reset(isolation: transaction.storage.isolation)
      try transaction.renewSnapshot()
    }
  #endif

  /// The transaction has locked the trigger's relation, so only it can have changed that during the statement.
  private func mayHaveChanged(_ site: TriggerCall.Site) -> Bool {
    session.transaction.definitions.isChanged || site.relation.isTemporary
  }

  /// Returns the site as the current catalog defines it, or nil if the trigger has been dropped.
  private func renewed(_ original: TriggerCall.Site) -> TriggerCall.Site? {
    let catalog = session.transaction.catalog
    if let known = renewals[original.trigger.oid], known.original === original, known.catalog === catalog.stored {
      return known.site
    }
    let site = original.renewed(in: catalog)
    renewals[original.trigger.oid] = (original, catalog.stored, site)
    return site
  }

  func rows(of table: TransitionTable) throws -> () throws -> [Datum]? {
    guard let (site, queue) = running.last(where: { $0.site.trigger.oid == table.trigger }), let queue,
      site.columns.elementsEqual(table.columns, by: { $0.type == $1.type })
    else {
      throw SQLError(
        .objectNotInPrerequisiteState, "transition table \"\(table.name)\" can only be read while its trigger runs")
    }
    let rows = queue.transitionRows(for: site)
    var numbers = 0..<rows.count
    return {
      guard let number = numbers.popFirst() else { return nil }
      let event = try rows.event(at: number)
      return table.isNew ? event.new : event.old
    }
  }

  // MARK: - Deferred triggers

  private func isDeferred(_ site: TriggerCall.Site) -> Bool {
    guard let constraint = site.trigger.constraint else { return false }
    return session.transaction.foreignKeys.defers(constraint)
  }

  private func addDeferred(_ original: EventLog.Event, of site: TriggerCall.Site) throws {
    let log = log ?? EventLog()
    self.log = log
    let number = log.count
    var event = original
    event.trigger = state.deferred.firstIndex { $0.site.isSame(as: site) } ?? state.deferred.count
    try log.append(event, session.statement)
    if event.trigger == state.deferred.count { state.deferred.append((site, number..<number)) }
    let pending = state.deferred[event.trigger].pending
    let first = pending.isEmpty ? number : pending.lowerBound
    state.deferred[event.trigger] = (site, first..<log.count)
    state.eventCount = log.count
  }

  /// Fires the pending events in order, including those that their triggers add. Before the commit, it leaves those of the
  /// triggers that are still deferred.
  func fireDeferred(isCommitting: Bool) throws {
    if let log { try fire(log, isCommitting: isCommitting) }
  }

  private func fire(_ log: EventLog, isCommitting: Bool) throws {
    let due = state.deferred.filter { !$0.pending.isEmpty && (isCommitting || !isDeferred($0.site)) }
    guard var number = due.map({ $0.pending.lowerBound }).min() else { return }
    try session.transaction.renewSnapshot()
    try session.transaction.confirmCatalog()
    while number < state.eventCount {
      defer { number += 1 }
      try session.statement.checkInterruptOccasionally()
      let event = try log.event(at: number)
      let (site, pending) = state.deferred[event.trigger]
      guard pending.contains(number), isCommitting || !isDeferred(site) else { continue }
      state.deferred[event.trigger].pending = (number + 1)..<pending.upperBound
      guard let current = renewed(site) else { continue }
      _ = try fire(
        TriggerCall(current, old: fitted(event.old, to: current), new: fitted(event.new, to: current)), for: nil)
    }
  }

  /// Gives the composite values of a deferred row the attributes that their types have now, as storing and reading them does.
  private func fitted(_ original: [Datum]?, to site: TriggerCall.Site) throws -> [Datum]? {
    guard var row = original, mayHaveChanged(site) else { return original }
    for (position, column) in site.columns.enumerated() where column.type.definition != nil && !row[position].isNull {
      var bytes: [UInt8] = []
      try StoredFormat.append(row[position], as: column.type, to: &bytes)
      row[position] = try StoredFormat.parse(bytes, as: column.type)
    }
    return row
  }
}
