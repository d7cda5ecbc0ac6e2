import FSAPI
import FSEncoding
import FSPrimitives
import FSSchema
import FSTables

/// Advances all sequences of SQL during a promotion, because the old primary may have handed out values that were not replicated.
///
/// It runs before clients can write, and after the new primary has begun to retain its changes, so that a failback carries the
/// counters to the other cluster. If the promotion is interrupted, the sequences are advanced again, which only skips more values.
/// Docs/Internals/Formats-sql.md describes the rows of a catalog.
final class SequenceMargin {
  /// A sequence's rule, and the state key of its counter.
  private typealias Definition = (rule: SequenceRule, key: [UInt8])

  private let session: LinkSession
  private let margin: UInt32

  private static let pageRows = 1000

  init(_ session: LinkSession) {
    self.session = session
    margin = session.record.sequenceMargin
  }

  /// Returns a counter after skipping `margin` values, but at most a sixteenth of those that remain before the limit. A promotion
  /// therefore neither exhausts a sequence nor starts its next cycle.
  static func advance(_ counter: SequenceCounter?, by margin: UInt32, _ rule: SequenceRule) -> SequenceCounter? {
    guard let next = rule.value(after: counter) else { return counter }
    let count = Int(min(UInt64(margin), rule.stepsToLimit(from: next) / 16))
    return count == 0 ? counter : rule.advance(counter, by: count)?.counter
  }

  func apply(then done: @escaping () -> Void) {
    let catalogs = session.lane.catalog.userTables.filter {
      KeyValueTable.isMetadata($0.name) && $0.name.hasSuffix(".catalog") && KeyValueTable.matches($0.description)
    }
    guard margin > 0 else { return done() }
    session.each(catalogs) { [self] catalog, next in
      let start = StateKey.rowPrefix(catalog.id) + "object/".utf8
      advance(in: KeyRange(lower: start, upper: prefixEnd(start)), then: next)
    } then: {
      done()
    }
  }

  /// Advances the sequences among a range of a catalog's objects, with one transaction for each page.
  private func advance(in range: KeyRange?, then done: @escaping () -> Void) {
    guard let range else { return done() }
    session.call(.takeTimestamps(1)) { [self] reply in
      let timestamp = reply.snapshot ?? .zero
      read(.scan(range, limit: Self.pageRows, at: timestamp)) { [self] response in
        guard case .page(let rows, let covered) = response else { return session.fail(.unexpectedResponse) }
        let sequences = rows.compactMap(Self.definition)
        let proceed = { self.advance(in: range.rest(after: covered), then: done) }
        guard !sequences.isEmpty else { return proceed() }
        write(sequences, etag: timestamp) { [session] in
          session.commit(LinkProgress(session: session.record.session, position: session.position), then: proceed)
        }
      }
    }
  }

  private func write(_ sequences: [Definition], etag: Timestamp, then done: @escaping () -> Void) {
    var rows: [(key: [UInt8], row: ReplicatedRow)] = []
    session.runner.client.forEach(sequences) { [self] sequence, next in
      read(.get([sequence.key], at: etag)) { [self] response in
        guard case .rows(let states, _) = response else { return next(.unexpectedResponse) }
        let stored = states[0].row.flatMap(SequenceCounter.init(row:))
        // An invalid counter is left for `setval` to repair.
        if stored != nil || states[0].row == nil, let counter = Self.advance(stored, by: margin, sequence.rule) {
          rows.append((sequence.key, ReplicatedRow(.put(counter.row, etag: etag))))
        }
        next(nil)
      }
    } then: { [session] problem in
      if let problem { session.fail(problem) } else { session.write(rows, then: done) }
    }
  }

  private func read(_ action: ShardRequest.Action, then done: @escaping (ShardResponse) -> Void) {
    let request = ShardRequest(.placeholder(on: session.lane.settings.me.node), action)
    session.runner.client.send(request, until: session.deadline) { [session] result in
      guard !session.isStopped else { return }
      switch result {
      case .success(let response): done(response)
      case .failure(let problem): session.fail(problem)
      }
    }
  }

  /// Returns nil if the row is another kind of object.
  private static func definition(_ object: KeyedRow) -> Definition? {
    let text = KeyValueTable.value(in: object.row)
    guard text.starts(with: #"{"sequence":"#.utf8), let fields = try? JSONValue.parse(Array(text)).member("sequence"),
      let counter: Int64 = fields.integer("counter"), let first: Int64 = fields.integer("first"),
      let increment: Int64 = fields.integer("increment"), let minimum: Int64 = fields.integer("minimum"),
      let maximum: Int64 = fields.integer("maximum"),
      let rule = SequenceRule(
        first: first, increment: increment, minimum: minimum, maximum: maximum,
        cycles: fields.member("cycles") == .bool(true))
    else { return nil }
    let table = Array(object.key.prefix(StateKey.rowPrefixBytes))
    return (rule, table + Array("counter/\(counter)".utf8) + KeyValueTable.keyTerminator)
  }
}
