import FSPrimitives

/// Searches for a valid order of one key's operations. See Linearizability.swift for the algorithm.
///
/// Invariants: the linked list holds exactly the entries of the operations not yet taken; `frames.count == moves.count
/// + 1`; `visited` holds every configuration entered, with the unknown operations it had used.
struct LinearizabilitySearch {
  enum SearchResult { case found, exhausted, stepLimitReached }

  /// The operations with known outcome, sorted by invocation. Bit i of `taken` and entries `2 i` (call) and `2 i + 1`
  /// (reply) belong to `known[i]`.
  private let known: [Known]
  private let kinds: [UnknownKind]
  /// The versions reported by known operations, in ascending order.
  private let reportedVersions: [Timestamp]

  private var list: EntryList
  private var taken: BitSet
  private var takenWithVersion = 0
  /// The number of reads not yet taken, for each value that only one operation can have written.
  private var readsLeft: [UInt64: Int]
  /// Whether to prune dead ends early. Without pruning, the search gets further before failing, which gives a better
  /// explanation.
  private let looksAhead: Bool
  /// The number of operations taken from each unknown kind. They are always taken in order.
  private var used: [UInt16]
  private var visited: [Configuration: [[UInt16]]] = [:]
  private var frames: [Frame] = []
  private var moves: [Move] = []
  /// The longest order found, the resulting state and the operations that could not follow.
  private var best: (order: [Operation], state: RegisterState, blocked: [Operation])?

  init(_ operations: [Operation], looksAhead: Bool = true) {
    self.looksAhead = looksAhead
    readsLeft = looksAhead ? readsOfUniqueValues(operations) : [:]
    known = operations.compactMap(Known.init).sorted {
      ($0.operation.invoked, $0.operation.id) < ($1.operation.invoked, $1.operation.id)
    }
    kinds = unknownKinds(operations)
    reportedVersions = known.map(\.reported).filter { $0 != .zero }.sorted()
    list = EntryList(known.map { ($0.operation.invoked, $0.operation.returned) })
    taken = BitSet(count: known.count)
    used = [UInt16](repeating: 0, count: kinds.count)
  }

  mutating func run(stepsMax: Int) -> SearchResult {
    frames.append(Frame(state: RegisterState(), cursor: list.first))
    var steps = 0
    while moves.count < known.count {
      steps += 1
      if steps > stepsMax { return .stepLimitReached }
      if let move = nextMove() {
        enter(move)
      } else {
        rememberDeadEnd()
        frames.removeLast()
        guard let move = moves.popLast() else { return .exhausted }
        undo(move)
      }
    }
    return .found
  }

  /// Takes `move`, unless it leads to a configuration that was tried already.
  private mutating func enter(_ move: Move) {
    list.lift(move.operation)
    taken.insert(move.operation)
    if known[move.operation].reported != .zero { takenWithVersion += 1 }
    countRead(move.operation, -1)
    for kind in move.chain { used[kind] += 1 }
    guard isNew(Configuration(taken: taken.trimmed, state: move.state)) else { return undo(move) }
    moves.append(move)
    frames.append(Frame(state: move.state, cursor: list.first))
  }

  /// Returns false if `configuration` was already tried with a subset of the unknown operations used now. That attempt
  /// had at least as many options.
  private mutating func isNew(_ configuration: Configuration) -> Bool {
    let slot = visited.index(forKey: configuration)
    if let slot, visited.values[slot].contains(where: { tried in zip(tried, used).allSatisfy { $0 <= $1 } }) {
      return false
    }
    visited[configuration, default: []].append(used)
    return true
  }

  private mutating func undo(_ move: Move) {
    for kind in move.chain { used[kind] -= 1 }
    if known[move.operation].reported != .zero { takenWithVersion -= 1 }
    countRead(move.operation, 1)
    taken.remove(move.operation)
    list.unlift(move.operation)
  }

  /// Returns the next move from the current configuration, or nil if all have been tried.
  private mutating func nextMove() -> Move? {
    let top = frames.count - 1
    let state = frames[top].state
    if frames[top].isFresh {
      frames[top].isFresh = false
      if let move = harmlessMove(from: state) {
        frames[top].close(at: list.end)
        return move
      }
    }
    while list.isCall(frames[top].cursor) {
      let operation = frames[top].cursor / 2
      frames[top].cursor = list.next(frames[top].cursor)
      if let next = follow(state, by: operation) { return Move(operation: operation, state: next, chain: []) }
    }
    if frames[top].chainMoves == nil { frames[top].chainMoves = chainMoves(from: state) }
    return frames[top].chainMoves?.popLast()
  }

