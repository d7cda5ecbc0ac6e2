import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// The counters of a lane's plan cache.
package struct PlanCacheStatistics: Sendable {
  /// The times that a statement has taken its plan from the cache, and that one had to be planned.
  package var hits = 0
  package var misses = 0
  /// The approximate memory of all entries, without their operators.
  package var bytes = 0
  /// The approximate memory of the compiled operators of their plans.
  package var operatorBytes = 0
}

/// A plan that the sessions of a lane share.
final class SharedPlan: @unchecked Sendable {
  let plan: StatementPlan
  let template: LiteralTemplate
  let scope: PlanningScope.Key
  /// The types of the statement's parameters, and those that Parse had declared. The latter are nil unless they are known to
  /// resolve to the former in this scope.
  let parameterTypes: [SQLType]
  let declaredTypes: [SQLType]?
  /// The approximate memory without the operators, in bytes.
  let byteCount: Int
  /// They are closed when the plan leaves the cache.
  let operators: PlanOperators

  // The cache's lock protects these.
  fileprivate var isCached = false
  fileprivate var operatorBytes = 0
  /// The most recent one that a session has got.
  fileprivate var clearance: PlanClearance?

  init(
    _ plan: StatementPlan, _ template: LiteralTemplate, scope: PlanningScope.Key, parameterTypes: [SQLType],
    declaredTypes: [SQLType]?, byteCount: Int
  ) {
    self.plan = plan
    self.template = template
    self.scope = scope
    self.parameterTypes = parameterTypes
    self.declaredTypes = declaredTypes
    self.byteCount = byteCount
    operators = PlanOperators(plan)
  }

  func isValid(in current: PlanningScope) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.planIgnoresCatalog.isPlanted { return scope.database == current.key.database }
      if PlantedBug.uncommittedPlanShared.isPlanted { return scope.bytes == current.key.bytes }
    #endif
    return scope.matches(current.key)
  }
}

/// The statements that the sessions of a lane have run recently, and their plans (Docs/Decisions/0094).
///
///     StatementShape ─► Entry ─► SharedPlan, one for each scope, list of parameter types, ─► PlanOperators
///                                and choice of the values on which a plan depends
///
/// The cache only saves work: a statement that finds nothing suitable parses and plans its own text. Entries are evicted by the
/// clock algorithm. A full cache takes a new shape only when it comes for the second time, so statements that never repeat evict nothing.
///
/// The operators count against the pool of statements, as they would if each session had its own. They are dropped, with their plans,
/// as soon as a statement lacks memory.
///
/// Invariant: `statistics` has the memory of all entries and of their operators. These exceed their capacities only until the call
/// that has added something returns.
final class PlanCache: Sendable {
  /// What is known about the texts of one shape, each of which is a single statement.
  final class Entry: @unchecked Sendable {
    let kind: PreparedStatement.Kind
    /// Set for a statement without a plan. If the shape has literals, it applies only to this very text.
    let utility: (text: [UInt8], syntax: Syntax.Statement)?
    let summary: StatementSummary
    /// The bytes before and after the statement. They contain no literals, and each comment counts as one byte.
    let margins: (leading: Int, trailing: Int)

    fileprivate let shape: [UInt8]
    // The cache's lock protects these.
    fileprivate var plans: [SharedPlan] = []
    fileprivate var wasUsed = false

    init(
      _ shape: StatementShape, kind: PreparedStatement.Kind, utility: (text: [UInt8], syntax: Syntax.Statement)?,
      summary: StatementSummary, margins: (leading: Int, trailing: Int)
    ) {
      self.shape = shape.bytes
      self.kind = kind
      self.utility = utility
      self.summary = summary
      self.margins = margins
    }

    /// Returns whether a statement has found the entry or run one of its plans since the last call.
    fileprivate func resetUse() -> Bool {
      var isUsed = exchange(&wasUsed, with: false)
      for plan in plans where plan.operators.resetUse() { isUsed = true }
      return isUsed
    }

