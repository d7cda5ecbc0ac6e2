import FSAPI
import FSPrimitives
import FSTables

/// Executes one call of a session that concerns several ranges. Its requests to different shards travel at the same time
/// (Docs/Decisions/0193).
struct RangeCalls {
  let lane: Lane
  let client: ShardClient
  let transaction: Transaction
  let snapshot: Timestamp
  /// If set, `scan` ignores the transaction's writes from this generation on.
  let generation: UInt32?
  let deadline: Instant

  private func track(_ range: KeyRange) {
    transaction.reads.add(range, countMax: lane.settings.transactions.readSetMax)
  }

  // MARK: - Rows

  /// A shard's rows for the first ranges of a request, and the part of the last of these that it has examined.
  private typealias Pages = (rows: [[KeyedRow]], covered: KeyRange)

  /// Executes `SessionCall.scanRanges`. Adjacent ranges of one shard share a request. The responses after an incomplete one are dropped.
  func scan(_ ranges: [KeyRange], limit: Int, isTracked: Bool, then done: @escaping SessionCalls.Completion) {
    let all = client.partition(ranges, countMax: TransactionLimits.keysMax) {
      $0.lower
    } bytes: {
      $0.lower.count + $0.upper.count
    }
    let runs = Array(all.prefix(ShardClient.fanOut))
    var responses = [Pages?](repeating: nil, count: runs.count)
    client.forEach(Array(runs.indices)) { position, next in
      let run = runs[position]
      let request = transaction.request(
        run.count == 1 ? .scan(run[0], limit: limit, at: snapshot) : .scanRanges(run, limit: limit, at: snapshot),
        before: generation)
      client.send(request, until: deadline) { response in
        switch response {
        case .success(.page(let rows, let covered)): responses[position] = ([rows], covered)
        case .success(.pages(let rows, let covered)) where rows.count <= run.count:
          responses[position] = (rows, covered)
        default: return next(client.problem(response, for: request))
        }
        next(nil)
      }
    } then: { problem in
      if let problem { return done(.failure(.problem(problem))) }
      var scanned = ScannedRanges()
      for (run, pages) in zip(runs, responses) {
        guard let pages, add(pages, of: run, limit: limit, isTracked: isTracked, to: &scanned) else { break }
      }
      done(.success(.pages(scanned)))
    }
  }

  /// Lays the transaction's buffered writes over a response. Returns whether all ranges of its request are complete.
  private func add(_ pages: Pages, of run: [KeyRange], limit: Int, isTracked: Bool, to scanned: inout ScannedRanges)
    -> Bool
  {
    var rowsLeft = limit
    for (position, stored) in pages.rows.enumerated() {
      guard rowsLeft > 0 else { return false }
      let examined = position == pages.rows.count - 1 ? pages.covered : run[position]
      let (rows, covered) = transaction.buffer.overlay(stored, in: examined, limit: rowsLeft, before: generation)
      if isTracked { track(covered) }
      scanned.append(rows, rest: run[position].rest(after: covered))
      guard scanned.rest == nil else { return false }
      rowsLeft -= rows.count
    }
    return pages.rows.count == run.count
  }

  // MARK: - Programs

  /// Executes `SessionCall.evaluate`.
  func evaluate(_ program: ScanProgram, on ranges: [KeyRange], limit: Int, then done: @escaping SessionCalls.Completion)
  {
    let limit = min(limit, TransactionLimits.resultsMax * ScanResult.countMax)
    var parts = ranges.map { EvaluatedRange(ScanResult(), covered: $0, rest: []) }
    client.forEach(Array(ranges.indices)) { position, next in
      let request = transaction.request(.evaluate(ranges[position], program, limit: limit, at: snapshot))
      client.send(request, until: deadline) { response in
        switch response {
        case .success(.evaluated(let result, let covered)):
          parts[position] = part(of: ranges[position], result, covered: covered)
        case .success(.evaluatedPages(let results, let covered)):
          parts[position] = part(of: ranges[position], results[0], covered: covered)
          parts[position].laterResults = Array(results.dropFirst())
        default: return next(client.problem(response, for: request))
        }
        next(nil)
      }
    } then: {
      done($0.map { .failure(.problem($0)) } ?? .success(.evaluated(parts)))
    }
  }