  /// Returns a move that is possible now and leaves the state unchanged. If any order continues from here, one starts
  /// with this move, so no other needs to be tried.
  private func harmlessMove(from state: RegisterState) -> Move? {
    var entry = list.first
    while list.isCall(entry) {
      if follow(state, by: entry / 2) == state { return Move(operation: entry / 2, state: state, chain: []) }
      entry = list.next(entry)
    }
    return nil
  }

  /// Returns the state after a known operation, or nil if it cannot be next.
  private func follow(_ state: RegisterState, by operation: Int) -> RegisterState? {
    let candidate = known[operation]
    if looksAhead, candidate.reported != .zero, candidate.reported != reportedVersions[takenWithVersion] { return nil }
    guard let next = state.after(candidate.operation.call, returning: candidate.reply) else { return nil }
    return isDeadEnd(next, from: state) ? nil : next
  }

  /// Returns whether the transition makes a remaining reported version or read value unreachable.
  private func isDeadEnd(_ next: RegisterState, from state: RegisterState) -> Bool {
    guard looksAhead else { return false }
    let lowestReported =
      takenWithVersion < reportedVersions.count ? reportedVersions[takenWithVersion] : Timestamp(.max)
    if next.floor > lowestReported { return true }
    guard state.isPresent, !next.isSameRow(as: state) else { return false }
    return state.version == lowestReported || readsLeft[state.value, default: 0] > 0
  }

  private mutating func countRead(_ operation: Int, _ change: Int) {
    guard case .found(let value, _) = known[operation].reply, let left = readsLeft[value] else { return }
    readsLeft[value] = left + change
  }
}

// MARK: Operations with unknown outcome

extension LinearizabilitySearch {
  /// Returns all moves that start with unknown operations. The last element is tried first.
  private func chainMoves(from state: RegisterState) -> [Move] {
    var found: [Move] = []
    if !kinds.isEmpty, let deadline = firstDeadline {
      extendChain([], from: state, before: nil, deadline: deadline, into: &found)
      found.reverse()
    }
    return found
  }

  /// The time of the earliest reply among the remaining operations. An operation invoked later cannot be next.
  private var firstDeadline: UInt64? {
    var entry = list.first
    while list.isCall(entry) { entry = list.next(entry) }
    return list.isEnd(entry) ? nil : known[entry / 2].operation.returned
  }

  /// Appends one unknown operation to `chain`, whose last step led from `before` to `state`. `before` is nil if the
  /// chain is empty.
  private func extendChain(
    _ chain: [Int], from state: RegisterState, before: RegisterState?, deadline: UInt64, into found: inout [Move]
  ) {
    for kind in kinds.indices {
      let position = Int(used[kind]) + chain.count { $0 == kind }
      guard position < kinds[kind].members.count else { continue }
      let member = kinds[kind].members[position]
      guard member.invoked <= deadline, let after = state.afterUnknown(member.call) else { continue }
      // If this operation would also take effect without the previous one, the previous one is redundant.
      if after == state || after == before || before?.afterUnknown(member.call) != nil { continue }
      if isDeadEnd(after, from: state) { continue }
      let longer = chain + [kind]
      addFollowers(of: longer, from: state, to: after, into: &found)
      extendChain(longer, from: after, before: state, deadline: deadline, into: &found)
    }
  }

  /// Adds a move for each known operation that is possible in `after` and needs the chain. It needs the chain if it is
  /// impossible in `state`, or if the row's version in `state` is unreported: the version that the operation reports
  /// may then belong to the unknown write.
  private func addFollowers(
    of chain: [Int], from state: RegisterState, to after: RegisterState, into found: inout [Move]
  ) {
    let hasUnreportedVersion = state.isPresent && state.version == .zero
    var entry = list.first
    while list.isCall(entry) {
      let operation = entry / 2
      let isNeeded = hasUnreportedVersion || follow(state, by: operation) == nil
      if isNeeded, let next = follow(after, by: operation) {
        found.append(Move(operation: operation, state: next, chain: chain))
      }
      entry = list.next(entry)
    }
  }
}

