// The in-memory part of a replica's log, and its durability state.
//
//     1 … floor | floor+1 … … … … … … … … … … lastIndex
//     on disk   |  in memory
//     only      |      ▲ applied   ▲ commit        ▲ durable can be anywhere above the floor
//
// After startup with a long log, the applied and commit indexes may be below the floor. Entries that recovery did not
// cache are read from the journal on demand. Terms are always known from the applied index on.
//
// An entry is durable once the *last* persist request that covered it has completed. If an index is overwritten in a
// later term, the request that first wrote that index does not make the new entry durable.

import DequeModule
import FSPrimitives

struct RaftLog: Sendable {
  /// A pending persist request, and the index through which it covers the current log.
  private struct Unpersisted: Sendable {
    var id: PersistID
    var through: LogIndex
  }

  private var entries: Deque<Entry> = []
  /// The last index that is not in memory.
  private(set) var floor: LogIndex
  /// The floor at startup. The floor can exceed the applied index only up to this value.
  private(set) var floorAtStart: LogIndex
  private(set) var terms: TermRuns
  private(set) var commitIndex: LogIndex
  private(set) var appliedIndex: LogIndex
  private(set) var durableIndex: LogIndex
  private var unpersisted: Deque<Unpersisted> = []
  /// The cost of all entries in memory, and of those above `appliedIndex`.
  private(set) var cachedBytes = 0
  private(set) var unappliedBytes = 0

  /// Creates a recovered log that is fully durable and has its tail in memory. Terms are given from `appliedIndex` on.
  /// Entries through `committedIndex`, which is at least `appliedIndex`, are committed and applied.
  init(
    appliedIndex: LogIndex, appliedTerm: Term, committedIndex: LogIndex? = nil, lastIndex: LogIndex,
    terms starts: [TermStart], entries recovered: [Entry]
  ) {
    let committedIndex = committedIndex ?? appliedIndex
    floor = LogIndex(lastIndex.rawValue - UInt64(recovered.count))
    floorAtStart = floor
    precondition(
      committedIndex >= appliedIndex && floor >= committedIndex, "recovered entries must follow the applied ones")
    terms = TermRuns(index: appliedIndex, term: appliedTerm)
    for (start, end) in zip(starts, starts.dropFirst().map(\.index.previous) + [lastIndex]) {
      terms.append(start.index, start.term, through: min(end, floor))
    }
    commitIndex = committedIndex
    self.appliedIndex = committedIndex
    durableIndex = lastIndex
    for entry in recovered { push(entry) }
  }

  var lastIndex: LogIndex { floor + UInt64(entries.count) }
  var lastTerm: Term { terms.lastTerm }

  func term(at index: LogIndex) -> Term? { terms[index] }

  /// The entry at `index`, which must be in memory.
  subscript(index: LogIndex) -> Entry {
    precondition(index > floor && index <= lastIndex, "the entry must be in memory")
    return entries[offset(of: index)]
  }

  /// Returns the entries `from` ... `through`, which must be in memory.
  func entries(from: LogIndex, through: LogIndex) -> [Entry] {
    guard from <= through else { return [] }
    precondition(from > floor && through <= lastIndex, "the entries must be in memory")
    return Array(entries[offset(of: from)...offset(of: through)])
  }

  /// Appends the entries `from` ... `through` to `list`. It is mutating only so that the call does not copy the log.
  @inline(__always) mutating func appendEntries(from: LogIndex, through: LogIndex, to list: inout [Entry]) {
    guard from <= through else { return }
    precondition(from > floor && through <= lastIndex, "the entries must be in memory")
    for position in offset(of: from)...offset(of: through) { list.append(entries[position]) }
  }

  /// Returns entries starting at `from` that cost at most `bytesMax` in total, but at least one if any exists.
  func entries(from: LogIndex, bytesMax: Int) -> [Entry] {
    guard from <= lastIndex else { return [] }
    precondition(from > floor, "the entries must be in memory")
    let start = offset(of: from)
    var end = start + 1
    var bytes = entries[start].cost
    while end < entries.count, bytes + entries[end].cost <= bytesMax {
      bytes += entries[end].cost
      end += 1
    }
    return Array(entries[start..<end])
  }

  /// Returns whether a log that ends with `(index, term)` is at least as up to date as this one (Raft paper, section
  /// 5.4.1).
  func isUpToDate(_ index: LogIndex, _ term: Term) -> Bool { (term, index) >= (lastTerm, lastIndex) }

  @inline(__always) mutating func prefetchLists() {
    prefetch(list: &entries)
    prefetch(list: &unpersisted)
    terms.prefetchRuns()
  }

  private func offset(of index: LogIndex) -> Int { Int(index.rawValue - floor.rawValue - 1) }
}

