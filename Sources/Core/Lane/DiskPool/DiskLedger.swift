// The lanes of a node share the space that `disk-limit` leaves for pages (Docs/Decisions/0188). Their logs have fixed parts.
//
//     DiskLoan (one for each lane) ──► DiskPool (the driver's lock) ──► DiskLedger (one for each node)
//
// A page of the limit is either in the pool or held by one lane, and a page file grows only into pages that its lane holds.
// One call moves pages between the two, so none are ever in transit.

/// A lane's access to the ledger of its node. The driver provides it, as it provides memory.
package protocol DiskPool: AnyObject, Sendable {
  /// Calls `DiskLedger.settle` for this lane, atomically with respect to the other lanes. It must not wait for I/O.
  func settle(_ request: DiskLedger.Request) -> DiskLedger.Statement
}

/// The totals of all lanes of a node, in pages.
package struct PooledSpace: Equatable, Sendable {
  package var laneCount: Int
  package var livePages = 0
  /// The part of the limit that is neither live, nor a reserve, nor within a lane's minimum.
  var pagesWithinLimit = 0
  /// The space inside the page files that is neither live nor a reserve.
  var pagesWithinFiles = 0

  /// Returns the pages by which the data can grow, if the file system has space for `free` more.
  package func availablePages(onFileSystem free: Int) -> Int { max(0, min(pagesWithinLimit, pagesWithinFiles + free)) }
}

/// Records how much of a node's space for pages each lane holds. All amounts are in pages.
///
/// The ledger is not stored. Each lane reports its file when it starts, and nothing is lent until all lanes have done so. If
/// the files are then larger than the limit, the pool is overdrawn until repayments have covered the difference.
///
/// Invariant: a loan never raises the sum of the lanes' holdings above `pages`.
package struct DiskLedger: Sendable {
  package struct Request: Equatable, Sendable {
    /// What the lane holds in any case. Except at startup, this is at most what it holds already.
    package var kept: Int
    /// What the lane wants to hold. It repays anything above this.
    package var wanted: Int
    /// For `PooledSpace`: the live pages, the pages that no other lane could get, and the unused part of the file.
    var live = 0
    var committed = 0
    var unusedInFile = 0

    package init(kept: Int, wanted: Int) { (self.kept, self.wanted) = (kept, wanted) }
  }

  package struct Statement: Equatable, Sendable {
    /// What the lane holds now.
    package var held: Int
    /// What is left to borrow. Negative if the pool is overdrawn.
    package var free: Int
    /// Whether so little is left that the lanes should return the space that they can spare.
    package var isScarce: Bool
    var space: PooledSpace
  }

  private struct Account {
    var held: Int
    var request: Request
  }

  /// The largest page file: 1 TiB.
  package static let lanePagesMax = 64 << 20
  /// The pool is scarce once less than one of this many parts is left.
  static let scarceParts = 16

  package let pages: Int
  /// Nil until the lane's first request.
  private var accounts: [Account?]

  package init(laneCount: Int, pages: Int) {
    self.pages = pages
    accounts = Array(repeating: nil, count: laneCount)
  }

  /// Returns what a lane holds, or nil before its first request.
  package func held(by lane: Int) -> Int? { accounts[lane]?.held }

  /// Lends a lane as much of what it wants as the pool has, or takes back what it no longer wants.
  package mutating func settle(_ request: Request, for lane: Int) -> Statement {
    let before = max(request.kept, accounts[lane]?.held ?? 0)
    accounts[lane] = Account(held: before, request: request)
    let held = max(request.kept, min(request.wanted, before + max(0, statement(held: before).free), Self.lanePagesMax))
    accounts[lane]?.held = held
    return statement(held: held)
  }

  private func statement(held: Int) -> Statement {
    var space = PooledSpace(laneCount: accounts.count, pagesWithinLimit: pages)
    var free = pages
    for case let account? in accounts {
      free -= account.held
      space.livePages += account.request.live
      space.pagesWithinLimit -= account.request.committed
      space.pagesWithinFiles += account.request.unusedInFile
    }
    // A lane that has not started may have a large file.
    guard !accounts.contains(where: { $0 == nil }) else {
      return Statement(held: held, free: 0, isScarce: false, space: space)
    }
    return Statement(held: held, free: free, isScarce: free < pages / Self.scarceParts, space: space)
  }
}
