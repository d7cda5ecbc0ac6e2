import FSTransport
import FileStoreClient

/// Runs and verifies read-modify-write transactions on etcd's leader.
struct EtcdCounters {
  fileprivate static let prefix = "counters/"

  private let system: EtcdSystem
  private let place: EtcdTarget
  private let settings: CounterSettings

  /// Creates the counters by incrementing each once. A bulk load would slow down the later reads of etcd 3.4; see
  /// `fsbench keys --help`.
  init(_ leader: Endpoint, settings: CounterSettings) throws(BenchError) {
    self.settings = settings
    system = EtcdSystem(leader, tls: nil, metrics: leader, processes: [])
    place = EtcdTarget(endpoint: leader)
    var plan = settings.plan(clients: CounterSettings.randomRowClients)
    plan.amount = .requests(Int(settings.rows))
    _ = try run(plan, rows: .sequence(0))
  }

  func incrementRandomRows(seed: UInt64) throws(BenchError) -> LoadResult {
    try run(settings.plan(clients: CounterSettings.randomRowClients), rows: settings.randomRows(seed: seed))
  }

  /// - Throws: `.failed` if the node is not the leader, or if the sum does not rise by the number of commits.
  private func run(_ plan: LoadPlan, rows: Items) throws(BenchError) -> LoadResult {
    let before = try sum()
    let call = EtcdIncrement(place, rows: rows, clients: plan.shape.connections)
    let result = try Load(place.endpoint, tls: nil, plan: plan).run(call, .connection)
    try system.leaderMetrics()
    try sum().verify(since: before, commits: result.requests, in: system.name)
    return result
  }

  private func sum() throws(BenchError) -> CounterSum {
    let call = EtcdSum(place)
    let plan = LoadPlan(shape: .single, amount: .requests(1))
    _ = try Load(place.endpoint, tls: nil, plan: plan).run(call, .sequence(0))
    return call.sum
  }
}

/// A counter as etcd stores it. A missing key has the value 0 and the revision 0.
private struct EtcdCounter {
  var value: UInt64 = 0
  var revision: UInt64 = 0

  /// Decodes a RangeResponse, which lists the key-values in field 2 (mod_revision 3, value 5).
  static func all(in response: ResponseView) throws(UnexpectedResponse) -> [EtcdCounter] {
    var counters: [EtcdCounter] = []
    try forEachField(try GRPC.message(of: response)) { field throws(UnexpectedResponse) in
      guard field.number == 2, let keyValue = field.bytes else { return }
      var counter = EtcdCounter()
      try forEachField(keyValue) { part throws(UnexpectedResponse) in
        if part.number == 3, let revision = part.integer { counter.revision = revision }
        if part.number == 5, let text = part.bytes { counter.value = try text.counter() }
      }
      counters.append(counter)
    }
    return counters
  }
}

/// A linearizable `KV/Range`, and then a `KV/Txn` that writes the next value if the key is unchanged. Both are retried
/// until the TxnResponse has `succeeded` (field 2). An item is a client's number.
private final class EtcdIncrement: Call {
  private struct ClientState {
    /// The key to increment, or nil between two increments.
    var key: String?
    /// The result of the read, or nil if the read is the current step.
    var counter: EtcdCounter?
  }

  private let place: EtcdTarget
  private let body = OutputBuffer()
  private var rows: Items
  private var clients: [ClientState]

  init(_ place: EtcdTarget, rows: Items, clients: Int) {
    self.place = place
    self.rows = rows
    self.clients = Array(repeating: ClientState(), count: clients)
  }

  func make(_ item: UInt64, into head: HeaderBlock) -> UnsafeRawBufferPointer {
    let key = clients[Int(item)].key ?? EtcdCounters.prefix + Key.text(rows.next())
    clients[Int(item)].key = key
    body.removeAll()
    if let counter = clients[Int(item)].counter {
      place.begin(head, "/etcdserverpb.KV/Txn")
      body.append(GRPC.frame(EtcdMessage.put(key, String(counter.value + 1), ifModifiedAt: counter.revision)))
    } else {
      place.begin(head, "/etcdserverpb.KV/Range")
      body.append(GRPC.frame(EtcdMessage.range(key)))
    }
    return body.bytes
  }

  func check(_ response: ResponseView, to item: UInt64) throws(UnexpectedResponse) {
    guard clients[Int(item)].counter != nil else {
      clients[Int(item)].counter = try EtcdCounter.all(in: response).first ?? EtcdCounter()
      return
    }
    var succeeded = false
    try forEachField(try GRPC.message(of: response)) { if $0.number == 2 { succeeded = $0.integer == 1 } }
    clients[Int(item)] = ClientState(key: succeeded ? nil : clients[Int(item)].key)
  }

  func continues(_ item: UInt64) -> Bool { clients[Int(item)].key != nil }
}

/// A `KV/Range` of all counters.
private final class EtcdSum: Call {
  private let place: EtcdTarget
  private let body = OutputBuffer()
  private(set) var sum = CounterSum()

  init(_ place: EtcdTarget) {
    self.place = place
    body.append(GRPC.frame(EtcdMessage.range(prefix: EtcdCounters.prefix)))
  }

  func make(_ item: UInt64, into head: HeaderBlock) -> UnsafeRawBufferPointer {
    place.begin(head, "/etcdserverpb.KV/Range")
    return body.bytes
  }

  func check(_ response: ResponseView, to item: UInt64) throws(UnexpectedResponse) {
    for counter in try EtcdCounter.all(in: response) { sum.add(counter.value) }
  }
}
