import FSAPI
import FSPrimitives
import FSSchema
import FSTables
import Testing

@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

@Suite struct RangeIndexTests {
  @Test func findsWhatAListOfRangesFinds() {
    var random = SeededRandom(seed: 1)
    var index = RangeIndex<Int>(seed: 2)
    var model: [(number: Int, range: KeyRange, entry: RangeIndex<Int>.Entry)] = []
    for number in 0..<600 {
      let lower = UInt8.random(in: 0..<60, using: &random)
      let range = KeyRange(lower: [lower], upper: [lower + UInt8.random(in: 1...9, using: &random)])
      model.append((number, range, index.insert(number, for: range)))
      if number % 3 == 0 { index.remove(model.remove(at: Int.random(in: model.indices, using: &random)).entry) }
      let keys = (0..<number % 5).map { _ in UInt8.random(in: 0..<70, using: &random) }.sorted().map { [$0] }
      var found: [Int: [Int]] = [:]
      index.forEach(containing: keys) { found[$0, default: []] += Array($1) }
      var expected: [Int: [Int]] = [:]
      for (number, range, _) in model {
        for position in keys.indices where range.contains(keys[position]) {
          expected[number, default: []].append(position)
        }
      }
      #expect(found == expected)
    }
    #expect(index.elements.sorted() == model.map(\.number) && index.count == model.count)
  }
}

/// Runs a `WatchHub` against a model of one table's feed, with one-byte keys.
private final class WatchModel {
  /// Records the timestamps of the lines.
  final class Client: WatchOutput {
    let keys: Range<UInt8>
    let after: UInt64
    /// The lines for which it has space.
    var credit = Int.max
    var changes: [UInt64] = []
    var keepAliveCount = 0
    /// Each checkpoint, with the number of changes before it.
    var checkpoints: [(timestamp: UInt64, changeCount: Int)] = []
    var failure: (problem: Problem?, checkpoint: Timestamp?)?

    init(keys: Range<UInt8>, after: UInt64) {
      self.keys = keys
      self.after = after
    }

    var takesMessages: Bool { false }
    func begin() {}
    func keepAlive() { keepAliveCount += 1 }
    func isReady() -> Bool { credit > 0 }
    func end(_ problem: Problem?, checkpoint: Timestamp?) { failure = (problem, checkpoint) }

    func encode(_ event: FeedEvent) -> [UInt8] {
      switch event {
      case .checkpoint(let mark): Array("c\(mark.timestamp.rawValue)".utf8)
      case .sql(let change): Array("r\(change.mark.timestamp.rawValue)".utf8)
      default: []
      }
    }

    func write(_ bytes: [UInt8]) -> Bool {
      let timestamp = UInt64(String(decoding: bytes.dropFirst(), as: UTF8.self)) ?? 0
      if bytes.first == UInt8(ascii: "c") {
        checkpoints.append((timestamp, changes.count))
      } else {
        changes.append(timestamp)
      }
      credit -= 1
      return credit > 0
    }
  }

  let hub: WatchHub
  var now = Instant.zero + .seconds(1)
  var clients: [Client] = []
  /// The requests that have no reply yet.
  var pending: [Request] = []
  /// The size of the value in each change of a key.
  var valueBytes: [UInt8: Int] = [:]
  private var history: [(timestamp: UInt64, key: UInt8)] = []
  private(set) var latest: UInt64 = 1

  static let table = TableID(100)
  private static let pageChanges = 3

  init(limits: WatchLimits = WatchLimits()) { hub = WatchHub(limits: limits, seed: 1) }

  /// A watcher and its reader refer to each other until the watch ends.
  deinit { hub.endAll(.noQuorum) }

  func write(_ key: UInt8) {
    latest += 1
    history.append((latest, key))
    hub.noteChange(of: Self.table)
  }

  @discardableResult func watch(_ keys: Range<UInt8>, after: UInt64? = nil, user: String? = nil) -> Client {
    let client = Client(keys: keys, after: after ?? latest)
    let options = FeedOptions(table: "t", after: Timestamp(client.after))
    let watcher = Watcher(WatchRequest(options: options, selection: .key([keys.lowerBound, keys.upperBound])))
    watcher.output = client
    var scope = TableScope()
    scope.user = user
    hub.add(watcher, options, in: scope, for: Claimant(user ?? "admin", .ordinary), timeout: .seconds(5), at: now)
    clients.append(client)
    return client
  }

  /// Lets time pass. The hub works only if it has asked for that.
  func advance(milliseconds: UInt64) {
    now = now + .milliseconds(milliseconds)
    if now >= hub.nextDeadline { pending += hub.advance(at: now) }
  }

  func run(milliseconds: UInt64) {
    for _ in 0..<milliseconds / 5 {
      advance(milliseconds: 5)
      while !pending.isEmpty { reply(to: 0) }
    }
  }

