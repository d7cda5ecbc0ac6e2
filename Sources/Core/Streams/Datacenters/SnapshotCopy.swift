import FSAPI
import FSEncoding
import FSPrimitives
import FSSchema
import FSTables

/// Brings a standby to a snapshot of the primary, for the first copy and whenever the changes in between are gone.
///
/// It compares the snapshot with the local rows by their etags and writes only the differences, so an interrupted copy
/// repeats few writes. Differences in visible tables go into one transaction, and the standby keeps its old state until the
/// end. Pending tables are hidden, so their rows are committed page by page.
final class SnapshotCopy {
  private typealias Row = (key: [UInt8], row: ReplicatedRow)

  private let session: LinkSession
  /// The snapshot's tables by lineage, in the order of their rows, and how many of them are complete.
  private var lineages: [Timestamp] = []
  private var finished = 0
  /// The current table has been compared up to this key.
  private var compared: [UInt8] = []
  private var rowCount: UInt64 = 0

  init(_ session: LinkSession) { self.session = session }

  func start(then done: @escaping () -> Void) {
    session.runner.noteCopiedRows(0)
    pull(.snapshot) { [session] in
      session.runner.noteCopiedRows(nil)
      done()
    }
  }

  private func pull(_ from: LinkRequest.Pull, then done: @escaping () -> Void) {
    let sentAt = session.lane.now
    session.exchange(from) { [self] response, bytes in
      session.each(Self.steps(of: response.events)) { [self] events, next in
        guard case .created(let description, let lineage)? = events.first else { return take(events, then: next) }
        lineages.append(lineage)
        session.create(description, lineage: lineage, then: next)
      } then: { [self] in
        guard let cursor = response.next else { return finish(at: response.checkpoint, then: done) }
        session.after((sentAt + session.pause(forBytes: bytes)) - session.lane.now) {
          self.pull(.next(cursor), then: done)
        }
      }
    }
  }

  /// Separates the events of tables from the runs of rows between them.
  private static func steps(of events: [LinkResponse.Event]) -> [ArraySlice<LinkResponse.Event>] {
    var steps: [ArraySlice<LinkResponse.Event>] = []
    var start = 0
    for index in events.indices where !events[index].isRow {
      if start < index { steps.append(events[start..<index]) }
      steps.append(events[index...index])
      start = index + 1
    }
    return start < events.count ? steps + [events[start...]] : steps
  }

  private func take(_ events: ArraySlice<LinkResponse.Event>, then done: @escaping () -> Void) {
    guard !events.isEmpty else { return done() }
    guard finished < lineages.count else { return session.fail(.unexpectedResponse) }
    var rows: [Row] = []
    for event in events {
      guard case .row(lineages[finished], let key, let row) = event else { break }
      rows.append((key, row))
    }
    let rest = events.dropFirst(rows.count)
    rowCount += UInt64(rows.count)
    session.runner.noteCopiedRows(rowCount)
    // A row of a later table ends the current one.
    compare(rows[...], before: rest.isEmpty ? rows.last.map { $0.key + [0] } : nil) { self.take(rest, then: done) }
  }

  private func finish(at checkpoint: TimeMark?, then done: @escaping () -> Void) {
    guard finished == lineages.count else {
      return compare([], before: nil) { self.finish(at: checkpoint, then: done) }
    }
    var progress = LinkProgress(session: session.record.session, position: checkpoint)
    let (wanted, copies) = (Set(lineages), session.copies)
    progress.dropped = copies.map(\.lineage).filter { !wanted.contains($0) }
    progress.published = copies.filter { $0.state == .pending }.map(\.lineage).filter(wanted.contains)
    progress.isCopy = true
    session.commit(progress, then: done)
  }

  /// Makes the current table equal to `rows` from `compared` up to `end`. A nil end completes the table.
  private func compare(_ rows: ArraySlice<Row>, before end: [UInt8]?, then done: @escaping () -> Void) {
    guard let table = session.table(lineages[finished]) else { return session.fail(.unexpectedResponse) }
    session.call(.takeTimestamps(1)) { [self] reply in
      let span = ChangeSpan([table], start: compared, end: end ?? [])
      let request = ChangeRequest(
        span, .scan(at: reply.snapshot ?? .zero), entriesMax: session.lane.settings.changes.roundEntries)
      session.call(.changes(request)) { [self] reply in
        guard let local = try? decode(reply.body, { (reader) throws(DecodeError) in try ChangeResponse(from: &reader) })
        else { return session.fail(.unexpectedResponse) }
        let isComplete = local.covered.end == span.end
        let here = isComplete ? rows : rows.prefix { $0.key.lexicographicallyPrecedes(local.covered.end) }
        (compared, finished) = (local.covered.end, finished + (isComplete && end == nil ? 1 : 0))
        write(Self.differences(here, local.changes), to: table) {
          if isComplete { done() } else { self.compare(rows.dropFirst(here.count), before: end, then: done) }
        }
      }
    }
  }

  private static func differences(_ wanted: ArraySlice<Row>, _ local: [RowChange]) -> [Row] {
    let etags = Dictionary(local.map { ($0.key, $0.etag) }) { first, _ in first }
    let keys = Set(wanted.map(\.key))
    let changed = wanted.filter { if case .put(_, let etag)? = $0.row.change { etags[$0.key] != etag } else { true } }
    #if PLANTED_BUGS
      if PlantedBug.copyKeepsDeletedRows.isPlanted { return changed }
    #endif
    return changed + local.filter { !keys.contains($0.key) }.map { ($0.key, ReplicatedRow(.delete)) }
  }

  private func write(_ rows: [Row], to table: TableID, then done: @escaping () -> Void) {
    let (session, rows) = (session, rows.map { (key: StateKey.rowPrefix(table) + $0.key, row: $0.row) })
    guard !rows.isEmpty, session.lane.catalog.placement(table)?.state == .pending else {
      return session.write(rows, then: done)
    }
    session.beginTransaction { own in
      session.store(rows, in: own) { problem in
        guard problem == nil, !session.isStopped else {
          session.runner.coordinator.rollBack(own)
          return problem.map(session.fail) ?? ()
        }
        session.commit(own, with: LinkProgress(session: session.record.session, position: session.position), then: done)
      }
    }
  }
}
