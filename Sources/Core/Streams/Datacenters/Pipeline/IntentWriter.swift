import FSAPI
import FSPrimitives
import FSTables

/// A change of one of the primary's rows, with its state key in this cluster.
typealias LinkRow = (key: [UInt8], row: ReplicatedRow)

/// Stores replicated rows as intents, from any node of a standby. It takes no locks and reads no rows, because nothing else
/// writes there.
///
/// A shard resolves the intents on a row in the order of their generations, and a later change has a higher one. The
/// requests of a transaction can therefore be sent together, and arrive in any order.
struct IntentWriter {
  let lane: Lane
  let client: ShardClient

  /// The lists that a transaction stores at the same time. Each has one chunk in flight. A larger burst would delay the system
  /// shard's heartbeats on a slow machine, and an election there aborts the transaction.
  static let listsMax = 2
  private static let chunkBytes = 256 << 10
  private static let firstRetryPause = Nanoseconds.milliseconds(10)
  private static let retryPauseMax = Nanoseconds.seconds(1)

  /// Returns the rows among the events. Throws if the catalog lacks one of their tables.
  func rows(of events: [LinkResponse.Event]) throws(Problem) -> [LinkRow] {
    var rows: [LinkRow] = []
    var table: (lineage: Timestamp, prefix: [UInt8])?
    rows.reserveCapacity(events.count)
    for case .row(let lineage, let key, let row) in events {
      if table?.lineage != lineage {
        table = lane.catalog.placement(lineage: lineage).map { (lineage, StateKey.rowPrefix($0.table)) }
      }
      guard let prefix = table?.prefix else {
        throw Problem(.internalError, "The primary has sent a change of a table that the standby lacks.")
      }
      rows.append((prefix + key, row))
    }
    return rows
  }

  /// Stores changes, of which those of one row are in the order of their commits.
  func store(_ rows: [LinkRow], in target: IntentTarget, then done: @escaping (StoredIntents) -> Void) {
    var stored = StoredIntents()
    client.forEach(chunks(of: rows), width: 1) { chunk, next in
      lane.tasks.soon {
        let runs = Self.layers(of: chunk, generation: target.generation + UInt32(chunk.startIndex)).flatMap(partition)
        lane.budget.spend(rows: chunk.count)
        client.forEach(runs) { run, next in
          send(run, to: target) { holder in
            if !stored.holders.contains(where: { $0.shard == holder.shard }) { stored.holders.append(holder) }
          } then: {
            next($0)
          }
        } then: {
          next($0)
        }
      }
    } then: { problem in
      stored.problem = problem
      done(stored)
    }
  }

  /// Divides rows into the work of one turn each.
  private func chunks(of rows: [LinkRow]) -> [ArraySlice<LinkRow>] {
    let countMax = lane.budget.stepRows
    var chunks: [ArraySlice<LinkRow>] = []
    var start = 0
    var bytes = 0
    for index in rows.indices {
      bytes += rows[index].key.count
      if case .put(let row, _)? = rows[index].row.change { bytes += row.count }
      let end = index + 1
      guard end == rows.count || end - start == countMax || bytes >= Self.chunkBytes else { continue }
      chunks.append(rows[start..<end])
      start = end
      bytes = 0
    }
    return chunks
  }

  /// Removes the intents of a transaction that was rolled back while they were being stored.
  func discard(_ stored: StoredIntents, of id: TransactionID) {
    client.forEach(stored.holders) { holder, next in
      let request = ShardRequest(id, .resolve(holder.key, committedAt: nil))
      client.send(request, until: lane.now + LinkSession.stepTime) { _ in next(nil) }
    } then: { _ in
    }
  }

  /// Combines the changes of each row into their net effect, and returns the writes in key order. If a row's idempotency
  /// records do not fit into one write, the row continues in the next layer, which has the next generation.
  static func layers(of rows: ArraySlice<LinkRow>, generation: UInt32) -> [[RowWrite]] {
    var layers: [[RowWrite]] = []
    // The sort is stable.
    var order = rows.indices.sorted { [UInt8].precedes(rows[$0].key, rows[$1].key) }[...]
    var depth = 0
    while let first = order.popFirst() {
      let key = rows[first].key
      var net = rows[first].row
      while let later = order.first, rows[later].key == key, net.absorb(rows[later].row) { order.removeFirst() }
      if depth == layers.count { layers.append([]) }
      layers[depth].append(RowWrite(key: key, version: nil, row: net.encoded, generation: generation + UInt32(depth)))
      depth = order.first.map { rows[$0].key } == key ? depth + 1 : 0
    }
    return layers
  }

  private func partition(_ writes: [RowWrite]) -> [[RowWrite]] {
    client.partition(writes, countMax: lane.settings.transactions.commandRows, key: \.key, bytes: \.byteCount)
  }

  /// Sends writes that the local catalog places in one shard.
  private func send(
    _ writes: [RowWrite], to target: IntentTarget, retryPause: Nanoseconds = firstRetryPause,
    noting: @escaping (StoredIntents.Holder) -> Void, then done: @escaping ShardClient.Completion
  ) {
    guard let key = writes.first?.key else { return done(nil) }
    var write = WriteRequest(key: key, rows: writes, anchor: target.anchor, prepares: false)
    write.isReplicated = true
    let request = ShardRequest(target.transaction, .write(write))
    client.send(request, until: lane.now + LinkSession.stepTime) { result in
      switch result {
      case .success(.written(let count, let shard, _)):
        noting(StoredIntents.Holder(shard: shard, key: StateKey.routingPrefix(key)))
        send(Array(writes.dropFirst(count)), to: target, noting: noting, then: done)
      // The leader did not wait for an earlier transaction's intents: it is new, or runs release 1.0.0.
      case .success(.conflict(let conflict)) where conflict.reason == .beingChanged && retryPause < Self.retryPauseMax:
        lane.tasks.at(lane.now + retryPause) {
          send(writes, to: target, retryPause: retryPause + retryPause, noting: noting, then: done)
        }
      default: done(client.problem(result, for: request))
      }
    }
  }
}