  func reply(to position: Int) {
    let request = pending.remove(at: position)
    var reply = Reply(outcome: .result)
    switch request.operation.unscoped {
    case .feed(.next(let cursor)): reply.page = page(from: cursor, selections: [])
    case .feed(.open(let options)):
      var cursor = FeedCursor()
      cursor.table = Self.table
      cursor.after = options.after ?? .zero
      reply.page = page(from: cursor, selections: options.selections)
    default: Issue.record("The hub only reads feeds.")
    }
    hub.received(reply, to: request.id, at: now)
  }

  /// Like the feed of two shards, a round returns the changes of the even keys first.
  private func page(from start: FeedCursor, selections: [KeySelection]) -> FeedPage {
    var cursor = start
    latest += 1
    var round = cursor.round ?? FeedCursor.Round(through: Timestamp(latest), marks: [])
    let all = history.filter { $0.timestamp > start.after.rawValue && $0.timestamp <= round.through.rawValue }
    // A part stands for a change that has been returned.
    let rest = (all.filter { $0.key % 2 == 0 } + all.filter { $0.key % 2 == 1 }).dropFirst(round.parts.count)
    var events = rest.prefix(Self.pageChanges).map { event(at: $0.timestamp, key: $0.key) }
    round.parts += events.map { _ in FeedCursor.Round.Part(ChangeSpan([])) }
    cursor.round = round
    if rest.count <= Self.pageChanges {
      events.append(.checkpoint(mark(round.through.rawValue)))
      cursor.round = nil
      cursor.after = round.through
      cursor.pollAt = now + .milliseconds(50)
    }
    let prefix = StateKey.rowPrefix(Self.table)
    var ranges: [Result<KeyRange, Problem>] = []
    for case .key(let bounds) in selections {
      ranges.append(.success(KeyRange(lower: prefix + [bounds[0]], upper: prefix + [bounds[1]])))
    }
    return FeedPage(events, cursor: cursor, isLast: false, ranges: ranges)
  }

  private func mark(_ timestamp: UInt64) -> TimeMark {
    TimeMark(Timestamp(timestamp), DateTime(microseconds: Int64(timestamp) * 20_000))
  }

  private func event(at timestamp: UInt64, key: UInt8) -> FeedEvent {
    let text = [UInt8](repeating: 0, count: valueBytes[key] ?? 0)
    let row: SQLChange.Row = [(name: "v", value: .text(text))]
    var change = SQLChange(
      table: "t", scope: TableScope(), .row(key: [.int64(Int64(key))], before: nil, after: row, isSnapshot: false),
      at: mark(timestamp))
    change.storedKey = [key]
    return .sql(change)
  }

  func changes(for client: Client, through end: UInt64 = .max) -> [UInt64] {
    history.filter { client.keys.contains($0.key) && $0.timestamp > client.after && $0.timestamp <= end }
      .map(\.timestamp)
  }

  /// Whether the client has got exactly its changes at each checkpoint, and those of each row in order.
  func isConsistent(_ client: Client) -> Bool {
    let keys = Dictionary(uniqueKeysWithValues: history.map { ($0.timestamp, $0.key) })
    let byRow = Dictionary(grouping: client.changes) { keys[$0] }
    return byRow.values.allSatisfy { $0 == $0.sorted() }
      && client.checkpoints.allSatisfy {
        client.changes.prefix($0.changeCount).sorted() == changes(for: client, through: $0.timestamp)
      }
  }
}

@Suite struct WatchHubTests {
  @Test(arguments: 0..<20 as Range<UInt64>) func watchersMissNothingAndEndUpWithOneReader(seed: UInt64) {
    var random = SeededRandom(seed: seed)
    var limits = WatchLimits()
    limits.turnBytes = 4000
    limits.stallTime = .seconds(1000)
    let model = WatchModel(limits: limits)
    for _ in 0..<500 {
      let key = UInt8.random(in: 0..<12, using: &random)
      switch Int.random(in: 0..<20, using: &random) {
      case 0: model.watch(key..<key + 1)
      case 1: model.watch(key..<key + 6, after: UInt64.random(in: 1...model.latest, using: &random))
      case 2...3: model.clients.randomElement(using: &random)?.credit = Int(key)
      case 4...8: model.write(key)
      case 9...14: if let position = model.pending.indices.randomElement(using: &random) { model.reply(to: position) }
      default: model.advance(milliseconds: UInt64(key) * 4)
      }
    }
    for client in model.clients { client.credit = .max }
    model.run(milliseconds: 3000)
    for client in model.clients {
      #expect(client.failure == nil && model.isConsistent(client))
      #expect(client.checkpoints.last?.changeCount == model.changes(for: client).count)
    }
    #expect(model.hub.readerCount == 1)
  }

