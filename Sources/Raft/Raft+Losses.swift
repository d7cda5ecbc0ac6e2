// A log that lost entries through damage.
//
//     before the damage    1 … … … applied … … … … last        acknowledged: others may have committed it by that
//     after it             1 … … … applied                     promised: last
//
// The replica is a follower that is behind, and gets from the leader what it lacks like any other. What it cannot take back is what it
// said: that it holds the log up to the last entry. Whoever has a log that is at least as new as that one has everything that was
// committed with its help. So it votes for nobody else, and does not campaign, until its own log is again as new, durably. The promise is
// part of the hard state, like a vote.
//
// When a majority has lost entries, one with a whole log can still be elected, and the others get theirs from it. When nobody's log is
// whole, nobody leads. Then each asks the others for what it lacks:
//
//     own log      checkpoint | 41 42 ‥ ‥ ‥ 46 47        the log that has entry 47 of that term has the same entries before it:
//     wanted       43 through 46                          so a piece that ends with an entry that belongs here belongs here, too
//     found        ‥ 44 45 46, then 43 44                 from the end on, by whoever has it, in as many steps as it takes
//
// What is found stands in memory until the log is whole; then it is appended at once, and the replica may lead.

import Primitives

/// Entries that another replica lacks, and that are being read for it.
struct EntriesWanted {
  var order: LoadOrder
  var by: Member
  /// The end of what is wanted.
  var through: LogPosition
  /// Only the last of them is read, to see whether it is that one: then all that are wanted from here on belong to it.
  var seenFirst: LogIndex?
}

extension RaftGroup {
  private static let helpersMax = 16

  /// At the start. The first order that is persisted says what was promised, before anything is said to anybody.
  func beginAnew(lacking lost: LogPosition, remains: [Entry]) {
    precondition(log.lastIndex == log.appliedIndex, "nothing behind the checkpoint is left")
    beginsAnew = LogPosition(index: log.appliedIndex, term: log.lastTerm)
    if let before = hardState.promised, before.isAsNew(as: lost) {
      // Of an older log nothing belongs to the one that was promised.
      if before == lost { takeRemains(remains) }
      return
    }
    takeRemains(remains)
    hardState.promised = lost
    hardStateChanged = true
    hardStateOrder = lastOrder + 1
  }

  private func takeRemains(_ remains: [Entry]) {
    self.remains = remains
    isCheckpointOfLost = true
    let configurations = remains.filter { $0.kind == .configuration }
    let members = configurations.compactMap { try? Configuration(decoding: $0.payload) }.flatMap { $0.peers(of: me) }
    helpers = Array(Set(members).sorted().suffix(Self.helpersMax))
  }

  /// The log is again as new as it was, and durable.
  func maybeKeepPromise(into effects: inout RaftEffects) {
    guard let promised = hardState.promised, let term = log.term(at: log.durableIndex),
      LogPosition(index: log.durableIndex, term: term).isAsNew(as: promised)
    else { return }
    hardState.promised = nil
    hardStateChanged = true
    hardStateOrder = lastOrder + 1
    (remains, helpers) = ([], [])
    noticeRemoval(into: &effects)
    beginLeftOut()
  }

  /// A candidate has all that this replica has, and all that it has told others to hold.
  func isUpToDate(_ request: VoteRequest) -> Bool {
    let end = LogPosition(index: request.lastIndex, term: request.lastTerm)
    return log.isUpToDate(end.index, end.term) && hardState.promised.map { end.isAsNew(as: $0) } ?? true
  }

  // MARK: Nobody leads

  func askForEntries(into effects: inout RaftEffects) {
    let members = configuration.peers(of: me)
    askForEntries(of: members + helpers.filter { !members.contains($0) }, into: &effects)
  }

  /// Somebody who was refused a vote goes by a configuration with this replica, which may have lost that.
  func askForHelp(of other: Member, into effects: inout RaftEffects) {
    guard leader == nil, !mayHelp(other), helpers.count < Self.helpersMax else { return }
    helpers.append(other)
    askForEntries(of: [other], into: &effects)
  }

  private func mayHelp(_ other: Member) -> Bool { configuration.contains(other) || helpers.contains(other) }

  private func askForEntries(of others: [Member], into effects: inout RaftEffects) {
    guard let missing = missingEntries else { return adoptRemains() }
    for other in others { send(.wanted(from: missing.from, through: missing.through), to: other, into: &effects) }
  }

