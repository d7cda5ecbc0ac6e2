import FSAPI
import FSSQLCatalog
import FSSQLStorage
import FSTables

/// What a request requires of its user. The switches have no default, so a new route or operation does not compile without
/// a rule.
enum AccessRule: Equatable {
  /// Any role that can log in. The handler of the request checks any further privileges.
  case login
  /// Like `login`, for a request that shows only who the caller is. It works without a quorum, so that the console does.
  case identity
  /// Privileges on the tables that it names. `AccessControl` checks them if it can, and otherwise passes the user on to
  /// `TableService`.
  case tables
  /// Membership in any of these roles.
  case roles([PredefinedRole])
  /// Membership in one of `shardObservers`, unless a table is named. `NameService` then checks the privileges on it.
  case shards(of: String?)
  /// Being the owner of this subscription with fs_changes, or membership in any of these roles.
  case subscription(String, or: [PredefinedRole])
  case superuser

  static let monitoring = roles([.monitor])
  static let administration = roles([.administration])
  static let backup = roles([.backup])
  /// The roles that see the shards of all tables.
  static let shardObservers: [PredefinedRole] = [.monitor, .backup]
  /// The roles that see the subscriptions of all users, as they do in the table `fs_subscriptions`.
  static let subscriptionObservers: [PredefinedRole] = [.monitor, .backup]
}

extension Route {
  /// `isRead` says whether the method is GET or HEAD.
  func rule(in scope: TableScope?, isRead: Bool) -> AccessRule {
    switch self {
    case .operation(let operation): operation.rule(in: scope)
    case .stream(let query, _, _, let transaction):
      (transaction?.call(.scan(query)) ?? .scan(query)).rule(in: scope)
    case .feed(let options): Operation.feed(.open(options)).rule(in: scope)
    case .watch(let request): Operation.feed(.open(request.options)).rule(in: scope)
    case .watchShards(let table): .shards(of: table)
    case .access(.identity): .identity
    case .sql, .access, .probe, .openAPI, .rejected: .login
    case .certificates, .encryption: isRead ? .monitoring : .administration
    case .diagnostics(let query):
      query.includesKeys ? .superuser : query.includesDetails ? .administration : .monitoring
    case .linkIdentity, .warnings, .check(.lastResult): .monitoring
    case .faults, .profile, .confirmClock: .administration
    case .restore, .restoreStorage, .check: .superuser
    }
  }
}

extension Operation {
  private var namesOnlySystemTables: Bool {
    func isSystemTable(_ name: String) -> Bool { SystemTables.all.contains { $0.name == name } }
    switch self {
    case .dropTable(let name), .describeTable(let name): return isSystemTable(name)
    default: return allSatisfyTables { name, _ in isSystemTable(name) }
    }
  }

  func rule(in scope: TableScope?) -> AccessRule {
    switch self {
    case .get, .scan, .lookup, .lookups, .read, .snapshot, .follower:
      guard scope == .storage || scope == nil && namesOnlySystemTables else { return .tables }
      // The link's record has the token for the witness.
      guard allSatisfyTables({ name, _ in name != "fs_link" }) else { return .superuser }
      return scope == .storage ? .backup : .roles([.monitor, .backup])
    // The node rejects these for its system tables, which SQL does not know.
    case .put, .patch, .delete, .batch, .write, .compute, .idempotent, .createTable, .alterTable, .dropTable:
      return scope == .storage || scope == nil && namesOnlySystemTables ? .superuser : .tables
    case .describeTable where scope == nil && namesOnlySystemTables: return .roles([.monitor, .backup])
    case .listTables, .describeTable, .feed: return scope == .storage ? .backup : .tables
    case .transaction(let call):
      if call.action == .list { return .monitoring }
      return call.statement == nil ? .login : scope == .storage ? .superuser : .tables
    case .clientLease(let call):
      switch call.action {
      case .grant, .renew: return .login
      case .describe, .list: return call.owner == nil ? .monitoring : .login
      case .revoke: return call.owner == nil ? .administration : .login
      case .delete, .log: return .superuser
      }
    case .listShards(let table): return .shards(of: table)
    case .clusterStatus, .nodesStatus: return .roles([.monitor, .backup])
    case .listJobs, .link(.status), .upgrade(.status), .settings(change: nil): return .monitoring
    case .diagnostics(let request):
      return [.metrics, .watches, .trafficHistory].contains(request.kind) ? .monitoring : .superuser
    case .listSnapshots: return .roles([.monitor, .backup])
    case .pinSnapshot, .renewSnapshot, .subscription(.recordBackup): return .backup
    case .releaseSnapshot: return .roles([.backup, .administration])
    case .listSubscriptions(nil): return .roles([.changes, .monitor])
    case .listSubscriptions(let name?): return .subscription(name, or: AccessRule.subscriptionObservers)
    case .subscription(.acknowledge(let name, _)), .subscription(.drop(let name)):
      return .subscription(name, or: [.administration])
    // A new history is part of a restore.
    case .recover(_, .some): return .superuser
    case .revoke, .setNode, .removeNode, .changeMembers, .job, .transferLeadership, .recover, .link(.pause),
      .link(.switchOver), .link(.promote), .link(.failover(.setSequenceMargin)), .link(.failover(.disable)), .upgrade,
      .settings:
      return .administration
    // A user who chooses the other cluster can read or replace all data.
    case .link(.follow), .link(.unlink), .link(.failover(.enable)): return .superuser
    // Only nodes, and the holders of join tokens and link tokens, make these requests.
    case .link(.attach), .link(.peer), .join, .scoped, .shard, .changes, .subscription, .linkCommand, .linkActivity,
      .latestVersion, .readIndex, .takeTimestamps, .shardAdmin, .upgradeCommand, .replicaRule, .settingCommand, .lease:
      return .superuser
    }
  }
}
