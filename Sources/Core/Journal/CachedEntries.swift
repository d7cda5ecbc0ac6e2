import DequeModule
import FSPrimitives
import FSRaft

/// The entries after a shard's checkpoint that recovery caches in memory. It holds the newest entries up to a byte
/// limit, and the term boundaries and configurations of all entries. The rest are loaded from the log on demand.
///
///     checkpoint | taken … … | on disk only … … … | entries … last
///                | terms, configurations of all            |
///
/// The caller may take entries that are known to be committed while later ones are still being read.
struct CachedEntries {
  /// The contiguous tail of the log, excluding entries already taken.
  private(set) var entries: Deque<Entry> = []
  private(set) var terms: [TermStart] = []
  private(set) var configurations: [Entry] = []
  /// The index of the last entry taken; initially the checkpoint's index.
  private(set) var taken: LogIndex
  private let applied: LogIndex
  /// The term of the entry at `applied`, where it is needed.
  private let termBefore: Term
  private var last: LogIndex
  private var bytes = 0
  /// The latest position that a commit record marks as committed.
  private(set) var committed = LogPosition(index: .zero, term: .zero)

  /// Creates an empty cache after a checkpoint at `applied`.
  init(applied: LogIndex, term: Term = .zero) {
    self.applied = applied
    termBefore = term
    (taken, last) = (applied, applied)
  }

  var isEmpty: Bool { terms.isEmpty }
  var lastTerm: Term { terms.last?.term ?? termBefore }
  /// The last position, or nil if no entry follows the checkpoint.
  var lastPosition: LogPosition? { isEmpty ? nil : LogPosition(index: last, term: lastTerm) }

  /// Removes all entries from `index` on. Returns false if one of them was taken, because committed entries are never
  /// replaced.
  mutating func cut(from index: LogIndex) -> Bool {
    guard index > taken || taken == applied else { return false }
    while let last = entries.last, last.index >= index {
      bytes -= last.cost
      entries.removeLast()
    }
    while let last = terms.last, last.index >= index { terms.removeLast() }
    while let last = configurations.last, last.index >= index { configurations.removeLast() }
    last = min(last, index.previous)
    return true
  }

  /// Appends the next entry, evicting the oldest ones beyond `bytesMax`.
  mutating func append(_ entry: Entry, bytesMax: Int) {
    if entry.term > lastTerm || isEmpty { terms.append(TermStart(index: entry.index, term: entry.term)) }
    if entry.kind == .configuration { configurations.append(entry) }
    last = entry.index
    entries.append(entry)
    bytes += entry.cost
    while bytes > bytesMax, let oldest = entries.popFirst() { bytes -= oldest.cost }
  }

  mutating func noteCommitted(_ index: LogIndex, _ term: Term) {
    if index > committed.index { committed = LogPosition(index: index, term: term) }
  }

  /// The next entry to take, if it is cached and known to be committed. If the entry at the commit index has a
  /// different term, a later block will replace it.
  var nextCommitted: Entry? {
    guard let first = entries.first, first.index == taken.next, committed.index <= last,
      first.index <= committed.index, term(at: committed.index) == committed.term
    else { return nil }
    return first
  }

  mutating func takeNext() {
    guard let first = entries.popFirst() else { preconditionFailure("the next entry must be cached") }
    bytes -= first.cost
    taken = first.index
  }

  /// Whether the entries directly after the checkpoint are missing. They were in a freed segment, and their carried
  /// copies come later in the log.
  var lacksBeginning: Bool { terms.first.map { $0.index != applied.next } ?? true }

  /// If the beginning is missing and these consecutive entries include it, they replace the cached ones.
  mutating func restoreBeginning(from copies: [Entry], bytesMax: Int) {
    let wanted = copies.drop { $0.index <= applied }
    guard lacksBeginning, wanted.first?.index == applied.next, cut(from: applied.next) else { return }
    for entry in wanted { append(entry, bytesMax: bytesMax) }
  }

  /// Returns whether the last cached entry has this index and term.
  func holds(_ index: LogIndex, _ term: Term) -> Bool {
    entries.last.map { ($0.index, $0.term) == (index, term) } ?? false
  }

  /// Returns the term of an entry after the checkpoint, if known.
  func term(at index: LogIndex) -> Term? { terms.last { $0.index <= index }?.term }
}
