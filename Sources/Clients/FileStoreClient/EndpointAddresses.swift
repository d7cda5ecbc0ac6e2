import FSPrimitives
import FSRing

/// Chooses the socket address for each new connection to an endpoint. A host name may have many addresses, and they may
/// change at any time.
///
/// A name is looked up in the background whenever a connection to it is needed or has ended. Its last known addresses
/// are used meanwhile.
struct EndpointAddresses {
  enum Choice {
    case address(SocketAddress)
    /// No address is known yet, and a lookup has been in progress since this time.
    case resolving(since: Instant)
    case unresolved(reason: String)
  }

  let resolver: Resolver
  private var rotations: [Endpoint: AddressRotation] = [:]

  init(resolver: Resolver) { self.resolver = resolver }

  mutating func next(for endpoint: Endpoint, _ now: Instant) -> Choice {
    refresh(endpoint, now)
    if let address = rotations[endpoint]?.next() { return .address(address) }
    if let since = resolver.pendingSince(endpoint.authority) { return .resolving(since: since) }
    return .unresolved(reason: resolver.failure(of: endpoint.authority) ?? "too many lookups are in progress")
  }

  /// Records a successful connection. Its successor will try all other addresses first.
  mutating func opened(_ endpoint: Endpoint, at address: SocketAddress) {
    rotations[endpoint]?.beginRound(after: address)
  }

  /// Starts a lookup if one is due, and takes the latest results.
  mutating func refresh(_ endpoint: Endpoint, _ now: Instant) {
    resolver.refresh(endpoint.authority, at: now)
    rotations[endpoint, default: AddressRotation()].update(resolver.addresses(of: endpoint.authority))
  }

  func hasUntried(_ endpoint: Endpoint) -> Bool { rotations[endpoint]?.hasUntried ?? false }
  func hasSeveral(_ endpoint: Endpoint) -> Bool { (rotations[endpoint]?.addresses.count ?? 0) > 1 }
  func isResolving(_ endpoint: Endpoint) -> Bool { resolver.pendingSince(endpoint.authority) != nil }
}