    fileprivate var byteCount: Int {
      Self.byteCount(shapeBytes: shape.count) + (utility?.text.count ?? 0) * PreparedStatement.retainedBytesPerByte
    }

    fileprivate static func byteCount(shapeBytes: Int) -> Int { 512 + 2 * shapeBytes }
  }

  /// The result of `admit`, without which nothing can be added.
  struct Admission {
    /// That of the shape.
    fileprivate let hash: UInt64
  }

  private struct State {
    /// By the hash of the shape. Never iterated.
    var entries: [UInt64: Entry] = [:]
    /// The hashes of all entries, and the position that eviction visits next.
    var clock: [UInt64] = []
    var hand = 0
    var doorkeeper = Doorkeeper()
    var statistics = PlanCacheStatistics()
    /// What has been removed, until it can be freed outside the lock.
    var removed: [SharedPlan] = []

    mutating func removePlans(of entry: Entry, where isRemoved: (SharedPlan) -> Bool) {
      for plan in entry.plans where isRemoved(plan) {
        plan.isCached = false
        statistics.bytes -= plan.byteCount
        statistics.operatorBytes -= exchange(&plan.operatorBytes, with: 0)
        removed.append(plan)
      }
      entry.plans.removeAll { !$0.isCached }
    }

    mutating func evict(toBytes capacity: Int, operatorBytes operatorCapacity: Int) {
      while statistics.bytes > capacity || statistics.operatorBytes > operatorCapacity {
        if hand >= clock.count { hand = 0 }
        guard let entry = entries[clock[hand]] else { preconditionFailure("the clock lists the entries") }
        if !entry.resetUse() {
          removePlans(of: entry) { _ in true }
          statistics.bytes -= entry.byteCount
          entries[clock[hand]] = nil
          clock.swapAt(hand, clock.count - 1)
          clock.removeLast()
        }
        hand += 1
      }
    }
  }

  /// In bytes.
  private let capacity: Int
  private var operatorCapacity: Int { 3 * capacity }
  private let memory: MemoryPool
  private let state = SessionMutex(State())

  /// The plans of one entry: in all, and for one scope.
  private static let plansMax = 128
  private static let variantsMax = 16

  init(capacity: Int, operatorsIn memory: MemoryPool) {
    self.capacity = capacity
    self.memory = memory
    memory.addCache { [weak self] in self?.removeOperators() ?? false }
  }

  deinit { memory.addCached(-statistics.operatorBytes) }

  var statistics: PlanCacheStatistics { state.withLock { $0.statistics } }
  /// A larger plan or syntax tree is not shared.
  var statementBytesMax: Int { min(1 << 20, capacity / 8) }

  /// Returns the entry for a shape with its plans, oldest first.
  func find(_ shape: StatementShape) -> (entry: Entry, plans: [SharedPlan])? {
    let hash = shape.bytes.withBytes { stableHash($0) }
    let found = state.withLock { state -> (entry: Entry, plans: [SharedPlan])? in
      guard let entry = state.entries[hash] else { return nil }
      entry.wasUsed = true
      return (entry, entry.plans)
    }
    return found?.entry.shape.hasSameBytes(as: shape.bytes) == true ? found : nil
  }

  /// Decides whether a statement may enter the cache, with or without a plan. If not, `Doorkeeper` remembers the shape for a while.
  ///
  /// `bytes` is the memory of its plan, or of its syntax if it has none. `isRepeated` says that the caller has offered it before.
  func admit(_ shape: StatementShape, bytes: Int, isRepeated: Bool = false) -> Admission? {
    guard bytes <= statementBytesMax else { return nil }
    let hash = shape.bytes.withBytes { stableHash($0) }
    if isRepeated { return Admission(hash: hash) }
    let needed = Entry.byteCount(shapeBytes: shape.bytes.count) + bytes
    let isAdmitted = state.withLock { state in
      state.statistics.bytes + needed <= capacity || state.entries[hash] != nil || state.doorkeeper.testAndSet(hash)
    }
    return isAdmitted ? Admission(hash: hash) : nil
  }

