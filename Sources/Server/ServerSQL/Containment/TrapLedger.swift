import FSAPI
import FSEncoding
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSServer
import Synchronization

extension TrapOwner {
  /// A request of the row API that names no user is the administrator's.
  init(user: String?) { self = .role(user ?? Role.administratorName) }

  /// The name and the value of a field in the log and in reports.
  var field: (name: String, value: String) {
    switch self {
    case .role(let name): ("user", name)
    case .task(let name): ("task", name)
    }
  }
}

/// Counts the traps that a node has contained, and the memory that they have leaked. Any thread may use it.
///
/// Only a restart frees that memory. So the node refuses further work of an owner beyond a limit, and the other owners keep
/// most of the budget of statements.
final class TrapLedger: Sendable {
  private struct Account {
    var traps = 0
    var bytes = 0

    mutating func addTrap(bytes more: Int) {
      traps += 1
      bytes += more
    }

    func reaches(_ limit: Account) -> Bool { traps >= limit.traps || bytes >= limit.bytes }
  }

  private struct State {
    /// Iterated only if followed by a sort.
    var accounts: [TrapOwner: Account] = [:]
    var total = Account()
  }

  private let pool: MemoryPool
  private let ownerLimit: Account
  /// Once all owners together have reached it, each that has had a trap is refused.
  private let nodeLimit: Account
  private let state = SessionMutex(State())
  /// Lets `refuses` avoid the lock on a node that has had no trap.
  private let hasTraps = Atomic(false)

  /// Each abandoned stack keeps two of the 65,530 mappings that Linux allows a process by default.
  private static let trapsPerOwnerMax = 500
  private static let trapsPerNodeMax = 5_000
  private static let reportedOwnersMax = 20

  /// `pool` is the memory of the node's statements.
  init(_ pool: MemoryPool) {
    self.pool = pool
    ownerLimit = Account(traps: Self.trapsPerOwnerMax, bytes: pool.limit / 4)
    nodeLimit = Account(traps: Self.trapsPerNodeMax, bytes: pool.limit / 2)
  }

  /// Records a trap, and returns the bytes that it has leaked.
  func charge(_ trap: ContainedTrap, to owner: TrapOwner) -> Int {
    let bytes = trap.reservedBytes + trap.unreservedBytes
    pool.overdraw(trap.unreservedBytes)
    state.withLock { state in
      state.accounts[owner, default: Account()].addTrap(bytes: bytes)
      state.total.addTrap(bytes: bytes)
    }
    hasTraps.store(true, ordering: .relaxed)
    return bytes
  }

  @inline(__always) func refuses(_ owner: @autoclosure () -> TrapOwner) -> Bool {
    hasTraps.load(ordering: .relaxed) && isOverLimit(owner())
  }

  @inline(never) private func isOverLimit(_ owner: TrapOwner) -> Bool {
    state.withLock { state in
      state.accounts[owner].map { $0.reaches(ownerLimit) || state.total.reaches(nodeLimit) } ?? false
    }
  }

  /// The error for a role that is refused. After 57P03, libpq tries its next host.
  static func rejection(of owner: TrapOwner) -> SQLError {
    SQLError(
      .cannotConnectNow, "too many statements of role \"\(owner.field.value)\" have failed with an internal error",
      detail: "This node refuses the role until it is restarted.",
      hint: "Connect to another node, and avoid the statements that fail.")
  }

  /// The same for a request over HTTP or gRPC.
  static func problem(refusing owner: TrapOwner) -> Problem {
    Problem(.notReady, Problem(rejection(of: owner)).detail, retry: .elsewhere)
  }

  // MARK: - Reports

  /// The owners that have leaked most come first.
  private var accounts: [(key: TrapOwner, value: Account)] {
    state.withLock { $0.accounts }.sorted { ($1.value.bytes, $0.key) < ($0.value.bytes, $1.key) }
  }

  /// The member `contained_traps` of `GET /v1/diagnostics`, as JSON objects.
  var rows: [[UInt8]] {
    accounts.prefix(Self.reportedOwnersMax).map { owner, account in
      var json = JSONObjectWriter()
      json.add(owner.field.name, owner.field.value)
      json.add("count", UInt64(account.traps))
      json.add("leaked_bytes", UInt64(account.bytes))
      json.add("refused", json: Array(String(isOverLimit(owner)).utf8))
      return json.finish()
    }
  }

  func addMetrics(to page: inout Exposition) {
    let total = state.withLock { $0.total }
    page.counter(
      "sql_contained_traps_total", "Bugs that have ended a session instead of the node.", UInt64(total.traps))
    page.gauge("sql_trap_leaked_bytes", "Memory that those sessions hold until a restart.", UInt64(total.bytes))
    page.gauge(
      "sql_trap_refused_owners", "Roles and background tasks that the node refuses because of their traps.",
      UInt64(accounts.count { isOverLimit($0.key) }))
  }
}