// MARK: Mutations

extension RaftLog {
  /// Appends entries that the given persist request will make durable, truncating any entries that they replace.
  mutating func append(_ new: ArraySlice<Entry>, request: PersistID) {
    guard let first = new.first else { return }
    precondition(first.index > commitIndex, "a committed entry is never overwritten")
    if first.index <= lastIndex { truncate(from: first.index) }
    for entry in new { push(entry) }
    if unpersisted.last?.id == request { unpersisted.removeLast() }
    unpersisted.append(Unpersisted(id: request, through: lastIndex))
  }

  private mutating func push(_ entry: Entry) {
    precondition(entry.index == lastIndex.next, "the log must have no gaps")
    terms.append(entry.index, entry.term)
    entries.append(entry)
    cachedBytes += entry.cost
    unappliedBytes += entry.cost
  }

  private mutating func truncate(from index: LogIndex) {
    while lastIndex >= index, let entry = entries.popLast() {
      cachedBytes -= entry.cost
      unappliedBytes -= entry.cost
    }
    floor = min(floor, index.previous)
    terms.truncate(from: index)
    durableIndex = min(durableIndex, index.previous)
    for i in unpersisted.indices { unpersisted[i].through = min(unpersisted[i].through, index.previous) }
  }

  /// Whether the whole log is durable and committed.
  var isSettled: Bool { commitIndex == lastIndex && durableIndex == lastIndex }

  /// Records that all persist requests through `id` are durable.
  mutating func persisted(through id: PersistID) {
    while let request = unpersisted.first, request.id <= id {
      durableIndex = max(durableIndex, request.through)
      unpersisted.removeFirst()
    }
  }

  /// Restarts the log after `position`, through which all entries are applied. The given persist request makes the
  /// restart durable.
  mutating func restart(at position: LogPosition, request: PersistID) {
    precondition(position.index > commitIndex, "a log must restart after the commit index")
    let durable = min(durableIndex, commitIndex)
    (entries, cachedBytes, unappliedBytes) = ([], 0, 0)
    terms = TermRuns(index: position.index, term: position.term)
    (floor, floorAtStart) = (position.index, position.index)
    (commitIndex, appliedIndex) = (position.index, position.index)
    durableIndex = durable
    for i in unpersisted.indices { unpersisted[i].through = min(unpersisted[i].through, durable) }
    unpersisted.append(Unpersisted(id: request, through: position.index))
  }

  /// Whether the log has restarted and the restart is not durable yet.
  var awaitsRestart: Bool { durableIndex < floor && unpersisted.contains { $0.through >= floor } }

  mutating func commit(through index: LogIndex) {
    precondition(index >= commitIndex && index <= lastIndex, "commit moves forward inside the log")
    commitIndex = index
  }

  mutating func applied(through index: LogIndex) {
    precondition(index <= commitIndex, "only committed entries are applied")
    while appliedIndex < index {
      appliedIndex = appliedIndex.next
      if appliedIndex > floor { unappliedBytes -= self[appliedIndex].cost }
    }
  }

  /// Evicts applied and durable entries from memory, oldest first, until the rest fit in `cacheBytesMax`.
  mutating func evict(cacheBytesMax: Int, through last: LogIndex = LogIndex(.max)) {
    let limit = min(appliedIndex, durableIndex, last)
    while cachedBytes > cacheBytesMax, floor < limit, let entry = entries.popFirst() {
      cachedBytes -= entry.cost
      floor = floor.next
    }
  }

  /// Releases the memory of all applied entries, once every member has the whole log.
  mutating func releaseMemory() {
    evict(cacheBytesMax: 0)
    if entries.isEmpty { entries = [] }
    if unpersisted.isEmpty { unpersisted = [] }
    terms.releaseMemory()
  }

  /// Drops terms that no consistency check will need, given that every member has the log through `heldByAll`.
  mutating func forgetTerms(heldByAll: LogIndex, runsMax: Int) {
    let limit = min(floor, appliedIndex)
    terms.trim(before: min(heldByAll, limit), runsMax: runsMax, limit: limit)
  }

  /// Checks that the entries are contiguous and match the recorded terms and costs.
  func checkEntries() {
    var (cached, unapplied) = (0, 0)
    for (i, entry) in entries.enumerated() {
      precondition(entry.index == floor + UInt64(i) + 1, "the log must have no gaps")
      precondition(terms[entry.index] == entry.term, "the recorded term is the entry's")
      cached += entry.cost
      if entry.index > appliedIndex { unapplied += entry.cost }
    }
    precondition(cached == cachedBytes && unapplied == unappliedBytes, "costs are counted exactly")
  }
}
