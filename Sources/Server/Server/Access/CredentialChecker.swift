import FSAPI
import FSNode
import FSPrimitives
import FSSQLTypes
import FSTransport

/// Checks the credentials of a request or a session against the CA and the access policy, and tells who its user is.
package final class CredentialChecker {
  private let clock: TurnClock
  private let limits: EdgeLimits
  private let authenticator: Authenticator
  private let access: AccessControl

  init(clock: TurnClock, limits: EdgeLimits, authenticator: Authenticator, access: AccessControl) {
    self.clock = clock
    self.limits = limits
    self.authenticator = authenticator
    self.access = access
  }

  private var now: Instant { clock.now }

  /// Checks the credentials of a request that began at `start`.
  @inline(__always) package func problem(
    _ header: UnsafeRawBufferPointer?, _ connection: Connection, since start: Instant
  ) -> Problem? {
    authenticator.rejection(
      header, connection.transport.identity, &connection.cachedToken, now: clock.wallSeconds,
      policyGeneration: access.lease.generation
    ) {
      StoredCredentials(access: access, start: start, now: now, wallSeconds: clock.wallSeconds) { connection.address }
    }
  }

  /// Returns why a request's credentials are not valid, or nil.
  package func problem(_ view: RequestView, _ connection: Connection) -> Problem? {
    let header = view.header(.authorization)
    // A browser presents its certificate also for the requests that other sites make.
    if header == nil, let site = view.header(.secFetchSite), !site.equals("same-origin"), !site.equals("none") {
      return Problem(.unauthenticated, "A client certificate is not accepted for a request from another site.")
    }
    let rejection = problem(header, connection, since: view.startedAt)
    if connection.cachedToken.hasFailedCheck {
      connection.cachedToken.hasFailedCheck = false
      connection.transport.session?.throttle.charge(perSecond: limits.failedTokenChecksPerSecond, at: now)
    }
    return rejection
  }

  /// The name of the user of the request that was authenticated last on this connection.
  @inline(__always) package func user(_ view: RequestView, _ connection: Connection) -> String {
    user(view.header(.authorization), connection)
  }

  /// The same, for the `authorization` header that was checked last.
  @inline(__always) package func user(_ header: UnsafeRawBufferPointer?, _ connection: Connection) -> String {
    authenticator.user(header, connection.transport.identity, connection.cachedToken)
  }

  /// The user of the request that was authenticated last on this connection.
  package func caller(_ view: RequestView, _ connection: Connection) -> Caller {
    Caller(user: user(view, connection), isAdministrator: connection.cachedToken.isAdministrator)
  }

  /// The party whose shares an authenticated request counts against.
  package func claimant(_ view: RequestView, _ connection: Connection) -> Claimant {
    access.roles.claimant(user(view, connection))
  }

  /// Whether the user of an authenticated request is a superuser, as far as the node knows. This decides only who gets
  /// reserved capacity, and grants no right.
  package func isSuperuser(_ view: RequestView, _ connection: Connection) -> Bool {
    let caller = caller(view, connection)
    return caller.isAdministrator || access.lease.policy.role(named: caller.user)?.isSuperuser == true
  }
}