  /// Adds an entry unless its shape has one, and adds a plan to that. `admission` must be for that shape.
  func add(_ new: Entry, plan: SharedPlan?, _ admission: Admission) {
    let hash = admission.hash
    if let plan {
      let id = ObjectIdentifier(plan.operators.group)
      plan.operators.group.onChange = { [weak self] in self?.recountOperators(id, ofShape: hash) }
    }
    update { state in
      let entry = state.entries[hash] ?? new
      guard entry.shape.hasSameBytes(as: new.shape), entry.kind == new.kind else {
        if let plan { state.removed.append(plan) }
        return
      }
      if entry === new {
        state.entries[hash] = new
        state.clock.append(hash)
        state.statistics.bytes += new.byteCount
      }
      if let plan {
        Self.makeSpace(for: plan, in: entry, &state)
        entry.plans.append(plan)
        plan.isCached = true
        state.statistics.bytes += plan.byteCount
      }
    }
  }

  private static func makeSpace(for new: SharedPlan, in entry: Entry, _ state: inout State) {
    let variants = entry.plans.filter { $0.scope.matches(new.scope) }
    let oldest =
      variants.count >= variantsMax ? variants.first : entry.plans.count >= plansMax ? entry.plans.first : nil
    state.removePlans(of: entry) { plan in
      plan === oldest
        || plan.scope.database == new.scope.database && plan.scope.directoryGeneration < new.scope.directoryGeneration
    }
  }

  /// Frees the plans that a new catalog has made useless. They would otherwise keep the old catalog in memory.
  func removePlans(of database: OID, notMadeWith catalog: StoredCatalog) {
    #if PLANTED_BUGS
      if PlantedBug.planIgnoresCatalog.isPlanted { return }
    #endif
    update { state in
      for hash in state.clock {
        guard let entry = state.entries[hash] else { preconditionFailure("the clock lists the entries") }
        state.removePlans(of: entry) { $0.scope.database == database && $0.scope.catalog !== catalog }
      }
    }
  }

  /// Returns whether that has released memory.
  private func removeOperators() -> Bool {
    guard statistics.operatorBytes > 0 else { return false }
    update { $0.evict(toBytes: capacity, operatorBytes: 0) }
    return true
  }

  private func update(_ change: (inout State) -> Void) {
    let removed = state.withLock { state in
      let earlier = state.statistics.operatorBytes
      change(&state)
      state.evict(toBytes: capacity, operatorBytes: operatorCapacity)
      memory.addCached(state.statistics.operatorBytes - earlier)
      return exchange(&state.removed, with: [])
    }
    for plan in removed { plan.operators.close() }
  }

  func countMiss() { state.withLock { $0.statistics.misses += 1 } }

  /// Counts that a statement has found a plan, and returns the plan's most recent clearance.
  func countHit(on shared: SharedPlan) -> PlanClearance? {
    state.withLock { state in
      state.statistics.hits += 1
      return shared.clearance
    }
  }

  func keep(_ clearance: PlanClearance, for shared: SharedPlan) {
    _ = state.withLock { _ in exchange(&shared.clearance, with: clearance) }
  }

  /// Counts the present size of a plan's operators. A plan whose operators have outgrown their own limits leaves the cache, so that
  /// new statements can share others.
  private func recountOperators(_ group: ObjectIdentifier, ofShape hash: UInt64) {
    update { state in
      guard let entry = state.entries[hash],
        let plan = entry.plans.first(where: { ObjectIdentifier($0.operators.group) == group })
      else { return }
      let bytes = plan.operators.byteCount
      state.statistics.operatorBytes += bytes - exchange(&plan.operatorBytes, with: bytes)
      if plan.operators.isClosed { state.removePlans(of: entry) { $0 === plan } }
    }
  }
}
