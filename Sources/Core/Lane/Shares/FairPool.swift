// Shares: how roles divide a limited resource (Docs/Decisions/0266).
//
//     user ─► RoleDirectory ─► Claimant ─► FairPool: may it take one more? ─► no ─► an error, or a ClaimQueue
//
// Every resource of which one role could take all is counted by a `FairPool`. Work that waits for the resource instead of failing
// waits in a `ClaimQueue`, in which the claimants take turns.

import FSAPI

/// The size of a pool, and its names.
package struct PoolLimit: Sendable {
  /// Identifies the pool in `GET /v1/diagnostics`.
  package let name: String
  /// What the pool counts, in the plural.
  package let unit: String
  /// The units that every claimant can use.
  package var shared: Int
  /// The further units that only superusers can use. The system's work has as many again.
  package let reserved: Int

  /// By default, each reserve is an eighth of the shared part.
  package init(_ name: String, unit: String, shared: Int, reserved: Int? = nil) {
    self.name = name
    self.unit = unit
    self.shared = shared
    self.reserved = reserved ?? max(1, shared / 8)
  }

  package var capacity: Int { shared + 2 * reserved }
}

/// Counts the units of a limited resource that each claimant holds, and decides who may take more.
///
/// A claimant may take a unit while it holds less than three times what is free for it. The free units are the unused part of the
/// shared ones, and the unused part of its rank's reserve. With 256 shared units, the first role can take 192, the second 48, and
/// the third 12. A superuser can then still use its reserve. Nothing is taken back from a claimant whose share has shrunk.
///
/// Invariants:
/// - `count` and the counts of the ranks are sums over `accounts`.
/// - `take` keeps `count` within the capacity, and never gives a rank a unit of another rank's reserve.
package struct FairPool {
  private struct Account {
    let claimant: Claimant
    var held: Int
  }

  package let limit: PoolLimit
  package private(set) var count = 0
  private var superuserCount = 0
  private var systemCount = 0
  /// In the order of their creation. Empty accounts are removed when the list has doubled.
  private var accounts: [Account] = []
  private var compactionCount = 0
  /// The positions in `accounts`. Never iterated.
  private var positions: [Claimant: Int] = [:]
  /// The position that was changed last. A run of calls for one claimant needs no hashing.
  private var recent = 0

  /// A claimant may hold this many units for each one that is free.
  private static let heldPerFree = 3

  package init(_ limit: PoolLimit) { self.limit = limit }

  /// Counts a resource whose units are listed elsewhere. `holders` has one element for each unit.
  package init(_ limit: PoolLimit, holders: [Claimant]) {
    self.limit = limit
    for holder in holders { add(1, for: holder) }
  }

  package func held(by claimant: Claimant) -> Int { position(of: claimant).map { accounts[$0].held } ?? 0 }

  /// Returns whether the claimant may take this many more units.
  package func allows(_ claimant: Claimant, units: Int = 1) -> Bool {
    let free = free(for: claimant.rank) - (units - 1)
    // No claimant holds more than `count`, so a pool that is mostly free needs no lookup.
    if count + units <= Self.heldPerFree * free { return true }
    return held(by: claimant) + units <= Self.heldPerFree * free
  }

  /// Takes one unit if the claimant's share allows that. Returns whether it has.
  package mutating func take(for claimant: Claimant) -> Bool {
    guard allows(claimant) else { return false }
    add(1, for: claimant)
    return true
  }

  /// Counts units that exist already, even beyond the claimant's share.
  package mutating func add(_ units: Int, for claimant: Claimant) {
    change(at: position(of: claimant) ?? openAccount(for: claimant), by: units)
  }

  /// Counts the units of another pool too.
  package mutating func add(_ other: FairPool) {
    for account in other.accounts { add(account.held, for: account.claimant) }
  }

  package mutating func release(for claimant: Claimant) {
    guard let position = position(of: claimant), accounts[position].held > 0 else {
      preconditionFailure("a claimant releases only what it holds")
    }
    change(at: position, by: -1)
  }

  /// The claimant that holds the most, among those that may take no more.
  package var largestAtShare: Claimant? {
    accounts.filter { $0.held > 0 && !allows($0.claimant) }.max { $0.held < $1.held }?.claimant
  }

  /// Explains why a claimant may take no more. `remedy` is a complete sentence.
  package func rejection(of claimant: Claimant, _ code: ErrorCode, remedy: String) -> Problem {
    let held = held(by: claimant)
    guard held > 0 else {
      return Problem(code, "Other roles hold all \(limit.unit). `fscluster status` names the role that holds the most.")
    }
    return Problem(code, "\(claimant.title) has reached its share of \(held) \(limit.unit). \(remedy)")
  }

  /// The result is negative if more units exist than `take` would have granted.
  private func free(for rank: Claimant.Rank) -> Int {
    let superuserReserve = max(0, limit.reserved - superuserCount)
    let systemReserve = max(0, limit.reserved - systemCount)
    let shared = limit.capacity - count - superuserReserve - systemReserve
    switch rank {
    case .ordinary: return shared
    case .superuser: return shared + superuserReserve
    case .system: return shared + systemReserve
    }
  }

  private func position(of claimant: Claimant) -> Int? {
    recent < accounts.count && accounts[recent].claimant == claimant ? recent : positions[claimant]
  }

  private mutating func change(at position: Int, by units: Int) {
    recent = position
    accounts[position].held += units
    count += units
    switch accounts[position].claimant.rank {
    case .ordinary: break
    case .superuser: superuserCount += units
    case .system: systemCount += units
    }
  }

  private mutating func openAccount(for claimant: Claimant) -> Int {
    if accounts.count >= compactionCount {
      accounts.removeAll { $0.held == 0 }
      positions.removeAll(keepingCapacity: true)
      for position in accounts.indices { positions[accounts[position].claimant] = position }
      compactionCount = 2 * accounts.count + 16
    }
    positions[claimant] = accounts.count
    accounts.append(Account(claimant: claimant, held: 0))
    return accounts.count - 1
  }
}