  private func part(of range: KeyRange, _ result: ScanResult, covered: KeyRange) -> EvaluatedRange {
    if transaction.tracksReads { track(covered) }
    let rest = range.rest(after: covered).map { lane.catalog.divide($0, countMax: ShardClient.fanOut) }
    return EvaluatedRange(result, covered: covered, rest: rest ?? [])
  }

  // MARK: - Surveys

  /// Executes `SessionCall.survey`.
  func survey(_ range: KeyRange, at rate: RowSampleRate?, then done: @escaping SessionCalls.Completion) {
    let request = transaction.request(.survey(range, rate, at: snapshot))
    client.send(request, until: deadline) { response in
      guard case .success(.surveyed(let survey, let covered)) = response else {
        return done(.failure(.problem(client.problem(response, for: request))))
      }
      done(.success(.surveyed(survey, rest: range.rest(after: covered))))
    }
  }

  // MARK: - Changes

  /// Executes `SessionCall.checkUnchanged`.
  func checkUnchanged(_ ranges: [KeyRange], since: Timestamp, then done: @escaping SessionCalls.Completion) {
    let period = min(since, snapshot)...max(since, snapshot)
    client.forEach(ranges.flatMap { lane.catalog.divide($0, countMax: ShardClient.fanOut) }) {
      checkUnchanged($0, during: period, then: $1)
    } then: {
      done(.success(.unchanged($0 == nil)))
    }
  }

  private func checkUnchanged(
    _ range: KeyRange, during period: ClosedRange<Timestamp>, then done: @escaping ShardClient.Completion
  ) {
    let request = transaction.request(.checkTable(range, since: period.lowerBound, through: period.upperBound))
    client.send(request, until: deadline) { response in
      guard case .success(.page(_, let covered)) = response else { return done(client.problem(response, for: request)) }
      guard let rest = range.rest(after: covered) else { return done(nil) }
      checkUnchanged(rest, during: period, then: done)
    }
  }

  /// Executes `SessionCall.listChanges`. Like `checkUnchanged`, it leaves a problem for the next read to report.
  func listChanges(in range: KeyRange, since: Timestamp, then done: @escaping SessionCalls.Completion) {
    let hasIntents = transaction.tablesWithIntents.contains(StateKey.table(of: range.lower))
    let own = hasIntents ? nil : transaction.buffer.writtenKeys(in: range, countMax: TransactionLimits.changedKeysMax)
    let period = min(since, snapshot)...max(since, snapshot)
    let hasLogs = lane.catalog.clusterVersion >= .fourth
    var keys: [[UInt8]] = []
    var isComplete = true
    // A shard that declines does not stop the requests to the others, because each request makes its shard follow the table.
    client.forEach(lane.catalog.divide(range, countMax: ShardClient.fanOut)) { part, next in
      guard hasLogs else { return checkUnchanged(part, during: period, then: next) }
      listChanges(in: part, during: period, then: next) { rows in
        if let rows, keys.count + rows.count <= TransactionLimits.changedKeysMax {
          keys += rows.map { $0.key }
        } else {
          isComplete = false
        }
      }
    } then: { problem in
      done(.success(.changedKeys(ChangedKeys(committed: problem == nil && isComplete ? keys : nil, own: own))))
    }
  }

  /// Calls `take` with the response of each shard of the range, or with nil if one declines.
  private func listChanges(
    in range: KeyRange, during period: ClosedRange<Timestamp>, then done: @escaping ShardClient.Completion,
    take: @escaping ([KeyedRow]?) -> Void
  ) {
    let request = transaction.request(.listChanges(range, since: period.lowerBound, through: period.upperBound))
    client.send(request, until: deadline) { response in
      switch response {
      case .success(.page(let rows, let covered)):
        take(rows)
        guard let rest = range.rest(after: covered) else { return done(nil) }
        listChanges(in: rest, during: period, then: done, take: take)
      case .success(.declined):
        take(nil)
        done(nil)
      default: done(client.problem(response, for: request))
      }
    }
  }
}
