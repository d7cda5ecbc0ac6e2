// A model of a replica's disk: the durable state and the pending persist requests.

import FSPrimitives

@testable import FSRaft

struct TestDisk {
  private(set) var hardState = HardState()
  /// All entries from index 1 on.
  private(set) var entries: [Entry] = []
  /// The contents of installable snapshots by last index, and the last snapshot that was durably installed.
  var snapshots: [LogIndex: [Entry]] = [:]
  private(set) var installed = LogIndex.zero
  /// The end of the intact log while damage is not fully repaired. `entries` keeps the lost ones, because other
  /// replicas rely on them.
  private(set) var realEnd: LogIndex?
  /// The unreadable entries. Later entries stay readable until new ones are written.
  private(set) var hole: ClosedRange<LogIndex>?
  /// The pending persist requests.
  private(set) var queue: [PersistRequest] = []

  var lastIndex: LogIndex { LogIndex(UInt64(entries.count)) }
  var lastTerm: Term { entries.last?.term ?? .zero }

  func entry(at index: LogIndex) -> Entry? {
    index > .zero && index <= lastIndex ? entries[Int(index.rawValue) - 1] : nil
  }

  func holds(_ index: LogIndex, _ term: Term) -> Bool { index == .zero || entry(at: index)?.term == term }

  mutating func accept(_ request: PersistRequest) { queue.append(request) }

  /// Performs all requests through `id`.
  mutating func perform(through id: PersistID) {
    while let first = queue.first, first.id <= id {
      perform(first, entriesMax: .max)
      queue.removeFirst()
    }
  }

  /// Drops the pending requests, except for the first `whole` ones and `part` entries of the next.
  mutating func crash(keeping whole: Int = 0, part: Int? = nil) {
    for request in queue.prefix(whole) { perform(request, entriesMax: .max) }
    if let part, let next = queue.dropFirst(whole).first { perform(next, entriesMax: part) }
    queue = []
  }

  private mutating func perform(_ request: PersistRequest, entriesMax: Int) {
    if let hardState = request.hardState {
      self.hardState = hardState
      if hardState.promised == nil, let end = realEnd {
        entries.removeLast(entries.count - Int(end.rawValue))
        (realEnd, hole) = (nil, nil)
      }
    }
    if let position = request.installed {
      if realEnd == nil || !holds(position.index, position.term) { entries = snapshots[position.index]! }
      if realEnd != nil { (realEnd, hole) = (position.index, nil) }
      installed = position.index
    }
    for entry in request.entries.prefix(entriesMax) {
      if realEnd != nil { (realEnd, hole) = (entry.index, nil) }
      if holds(entry.index, entry.term) { continue }
      entries.removeLast(entries.count - Int(entry.index.rawValue) + 1)
      entries.append(entry)
    }
  }

  /// Returns the state that recovery would find, given a checkpoint at `applied`.
  func restored(configuration: Configuration, applied: LogIndex) -> RestoredGroup {
    let inLog = entries.prefix(Int(applied.rawValue)).last { $0.kind == .configuration }
    let known = inLog.flatMap { try? Configuration(decoding: $0.payload) } ?? configuration
    let rest = Array(entries.prefix(Int((realEnd ?? lastIndex).rawValue)).dropFirst(Int(applied.rawValue)))
    var restored = RestoredGroup(
      hardState: hardState, configuration: known, configurationIndex: inLog?.index ?? .zero,
      appliedIndex: applied, appliedTerm: entry(at: applied)?.term ?? .zero,
      lastIndex: applied + UInt64(rest.count), terms: rest.map { TermStart(index: $0.index, term: $0.term) },
      configurations: rest.filter { $0.kind == .configuration }, entries: rest)
    if hole != nil {
      restored.lostThrough = LogPosition(index: lastIndex, term: lastTerm)
    }
    if let hole, let realEnd {
      restored.salvagedEntries = entries.filter { $0.index > realEnd && !hole.contains($0.index) }
    }
    return restored
  }

  /// Damages entries after the checkpoint, which cuts off all later entries from the log.
  mutating func lose(_ hole: ClosedRange<LogIndex>, after applied: LogIndex) { (realEnd, self.hole) = (applied, hole) }

  /// Returns whether the entry can be read for another replica.
  func canRead(_ entry: Entry) -> Bool {
    guard let realEnd, entry.index > realEnd else { return holds(entry.index, entry.term) }
    return holds(entry.index, entry.term) && hole?.contains(entry.index) == false
  }

  /// Returns the reply to a load request.
  func load(_ request: LoadRequest) -> [Entry] {
    var loaded: [Entry] = []
    var bytes = 0
    var index = request.from
    while index <= request.through, let entry = entry(at: index) {
      bytes += entry.cost
      if bytes > request.bytesMax, !loaded.isEmpty { break }
      loaded.append(entry)
      index = index.next
    }
    return loaded
  }
}

func member(_ n: Int) -> Member { Member(node: NodeID(UInt32(n)), incarnation: Incarnation(UInt64(0xA0 + n))) }

extension Member {
  /// The same node with a wiped disk.
  var wiped: Member { Member(node: node, incarnation: Incarnation(incarnation.rawValue + 0x100)) }
}
