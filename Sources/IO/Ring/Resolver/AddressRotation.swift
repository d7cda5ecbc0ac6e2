/// The order in which to try the addresses of one destination. A round tries each address once.
///
/// An address that has just become known is tried next, because the older ones have probably failed.
package struct AddressRotation {
  /// All addresses, in order of preference.
  package private(set) var addresses: [SocketAddress] = []
  private var untried: [SocketAddress] = []

  package init() {}

  /// Whether the current round has an address left.
  package var hasUntried: Bool { !untried.isEmpty }

  /// Replaces the addresses, ignoring duplicates. Returns true if one of them is new.
  @discardableResult
  package mutating func update(_ current: [SocketAddress]) -> Bool {
    var distinct: [SocketAddress] = []
    for address in current where !distinct.contains(address) { distinct.append(address) }
    let fresh = distinct.filter { !addresses.contains($0) }
    untried = fresh + untried.filter(distinct.contains)
    addresses = distinct
    return !fresh.isEmpty
  }

  /// Returns the address to try, beginning a new round if necessary. Returns nil if no address is known.
  package mutating func next() -> SocketAddress? {
    if untried.isEmpty { untried = addresses }
    return untried.isEmpty ? nil : untried.removeFirst()
  }

  /// Begins a new round with the preferred address, or with the one after `last`.
  package mutating func beginRound(after last: SocketAddress? = nil) {
    let start = last.flatMap { addresses.firstIndex(of: $0) }.map { $0 + 1 } ?? 0
    untried = Array(addresses[start...]) + addresses[..<start]
  }
}
