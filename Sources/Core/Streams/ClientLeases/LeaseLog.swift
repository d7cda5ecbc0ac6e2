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
    var leases: [(id: ClientLeaseID, record: ClientLeaseRecord)] = []
  }

  let lane: Lane
  let client: ShardClient
  let table: Table
  let tenure: ClientLeaseTenure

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
    readClock { result in
      if case .failure(let problem) = result { done(problem) } else { done(nil) }
    }
  }

  /// Reads all leases. It writes a row first, which is applied after all writes of earlier tenures.
  func load(then done: @escaping (Result<Contents, Problem>) -> Void) {
    put([(ClientLeaseTable.tenureKey, [])]) { problem in
      if let problem { return done(.failure(problem)) }
      readClock { result in
        switch result {
        case .failure(let problem): done(.failure(problem))
        case .success(let clock):
          let start = prefix + ClientLeaseTable.leasePrefix.utf8
          scan(KeyRange(lower: start, upper: prefixEnd(start)), into: Loading(Contents(clock: clock)), then: done)
        }
      }
    }
  }

  private func readClock(then done: @escaping (Result<Instant, Problem>) -> Void) {
    let request = ShardRequest(reader, .get([prefix + Self.encoded(ClientLeaseTable.clockKey)], at: nil))
    client.send(request, until: deadline) { result in
      guard case .success(.rows(let states, _)) = result else {
        return done(.failure(client.problem(result, for: request)))
      }
      let text = states.first?.row.map { String(decoding: KeyValueTable.value(in: $0), as: UTF8.self) }
      done(.success(Instant(nanoseconds: text.flatMap { UInt64($0) } ?? 0)))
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
