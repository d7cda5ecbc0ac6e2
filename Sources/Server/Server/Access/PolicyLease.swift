import FSNode
import FSPrimitives
import FSSQLCatalog
import FSSchema

/// The access policy of the node's thread. It is read again in the background when a request needs that, so an idle node does
/// no work.
package final class PolicyLease {
  private let node: Node
  private let tasks: any AccessTasks
  private let epoch: PolicyEpoch
  private let clock: TurnClock
  package private(set) var policy = AccessPolicy()
  /// Increases whenever `policy` changes.
  private(set) var generation: UInt64 = 0
  /// Whether the cluster has stored a policy, as far as this node's catalog shows.
  package var isStored = false
  /// A copy of `policy.isAuditing`.
  private(set) var isAuditing = false
  /// When the last successful read began. Nil before the first.
  private(set) var readAt: Instant?
  /// The value of `epoch` at that time.
  private var readEpoch: UInt64 = 0
  /// Until then, `isValid` has nothing to do.
  private var renewsAt = Instant.zero
  private var failedAt: Instant?
  private var isReading = false
  /// Never iterated.
  private var principals: [Name: Principal] = [:]
  /// Called when a read has ended, with or without success.
  var finished: () -> Void = {}

  /// A node that cannot read the policy uses its last one for this long, but only for requests that need no quorum.
  static let gracePeriod = Nanoseconds.seconds(300)
  /// The lease is renewed early, so that requests do not wait, even during a failover.
  private static let renewalAge = Nanoseconds.milliseconds(250)
  private static let readTime = Nanoseconds.seconds(1)
  private static let retryInterval = Nanoseconds.milliseconds(100)
  private static let principalsMax = 10_000

  init(node: Node, tasks: any AccessTasks, epoch: PolicyEpoch, clock: TurnClock) {
    self.node = node
    self.tasks = tasks
    self.epoch = epoch
    self.clock = clock
    publishRoles()
  }

  /// Returns whether the lease is valid, and renews it if that is due.
  @inline(__always) package func isValid(at now: Instant) -> Bool {
    now < renewsAt && readEpoch == epoch.current || renew(at: now)
  }

  @inline(never) private func renew(at now: Instant) -> Bool {
    read(at: now)
    guard let readAt, readEpoch == epoch.current else { return false }
    return now < readAt + AccessPolicy.lease
  }

  /// Whether a read has just failed.
  package func isCutOff(at now: Instant) -> Bool { failedAt.map { now < $0 + .seconds(2) } ?? false }

  func isInGracePeriod(at now: Instant) -> Bool {
    isCutOff(at: now) && readAt.map { now < $0 + Self.gracePeriod } ?? false
  }

  /// Returns whether the policy has every change that was acknowledged before `time`. If not, reads it.
  package func isConfirmed(since time: Instant, at now: Instant) -> Bool {
    if readAt.map({ $0 >= time }) == true { return true }
    read(at: now)
    return false
  }

  func principal(_ user: String) -> Principal {
    if let known = principals[Name(user)] { return known }
    if principals.count >= Self.principalsMax { principals = [:] }
    let principal = Principal(user, in: policy)
    principals[Name(user)] = principal
    return principal
  }

  private func read(at now: Instant) {
    guard !isReading, failedAt.map({ now >= $0 + Self.retryInterval }) ?? true else { return }
    let startEpoch = epoch.current
    isReading = tasks.readPolicy(timeout: node.settings.raft.extended(Self.readTime)) { [unowned self] latest in
      isReading = false
      failedAt = latest == nil ? clock.now : nil
      if let latest {
        readEpoch = startEpoch
        install(latest, readAt: now)
      }
      finished()
    }
    if !isReading { failedAt = now }
  }

  /// Uses a policy that was current at `time` or later.
  func install(_ latest: AccessPolicy, readAt time: Instant) {
    (readAt, renewsAt) = (time, time + Self.renewalAge)
    guard latest.version != policy.version else { return }
    (policy, isAuditing, principals, generation) = (latest, latest.isAuditing, [:], generation + 1)
    publishRoles()
  }

  private func publishRoles() {
    node.roles.install { [policy] in
      policy.roles.filter(\.isSuperuser).map(\.name)
    } lookUp: { [policy] user in
      let principal = Principal(user, in: policy)
      var standing = RoleStanding()
      standing.isSuperuser = principal.isSuperuser
      standing.takesBackups = principal.has(.backup)
      standing.canLogIn = principal.role?.canLogIn ?? false
      standing.connectionLimit = principal.role?.connectionLimit
      return standing
    }
  }
}