  /// The last gap, with an entry behind it that belongs to this log; nil when there is none. What came behind the last committed entry since
  /// may be of another history: it counts for nothing here.
  private var missingEntries: (from: LogIndex, through: LogPosition)? {
    let end = LogPosition(index: log.lastIndex, term: log.lastTerm)
    guard let promised = hardState.promised, !end.isAsNew(as: promised) else { return nil }
    var (through, next) = (promised, promised.index)
    for entry in remains.reversed() {
      guard entry.index == next else { return (entry.index.next, through) }
      through = LogPosition(index: entry.index, term: entry.term)
      next = entry.index.previous
    }
    return next > log.commitIndex ? (log.commitIndex.next, through) : nil
  }

  /// Whoever has an entry of that log has the same ones before it. And in a term one led, who had one entry at each place: so what is of
  /// the same term as `last`, and stands before it, belongs there.
  func handleWanted(
    from first: LogIndex, through last: LogPosition, by other: Member, into effects: inout RaftEffects
  ) {
    sendRemains(from: first, through: last, to: other, into: &effects)
    if last.index <= log.lastIndex, log.term(at: last.index) == nil {
      // Of what was applied long ago the term is not known until it is read.
      let order = loadOrder(from: last.index, through: last.index)
      return load(EntriesWanted(order: order, by: other, through: last, seenFirst: first), into: &effects)
    }
    guard let end = lastInLog(with: last), end >= first else { return }
    guard let newest = entry(at: end) else {
      return load(EntriesWanted(order: loadOrder(from: first, through: end), by: other, through: last), into: &effects)
    }
    var (found, bytes) = ([newest], newest.cost)
    // The last one may be there: it was named as the end of what is wanted. So never that alone.
    while found[0].index > first, bytes < settings.appendBytesMax || found.count == 1,
      let before = entry(at: found[0].index.previous)
    {
      found.insert(before, at: 0)
      bytes += before.cost
    }
    sendFound(found, previousTerm: log.term(at: found[0].index.previous), through: last, to: other, into: &effects)
    // What is not in memory any more is durable, and stays as it is.
    guard found.count == 1, end > first else { return }
    let order = loadOrder(from: first, through: end.previous)
    load(EntriesWanted(order: order, by: other, through: last), into: &effects)
  }

  private func lastInLog(with last: LogPosition) -> LogIndex? {
    let end = log.terms.lastIndex(atOrBefore: min(last.index, log.lastIndex), termAtMost: last.term)
    if log.term(at: end) == last.term { return end }
    // What is left of this replica's own log follows the checkpoint.
    if let beginsAnew, last.index == beginsAnew.index.next, let left = remains.first, left.index == last.index,
      left.term == last.term
    {
      return beginsAnew.index
    }
    // What is committed in a term is the same in every log that has an entry of that term, or a later one, behind it.
    return last.term >= term ? min(last.index.previous, log.commitIndex) : nil
  }

  private func sendRemains(
    from first: LogIndex, through last: LogPosition, to other: Member, into effects: inout RaftEffects
  ) {
    let before = remains[..<placeInRemains(last.index.next)]
    guard let place = before.lastIndex(where: { $0.term <= last.term }), remains[place].term == last.term,
      remains[place].index >= first
    else { return }
    var (start, bytes) = (place, remains[place].cost)
    while let before = leftBefore(start), remains[start].index > first,
      bytes < settings.appendBytesMax || start == place
    {
      start -= 1
      bytes += before.cost
    }
    let isFirst = remains[start].index.previous == beginsAnew?.index
    let previousTerm = isFirst ? beginsAnew?.term : leftBefore(start)?.term
    sendFound(Array(remains[start...place]), previousTerm: previousTerm, through: last, to: other, into: &effects)
  }

  private func leftBefore(_ place: Int) -> Entry? {
    place > 0 && remains[place - 1].index.next == remains[place].index ? remains[place - 1] : nil
  }

  /// With the one before them, for its term.
  private func loadOrder(from first: LogIndex, through last: LogIndex) -> LoadOrder {
    lastLoad += 1
    return LoadOrder(
      shard: shard, id: lastLoad, from: first == last ? last : max(first.previous, LogIndex(1)), through: last,
      bytesMax: 2 * settings.messageCostMax)
  }

  private func load(_ wanted: EntriesWanted, into effects: inout RaftEffects) {
    guard !log.awaitsRestart, answering.count < 8 else { return }
    answering.append(wanted)
    effects.loads.append(wanted.order)
  }