// MARK: Explaining a violation

extension LinearizabilitySearch {
  private mutating func rememberDeadEnd() {
    guard moves.count > (best?.order.count ?? -1), let frame = frames.last else { return }
    best = (order(), frame.state, candidates())
  }

  /// Returns the operations taken, in order, including the unknown ones that they needed.
  private func order() -> [Operation] {
    var counts = [Int](repeating: 0, count: kinds.count)
    var order: [Operation] = []
    for move in moves {
      for kind in move.chain {
        order.append(kinds[kind].members[counts[kind]])
        counts[kind] += 1
      }
      order.append(known[move.operation].operation)
    }
    return order
  }

  /// Returns the known operations whose timing allows them to be next, earliest reply first.
  private func candidates() -> [Operation] {
    var found: [Operation] = []
    var entry = list.first
    while list.isCall(entry) {
      found.append(known[entry / 2].operation)
      entry = list.next(entry)
    }
    return found.sorted { ($0.returned, $0.id) < ($1.returned, $1.id) }
  }

  func explanation(key: String) -> LinearizabilityViolation {
    LinearizabilityViolation(
      key: key, prefix: best?.order ?? [], state: best?.state.description ?? "", blocked: best?.blocked ?? [],
      reason: nil)
  }
}

// MARK: Supporting types

/// An operation that received a reply.
private struct Known {
  let operation: Operation
  let reply: CallResult
  /// The version in the reply, or zero if there is none.
  let reported: Timestamp

  init?(_ operation: Operation) {
    guard case .ok(let reply) = operation.outcome else { return nil }
    self.operation = operation
    self.reply = reply
    reported = reply.reportedVersion
  }
}

/// Interchangeable operations with unknown outcome, sorted by invocation.
private struct UnknownKind {
  var members: [Operation]
}

/// Groups the writes with unknown outcome into interchangeable kinds.
private func unknownKinds(_ operations: [Operation]) -> [UnknownKind] {
  var seen: Set<UInt64> = []
  for operation in operations {
    if case .ok(.found(let value, _)) = operation.outcome { seen.insert(value) }
  }
  var slots: [Call: Int] = [:]
  var kinds: [UnknownKind] = []
  let unknown = operations.filter { $0.outcome == .unknown && $0.call != .get }
  for operation in unknown.sorted(by: { ($0.invoked, $0.id) < ($1.invoked, $1.id) }) {
    var call = operation.call
    if case .put(let value, let condition) = call, !seen.contains(value) { call = .put(value: unseen(seen), condition) }
    if let slot = slots[call] {
      kinds[slot].members.append(operation)
    } else {
      slots[call] = kinds.count
      kinds.append(UnknownKind(members: [operation]))
    }
  }
  return kinds
}

/// Counts the reads of each value that exactly one operation can have written.
private func readsOfUniqueValues(_ operations: [Operation]) -> [UInt64: Int] {
  var writers: [UInt64: Int] = [:]
  for operation in operations where operation.outcome != .failed {
    if case .put(let value, _) = operation.call { writers[value, default: 0] += 1 }
  }
  var reads: [UInt64: Int] = [:]
  for operation in operations {
    guard case .ok(.found(let value, _)) = operation.outcome, writers[value] == 1 else { continue }
    reads[value, default: 0] += 1
  }
  return reads
}

/// A value that is not in `seen`.
private func unseen(_ seen: Set<UInt64>) -> UInt64 {
  var value: UInt64 = 0
  while seen.contains(value) { value += 1 }
  return value
}

private struct Move {
  let operation: Int
  let state: RegisterState
  /// The kinds of the unknown operations that are taken before `operation`.
  let chain: [Int]
}

private struct Frame {
  let state: RegisterState
  /// The next entry to try.
  var cursor: Int
  var chainMoves: [Move]?
  /// No move has been tried yet.
  var isFresh = true

  /// Skips all remaining moves.
  mutating func close(at end: Int) {
    cursor = end
    chainMoves = []
  }
}

private struct Configuration: Hashable {
  let taken: BitSet
  let state: RegisterState
}