  @Test func aClientThatDoesNotReadDelaysNobodyAndIsEndedWithItsCheckpoint() {
    let model = WatchModel()
    let (stalled, reading) = (model.watch(0..<2), model.watch(0..<2))
    model.run(milliseconds: 100)
    stalled.credit = 0
    for _ in 0..<5 {
      model.write(1)
      model.run(milliseconds: 20)
      #expect(reading.changes == model.changes(for: reading))
    }
    #expect(stalled.failure == nil)
    model.run(milliseconds: 11_000)
    #expect(stalled.failure?.problem?.code == .overloaded && stalled.changes.isEmpty)
    #expect(stalled.failure?.checkpoint?.rawValue == stalled.checkpoints.last?.timestamp)
    #expect(model.hub.watcherCount == 1 && model.hub.readerCount == 1 && model.hub.evictedCount == 1)
  }

  @Test(arguments: [(350_000, 2), (1, 4)])
  func thePagesOfBlockedWatchersAreLimited(bytesMax: Int, evictedCount: Int) {
    var limits = WatchLimits()
    limits.blockedBytesMax = bytesMax
    let model = WatchModel(limits: limits)
    model.valueBytes[0] = 100_000
    for _ in 0..<4 { model.write(1) }
    model.write(0)
    // Each has a start of its own, and so its own page with the large change.
    model.watch(0..<1, after: 1, user: "modest")
    for start in 2...5 as ClosedRange<UInt64> { model.watch(0..<1, after: start, user: "greedy") }
    for client in model.clients { client.credit = 0 }
    model.run(milliseconds: 300)
    let evicted = model.clients.filter { $0.failure?.problem?.code == .overloaded }
    #expect(evicted.count == evictedCount)
    if evictedCount == 2 { #expect(model.clients[0].failure == nil) }
    for client in model.clients { client.credit = .max }
    model.run(milliseconds: 300)
    for client in model.clients where client.failure == nil { #expect(client.changes == model.changes(for: client)) }
  }

  @Test func aChangeBeyondTheLimitEndsOnlyItsWatchers() {
    let model = WatchModel()
    model.valueBytes = [0: WatchBatch.changeBytesMax, 1: WatchBatch.changeBytesMax + 1]
    let (within, beyond) = (model.watch(0..<1), model.watch(1..<2))
    model.run(milliseconds: 100)
    model.write(0)
    model.write(1)
    model.run(milliseconds: 100)
    #expect(within.failure == nil && within.changes.count == 1)
    #expect(beyond.failure?.problem?.code == .tooLarge && beyond.changes.isEmpty)
    #expect(beyond.failure?.checkpoint?.rawValue == beyond.checkpoints.last?.timestamp)
    #expect(model.isConsistent(within) && model.isConsistent(beyond))
  }

  @Test func watchersOfOtherKeysGetOnlyAPeriodicCheckpoint() {
    let model = WatchModel()
    let other = model.watch(5..<6)
    for _ in 0..<12 {
      model.write(1)
      model.run(milliseconds: 1000)
    }
    #expect(other.changes.isEmpty && other.checkpoints.count == 2 && other.keepAliveCount == 0)
  }

  @Test func aLongRoundDoesNotLeaveAWatcherInSilence() {
    let model = WatchModel()
    let other = model.watch(5..<6)
    model.run(milliseconds: 100)
    for _ in 0..<150 { model.write(1) }
    let checkpointCount = other.checkpoints.count
    for _ in 0..<40 {
      model.advance(milliseconds: 1000)
      if !model.pending.isEmpty { model.reply(to: 0) }
    }
    #expect(other.checkpoints.count == checkpointCount && other.keepAliveCount == 2)
  }

  @Test func noRoleTakesAllWatchers() {
    var limits = WatchLimits()
    limits.watchersMax = 16
    let model = WatchModel(limits: limits)
    let counts = ["first", "second", "third", "fourth"].map { user in
      let before = model.hub.watcherCount
      while model.hub.obstacle(toWatcherOf: Claimant(user, .ordinary)) == nil { model.watch(0..<1, user: user) }
      return model.hub.watcherCount - before
    }
    #expect(counts == [12, 3, 1, 0])
  }

  @Test func noRoleTakesAllReaders() {
    var limits = WatchLimits()
    limits.readersMax = 4
    let model = WatchModel(limits: limits)
    for _ in 0..<6 { model.write(0) }
    // Each has a start of its own, and never catches up.
    for start in 1...6 as ClosedRange<UInt64> { model.watch(0..<1, after: start, user: "greedy").credit = 0 }
    model.run(milliseconds: 100)
    #expect(model.hub.readerCount == 3)
    let other = model.watch(0..<1, user: "other")
    model.run(milliseconds: 100)
    #expect(other.checkpoints.count == 1)
  }

  @Test func eachUserNeedsAReaderAndTheReadersAreLimited() {
    var limits = WatchLimits()
    limits.readersMax = 2
    let model = WatchModel(limits: limits)
    // The first two names are equal as strings of Swift.
    let clients = ["\u{e9}", "e\u{301}", "third"].map { model.watch(0..<1, user: $0) }
    model.run(milliseconds: 6000)
    #expect(clients.map { $0.failure?.problem?.code } == [nil, nil, .overloaded])
  }
}