  /// True when they were read for somebody who wants them.
  func answersWanted(_ order: LoadOrder, _ entries: [Entry], into effects: inout RaftEffects) -> Bool {
    guard let place = answering.firstIndex(where: { $0.order == order }) else { return false }
    let wanted = answering.remove(at: place)
    guard let last = entries.last else { return true }
    guard let first = wanted.seenFirst else {
      let previousTerm = log.term(at: entries[0].index.previous)
      sendFound(entries, previousTerm: previousTerm, through: wanted.through, to: wanted.by, into: &effects)
      return true
    }
    if last.index == wanted.through.index, last.term == wanted.through.term {
      let order = loadOrder(from: first, through: last.index)
      load(EntriesWanted(order: order, by: wanted.by, through: wanted.through), into: &effects)
    }
    return true
  }

  /// `previousTerm` is nil when it is not known.
  private func sendFound(
    _ entries: [Entry], previousTerm: Term?, through last: LogPosition, to other: Member,
    into effects: inout RaftEffects
  ) {
    let append = Append(
      previousIndex: entries[0].index.previous, previousTerm: previousTerm ?? .zero, entries: entries, commit: .zero,
      heldByAll: .zero, sentAt: .zero, readRound: 0)
    send(.found(append, through: last), to: other, into: &effects)
  }

  /// Of the first entry at this index or behind it.
  private func placeInRemains(_ index: LogIndex) -> Int {
    var (low, high) = (0, remains.count)
    while low < high {
      let middle = (low + high) / 2
      if remains[middle].index < index { low = middle + 1 } else { high = middle }
    }
    return low
  }

  func handleFound(
    _ found: Append, through asked: LogPosition, by other: Member, into effects: inout RaftEffects
  ) {
    guard mayHelp(other), leader == nil, let missing = missingEntries, room.takesEntries, found.isWellFormed(in: term),
      isPromised(asked)
    else { return }
    let place = placeInRemains(missing.from)
    let end = place < remains.count ? remains[place].index : missing.through.index.next
    let new = found.entries.filter { $0.index >= missing.from && $0.index < end }
    guard let first = new.first else { return }
    // What is committed here may be of a later history than the log that was promised: then nothing of that follows it.
    if first.index == log.commitIndex.next {
      let before = found.entries.last { $0.index < first.index }
      let isKnown = before != nil || found.previousIndex == log.commitIndex
      let here = log.term(at: log.commitIndex)
      // The checkpoint is one of the log that was lost, until something else follows it. And in a term one led, who had one entry at each
      // place.
      let isChecked = isCheckpointOfLost && beginsAnew?.index == log.commitIndex || first.term == here
      guard isChecked || isKnown && before?.term ?? found.previousTerm == here else { return }
    }
    remains.insert(contentsOf: new, at: place)
    askForEntries(of: [other], into: &effects)
  }

  /// What was asked for a promise that is kept meanwhile may be of another history.
  private func isPromised(_ position: LogPosition) -> Bool {
    if position == hardState.promised { return true }
    let place = placeInRemains(position.index)
    return place < remains.count && remains[place].index == position.index && remains[place].term == position.term
  }

  /// Nobody will fill the gaps: what follows the checkpoint without one is all that there is.
  func adoptRemainsBeforeGap() {
    guard isCheckpointOfLost, beginsAnew?.index == log.lastIndex else { return }
    remains = zip(remains, 1...).prefix { $0.index == log.lastIndex + UInt64($1) }.map(\.0)
    adoptRemains()
  }

  /// The log is together again, from the last committed entry on.
  private func adoptRemains() {
    // If the log went on since, that is never taken back: it has to be a part of this.
    let place = placeInRemains(log.lastIndex)
    let isThere = place < remains.count && remains[place].index == log.lastIndex
    let isPart = isThere ? remains[place].term == log.lastTerm : log.lastIndex == log.commitIndex
    guard room.takesEntries, isPart else { return }
    let whole = remains.drop { $0.index <= log.lastIndex }
    remains = []
    guard let first = whole.first, first.term >= log.lastTerm,
      zip(whole, whole.dropFirst()).allSatisfy({ $0.term <= $1.term })
    else { return }
    appendToLog(whole)
  }

  /// Somebody may have what this replica has lost. Not when nothing that can be read names anybody else.
  package var canBeHelped: Bool {
    !configuration.isKnown || !helpers.isEmpty || !configuration.peers(of: me).isEmpty
  }
}
