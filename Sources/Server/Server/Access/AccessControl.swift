// Authorization on the node's thread (Docs/Decisions/0059).
//
//     authenticate ─► wait for a valid policy ─► route ─► the route's `AccessRule` ─► dispatch
//
// A request that has to wait for the policy, for a password's check or for its audit record stays in its stream, and is
// processed again from the start.

import FSAPI
import FSFindings
import FSNode
import FSPrimitives
import FSSQLCatalog
import FSSQLStorage
import FSSchema
import FSTables
import FSTransport

/// Decides whether an authenticated request may proceed, and holds the requests that wait for that decision.
package final class AccessControl {
  enum Decision {
    /// The request proceeds in this scope.
    case allowed(TableScope?)
    case denied(Problem)
    case waiting
  }

  /// Work that waits for the policy, for a password's check or for an audit record.
  enum Waiter {
    /// A request that is processed again from the start.
    case request(StreamHandle, Connection, ServerSession)
    /// The next step of a login or of a stream.
    case continuation(() -> Void)
  }

  package let lease: PolicyLease
  package let passwords: Passwords
  package let auditor: Auditor
  private let node: Node
  private var waiting: [Waiter] = []
  /// When the waiting requests are processed again, so that they notice their deadlines.
  private(set) var nextRetry = Instant.never
  private var seenGeneration: UInt64 = 0
  private var catalogGeneration: UInt64?
  /// The table that `isServedByNode` has found last.
  private var lastServed: (name: Name, generation: UInt64?)?

  private static let waitingMax = 10_000

  init(node: Node, tasks: any AccessTasks, group: LaneGroup, clock: TurnClock, log: ThrottledLog) {
    self.node = node
    lease = PolicyLease(node: node, tasks: tasks, epoch: group.sql.policyEpoch, clock: clock)
    passwords = Passwords(tasks: tasks, logins: group.logins, lease: lease, clock: clock, log: log)
    auditor = Auditor(queue: group.auditQueue, tasks: tasks, node: "\(node.settings.me.node.host)")
    let retrySoon: () -> Void = { [unowned self] in nextRetry = .zero }
    (lease.finished, passwords.finished, auditor.flushed) = (retrySoon, retrySoon, retrySoon)
  }

  /// Called after every turn of the node.
  @inline(__always) func followCatalog() {
    guard node.catalogGeneration != catalogGeneration else { return }
    (catalogGeneration, lease.isStored) = (node.catalogGeneration, node.table(named: AccessPolicy.tableName) != nil)
  }

  package var roles: RoleDirectory { node.roles }

  /// Reads the policy again if the pools have relied on it, so that they learn of a lockout without a request. Call once a second.
  func refreshRoles(at now: Instant) { if roles.takeWasConsulted(), lease.isStored { _ = lease.isValid(at: now) } }

  /// Whether events are recorded. A node that has never read the policy cannot know, and records them.
  package var isAuditing: Bool { lease.isAuditing || lease.isStored && lease.readAt == nil }

  /// Whether a user's logins and operations are rejected if they cannot be recorded. The administrator is exempt, in order to
  /// repair the node or change the parameter.
  package func failsClosed(for user: String) -> Bool {
    lease.isAuditing && user != Role.administratorName && lease.policy.auditOptions.failsClosed
  }

  // MARK: - Waiting

  /// Like `wait(_:at:)`, for a continuation.
  package func wait(at now: Instant, _ retry: @escaping () -> Void) -> Bool { wait(.continuation(retry), at: now) }

  /// Keeps `waiter` until something has changed, or for 50 ms. Returns false if too many requests are waiting.
  func wait(_ waiter: Waiter, at now: Instant) -> Bool {
    guard waiting.count < Self.waitingMax else { return false }
    waiting.append(waiter)
    nextRetry = min(nextRetry, now + .milliseconds(50))
    return true
  }

  /// Removes and returns the waiters, oldest first. Call at `nextRetry`.
  func takeWaiting() -> [Waiter] {
    nextRetry = .never
    passwords.forgetWaiting()
    return exchange(&waiting, with: [])
  }

  /// Returns whether the policy has changed since the last call.
  func takePolicyChange() -> Bool { exchange(&seenGeneration, with: lease.generation) != lease.generation }

  // MARK: - Decisions

  /// Returns whether the node may serve an operation on typed storage without a further check. The lease must be valid.
  @inline(__always) func allowsDirectly(_ operation: Operation, _ principal: Principal) -> Bool {
    // A session finds out how old the snapshot is.
    if case .snapshot = operation, !principal.has(.history), node.catalog.clusterVersion >= .fourth { return false }
    return operation.allSatisfyTables {
      principal.directPrivileges(onTypedStorage: $0).isSuperset(of: $1) && isServedByNode($0)
    }
  }

  /// Whether the name means typed storage of which the node serves at least the reads. The access list under any other name may be
  /// that of a dropped or renamed table.
  package func isServedByNode(_ table: String) -> Bool {
    if let known = lastServed, known.generation == catalogGeneration, known.name == Name(table) { return true }
    guard node.table(named: table) != nil, node.catalog.fenceMarkers.level(of: table) != .all else { return false }
    lastServed = (Name(table), catalogGeneration)
    return true
  }

  /// Returns the scope in which an operation with the rule `tables` must run.
  func scope(for operation: Operation, of caller: Caller, in scope: TableScope?, at now: Instant) -> TableScope? {
    if scope == .storage || caller.isAdministrator && !lease.isStored { return scope }
    let (principal, isValid) = (lease.principal(caller.user), lease.isValid(at: now))
    let needsNoQuorum = if case .follower = operation { true } else { false }
    if scope == nil, isValid || needsNoQuorum && lease.isInGracePeriod(at: now), allowsDirectly(operation, principal) {
      return nil
    }
    // The policy must not keep the administrator from tables that are available.
    if caller.isAdministrator, !isValid || !lease.isAuditing, !operation.changesTables { return scope }
    var checked = scope ?? TableScope()
    checked.user = caller.user
    return checked
  }

  /// Decides about a request that began at `start`. `operation` is what it would run first, if it goes to the node.
  func decide(
    _ rule: AccessRule, _ operation: Operation?, of caller: Caller, in scope: TableScope?, since start: Instant,
    at now: Instant
  ) -> Decision {
    if !caller.isAdministrator {
      let needsNoQuorum =
        if case .follower? = operation { true } else { rule != .tables && rule != .login && operation?.isWrite != true }
      let isStale = needsNoQuorum && lease.isInGracePeriod(at: now)
      guard lease.isValid(at: now) || isStale else { return .waiting }
      if let problem = denial(by: rule, of: lease.principal(caller.user)) {
        return isStale || lease.isConfirmed(since: start, at: now) ? .denied(problem) : .waiting
      }
    }
    guard rule == .tables else { return .allowed(scope) }
    // The node would serve typed storage in the request's own scope without a check.
    guard let operation else { preconditionFailure("a request for tables has an operation that names them") }
    return .allowed(self.scope(for: operation, of: caller, in: scope, at: now))
  }

  /// Returns nil if the current policy allows the request.
  func denial(by rule: AccessRule, of principal: Principal) -> Problem? {
    guard let role = principal.role, role.canLogIn else {
      let advice =
        principal.role == nil
        ? "There is no role \(principal.name). Create it with `fscluster users create`."
        : "Role \(principal.name) is not permitted to log in."
      return Problem(.forbidden, advice)
    }
    func require(_ roles: [PredefinedRole]) -> Problem? {
      guard !roles.contains(where: principal.has) else { return nil }
      let grant = AdvisedCommand("fscluster grant", [roles[0].rawValue], options: [("--to", principal.name)])
      return Problem(
        .forbidden,
        "This request requires the role \(roles.map(\.rawValue).joined(separator: " or ")). An administrator can run "
          + "`\(grant)`.")
    }
    switch rule {
    case .login, .identity, .tables: return nil
    case .roles(let roles): return require(roles)
    case .shards(let table): return table == nil ? require(AccessRule.shardObservers) : nil
    case .subscription(let name, let roles):
      let owner = node.catalog.subscription(named: name)?.owner ?? principal.name
      return require(Name(owner) == Name(principal.name) ? [.changes] + roles : roles)
    case .superuser: return principal.isSuperuser ? nil : Problem(.forbidden, "This request requires a superuser.")
    }
  }
}

/// The user of an authenticated request.
package struct Caller {
  package let user: String
  /// Whether this is the built-in superuser with credentials from the client CA, which do not depend on the policy.
  let isAdministrator: Bool
}

extension Operation {
  /// Whether the operation creates, changes or drops a table.
  fileprivate var changesTables: Bool {
    switch self {
    case .createTable, .alterTable, .dropTable: true
    default: false
    }
  }
}
