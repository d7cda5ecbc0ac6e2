import FSAPI
import FSEncoding
import FSPrimitives
import FSSchema
import FSTables

/// Reads and writes the keeper's rows of `ClientLeaseTable` for one tenure.
///
/// A write is proposed only while that tenure lasts. Once its completion has been called, it is in the log or never will be, so writes
/// that follow each other are applied in their order even after an unknown outcome.
struct LeaseLog {
  /// What earlier tenures have left.
  struct Contents {
    var clock = Instant.zero
    var epoch = FencingEpoch.initial
    var leases: [(id: ClientLeaseID, record: ClientLeaseRecord)] = []
  }

  let lane: Lane
  let client: ShardClient
  let table: Table
  let tenure: ClientLeaseTenure
  /// The generation to record in the `FencingEpoch`. Nil if that row must not be written.
  let generation: Generation?

  private static let callTime = Nanoseconds.seconds(5)
  private static let pageRows = 1_000

  private var deadline: Instant { lane.now + Self.callTime }
  private var prefix: [UInt8] { StateKey.rowPrefix(table.id) }
  private var reader: TransactionID { .placeholder(on: lane.settings.me.node) }

  private static func encoded(_ key: String) -> [UInt8] { key.utf8 + KeyValueTable.keyTerminator }

  func write(
    _ leases: [(id: ClientLeaseID, record: ClientLeaseRecord)], clock: Instant?,
    then done: @escaping ShardClient.Completion
  ) {
    var rows = leases.map { (key: ClientLeaseTable.key(of: $0.id), value: $0.record.value) }
    if let clock { rows.append((ClientLeaseTable.clockKey, Array(String(clock.nanoseconds).utf8))) }
    put(rows, then: done)
  }

  private func put(_ rows: [(key: String, value: [UInt8])], then done: @escaping ShardClient.Completion) {
    let changes = rows.map {
      TypedWrite.Change(.put, TableReference(table), key: Self.encoded($0.key), body: KeyValueTable.row($0.value))
    }
    let call = ClientLeaseCall(.log(TypedWrite(batch: changes), in: tenure), owner: nil)
    client.call(.clientLease(call), until: deadline) { done($0.problem) }
  }

  /// Makes a linearizable read. If the tenure still lasts afterwards, no other one had begun at the time of this call.
  func confirmLeadership(then done: @escaping ShardClient.Completion) {
    read(ClientLeaseTable.clockKey) { result in
      if case .failure(let problem) = result { done(problem) } else { done(nil) }
    }
  }

  /// Reads all leases. It writes a row first, which is applied after all writes of earlier tenures.
  func load(then done: @escaping (Result<Contents, Problem>) -> Void) {
    put([(ClientLeaseTable.tenureKey, [])]) { problem in
      if let problem { return done(.failure(problem)) }
      read(ClientLeaseTable.clockKey) { result in
        switch result {
        case .failure(let problem): done(.failure(problem))
        case .success(let text): load(clock: Instant(nanoseconds: text.flatMap { UInt64($0) } ?? 0), then: done)
        }
      }
    }
  }

  private func load(clock: Instant, then done: @escaping (Result<Contents, Problem>) -> Void) {
    updateEpoch { result in
      switch result {
      case .failure(let problem): done(.failure(problem))
      case .success(let epoch):
        let start = prefix + ClientLeaseTable.leasePrefix.utf8
        let loading = Loading(Contents(clock: clock, epoch: epoch))
        scan(KeyRange(lower: start, upper: prefixEnd(start)), into: loading, then: done)
      }
    }
  }

  /// Returns the epoch of this tenure once it is durable.
  private func updateEpoch(then done: @escaping (Result<FencingEpoch, Problem>) -> Void) {
    read(ClientLeaseTable.epochKey) { result in
      switch result {
      case .failure(let problem): done(.failure(problem))
      case .success(let text):
        let stored = text.flatMap(FencingEpoch.init(value:)) ?? .initial
        guard let generation, generation != stored.generation else { return done(.success(stored)) }
        let epoch = stored.continued(
          in: generation, wallMilliseconds: UInt64(clamping: lane.wallTime.microseconds / 1_000))
        put([(ClientLeaseTable.epochKey, epoch.value)]) { problem in
          done(problem.map { .failure($0) } ?? .success(epoch))
        }
      }
    }
  }

  /// Returns the value of a row as text, or nil if there is no such row.
  private func read(_ key: String, then done: @escaping (Result<String?, Problem>) -> Void) {
    let request = ShardRequest(reader, .get([prefix + Self.encoded(key)], at: nil))
    client.send(request, until: deadline) { result in
      guard case .success(.rows(let states, _)) = result else {
        return done(.failure(client.problem(result, for: request)))
      }
      done(.success(states.first?.row.map { String(decoding: KeyValueTable.value(in: $0), as: UTF8.self) }))
    }
  }

  /// Lets the pages of a scan add to the contents without copying them.
  private final class Loading {
    var contents: Contents

    init(_ contents: Contents) { self.contents = contents }
  }

  /// Only ended leases change meanwhile, so each page can have a timestamp of its own.
  private func scan(_ range: KeyRange, into loading: Loading, then done: @escaping (Result<Contents, Problem>) -> Void)
  {
    let timestamp = client.latestTimestamp(inShardOf: range.lower)
    let request = ShardRequest(reader, .scan(range, limit: Self.pageRows, at: timestamp))
    client.send(request, until: deadline) { result in
      guard case .success(.page(let rows, let examined)) = result else {
        return done(.failure(client.problem(result, for: request)))
      }
      loading.contents.leases += rows.compactMap(Self.lease)
      guard let rest = range.rest(after: examined) else { return done(.success(loading.contents)) }
      scan(rest, into: loading, then: done)
    }
  }

  private static func lease(in row: KeyedRow) -> (id: ClientLeaseID, record: ClientLeaseRecord)? {
    let digits = row.key.dropFirst(StateKey.rowPrefixBytes + ClientLeaseTable.leasePrefix.utf8.count)
      .dropLast(KeyValueTable.keyTerminator.count)
    guard let id = UInt64(String(decoding: digits, as: UTF8.self)),
      let record = ClientLeaseRecord(value: Array(KeyValueTable.value(in: row.row)))
    else { return nil }
    return (ClientLeaseID(id), record)
  }
}
