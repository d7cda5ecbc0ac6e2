import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSSchema
import FSTables

/// Watchers of the clients' table, which the servers' own `WatchHub` serves on two nodes. They read slowly at times, disconnect, and
/// resume from their checkpoints on either node.
///
/// This class takes the place of the server: it passes the hub's requests to the node, and converts the watchers' keys. Besides the
/// checks of each `WatchClient`, it requires at the end that:
/// - each watcher has got every change of its keys that any other has got, between its start and its last checkpoint;
/// - the watchers' copies equal the table.
final class WatchClients: ScriptedClient {
  /// The hub of one process.
  private final class Host {
    let machine: Machine
    let generation: UInt64
    let hub: WatchHub
    /// Identifies the latest timer.
    var timer = 0

    init(on machine: Machine, _ hub: WatchHub) {
      self.machine = machine
      self.hub = hub
      generation = machine.generation
    }

    var isLost: Bool { machine.generation != generation }
  }

  private var table: Table?
  private var hosts: [Host?] = [nil, nil]
  private var clients: [WatchClient] = []
  private let log = WatchClient.EventLog()

  private static let clientCount = 12

  func start() { after(.milliseconds(1500)) { self.findTable() } }

  /// Like `ChangeSignals`, whose signals can be lost.
  func noteReply() {
    guard let table, random.chance(1, outOf: 2), let host = pick(hosts) else { return }
    host.hub.noteChange(of: table.id)
    schedule(host)
  }

  private func findTable() {
    guard let found = world.machines[anyNode()].node?.catalog.table(named: Workload.table) else { return start() }
    table = found
    for number in 0..<Self.clientCount {
      clients.append(WatchClient(of: chooseRange(in: found), log, world, random: random.fork()))
      after(.milliseconds(random.below(2000))) { self.connect(number) }
    }
  }

  private func stateKey(_ name: String, in table: Table) -> [UInt8] {
    var key: [UInt8] = []
    do { try Array(name.utf8).withUnsafeBytes { try table.appendKey(path: $0, to: &key) } } catch {
      preconditionFailure("the workload's keys are valid")
    }
    return StateKey.rowPrefix(table.id) + key
  }

  private func chooseRange(in table: Table) -> KeyRange {
    let first = Int(random.below(5))
    let lower = stateKey(Workload.keyName(first), in: table)
    switch random.below(3) {
    case 0: return KeyRange(only: lower)
    case 1: return KeyRange(lower: lower, upper: stateKey(Workload.keyName(first + 4), in: table))
    default: return KeyRange(lower: StateKey.rowPrefix(table.id), upper: StateKey.rowsEnd(of: table.id))
    }
  }

  // MARK: - Clients

  private func connect(_ number: Int) {
    let client = clients[number]
    let host = someHost()
    var options = FeedOptions(table: Workload.table, after: client.checkpoint)
    options.startsWithSnapshot = client.checkpoint == nil && random.chance(2, outOf: 3)
    options.user = "u"
    let watcher = Watcher(WatchRequest(options: options, selection: .key([UInt8(number)])))
    watcher.output = client
    client.begin(withSnapshot: options.startsWithSnapshot) { [unowned self] in
      after(.milliseconds(100)) { self.connect(number) }
    }
    host.hub.add(
      watcher, options, in: TableScope(), for: Claimant(options.user, .ordinary), timeout: .seconds(5),
      at: host.machine.clock(world.now))
    schedule(host)
    after(.milliseconds(random.below(6000))) { [self] in
      guard watcher.output != nil, !world.isHealing else { return }
      host.hub.remove(watcher)
      after(.milliseconds(random.below(1000))) { self.connect(number) }
    }
  }

  // MARK: - Hubs

  private func someHost() -> Host {
    let position = Int(random.below(UInt64(hosts.count)))
    if let host = hosts[position], isServing(host) { return host }
    var limits = WatchLimits()
    limits.stallTime = .seconds(2)
    limits.turnBytes = 1 << (11 + Int(random.below(8)))
    let host = Host(on: world.machines[anyNode()], WatchHub(limits: limits, seed: random.next()))
    hosts[position] = host
    return host
  }

  private func isServing(_ host: Host) -> Bool {
    !host.isLost && host.machine.node?.isReady == true && world.members.contains { $0 === host.machine }
      || !host.isLost && !world.isHealing && host.machine.isUp
  }

  private func schedule(_ host: Host) {
    host.timer += 1
    let now = host.machine.clock(world.now)
    let delay = host.hub.nextDeadline > now ? host.hub.nextDeadline - now : .zero
    after(min(delay, .milliseconds(100)) + .microseconds(20)) { [self, timer = host.timer] in
      if host.timer == timer { serve(host) }
    }
  }

  private func serve(_ host: Host) {
    guard isServing(host) else { return host.hub.endAll(.noQuorum) }
    let now = host.machine.clock(world.now)
    if now >= host.hub.nextDeadline, !world.isPaused(host.machine) {
      for request in host.hub.advance(at: now) { send(request, from: host) }
    }
    guard world.isPaused(host.machine) else { return schedule(host) }
    after(.milliseconds(20)) { self.schedule(host) }
  }

  private func send(_ request: Request, from host: Host) {
    var operation = request.operation.unscoped
    var selections: [KeySelection] = []
    if case .feed(.open(var options)) = operation {
      selections = exchange(&options.selections, with: [])
      operation = .feed(.open(options))
    }
    call(operation, at: host.machine.index) { [self] result in
      var reply = (host.isLost ? nil : result) ?? NodeReply(.noQuorum)
      if let page = reply.page, !selections.isEmpty {
        var ranges: [Result<KeyRange, Problem>] = []
        for case .key(let number) in selections { ranges.append(.success(clients[Int(number[0])].range)) }
        reply.page = FeedPage(page.events, cursor: page.cursor, isLast: page.isLast, ranges: ranges)
      }
      host.hub.received(reply, to: request.id, at: host.machine.clock(world.now))
      schedule(host)
    }
  }

  // MARK: - The end of a run

  /// A write that had timed out may still take effect, so a difference from the table has to last.
  func finish() {
    wait(for: "the watchers have started") { table != nil }
    guard let table else { return }
    var difference: String?
    for _ in 0..<3 {
      difference = compare(with: table)
      if difference == nil { break }
    }
    if let difference { return world.fail("a watcher keeps an exact copy", difference) }
    for (number, client) in clients.enumerated() {
      guard let missed = log.changes.first(where: client.hasMissed) else { continue }
      return world.fail("a watcher misses nothing", "watcher \(number) lacks the change at \(missed.timestamp)")
    }
  }

  private func compare(with table: Table) -> String? {
    let lines = scan(table.name)
    guard let latest = ask(.takeTimestamps(1))?.snapshot else { return nil }
    wait(for: "the watchers have caught up") { clients.allSatisfy { $0.checkpoint ?? .zero > latest } }
    let keys = lines.map { line in
      stateKey(line.withBytes { try? JSONValue(parsing: $0) }?["k"]?.text ?? "", in: table)
    }
    for (number, client) in clients.enumerated() {
      let expected = Set(zip(keys, lines).filter { client.range.contains($0.0) }.map(\.1))
      let copy = client.lines(of: table)
      if client.hasAllRows ? copy != expected : !copy.isSubset(of: expected) { return "watcher \(number)" }
    }
    return nil
  }
}
