import FSAPI
import FSPrimitives
import FSSchema
import FSTables

// How a standby applies the primary's changes. Rows become intents of one transaction, without locks or checks. A new
// table is created as `pending`, which hides it, and is published once the transaction has committed.

extension LinkSession {
  /// Reads the progress, and completes the changes to tables that it lists.
  func loadProgress(then done: @escaping () -> Void) {
    create(LinkProgress.table, lineage: LinkProgress.lineage) { [self] in
      guard let table = lane.catalog.progressTable else { return fail(.unexpectedResponse) }
      runner.readProgress(in: table, at: nil, until: deadline) { [self] result in
        guard !isStopped else { return }
        switch result {
        case .failure(let problem): fail(problem)
        case .success(let found):
          (progress, progressVersion) = (found?.progress, found?.version)
          settleTables(then: done)
        }
      }
    }
  }

  /// See `LinkProgress.generation`.
  var completeGeneration: Generation {
    guard let progress, progress.session == record.session else { return Generation(of: term) }
    return progress.generation
  }

  // MARK: - Tables

  func create(_ original: TableDescription, lineage: Timestamp, then done: @escaping () -> Void) {
    guard lane.catalog.placement(lineage: lineage) == nil else { return done() }
    var description = original
    description.id = TableID(0)
    description.colocation?.parent = TableID(0)
    // A shared shard finds its tables by name, and the table that this one replaces may still be there.
    let hidden = lane.catalog.tableIndex.hiddenTables(named: original.name)
    if lane.catalog.table(named: original.name) != nil || !hidden.allSatisfy(lane.catalog.isRetained) {
      description.colocation = nil
    }
    call(.linkCommand(.create(description, lineage: lineage), term)) { _ in done() }
  }

  func table(_ lineage: Timestamp) -> TableID? { lane.catalog.placement(lineage: lineage)?.table }

  private func settleTables(then done: @escaping () -> Void) {
    guard let progress, progress.session == record.session else { return done() }
    drop(progress.dropped.compactMap { lane.catalog.placement(lineage: $0)?.table }) { [self] in
      each(progress.published.compactMap(lane.catalog.placement(lineage:)).filter { $0.state == .pending }) {
        placement, next in
        self.call(.linkCommand(.publish(placement.table, hasRows: progress.isCopy), self.term)) { _ in next() }
      } then: {
        done()
      }
    }
  }

  func drop(_ ids: [TableID], then done: @escaping () -> Void) {
    each(ids) { id, next in
      self.call(.linkCommand(.drop(id), self.term), allowing: [.tableNotFound]) { _ in next() }
    } then: {
      done()
    }
  }

  /// The tables that copy one of the primary's.
  var copies: [InitialPlacement] {
    lane.catalog.placements.filter {
      ($0.state == .ready || $0.state == .pending) && $0.lineage != LinkProgress.lineage
        && lane.catalog.table($0.table)?.description.isParent == false
    }
  }

  func dropPendingTables(then done: @escaping () -> Void) {
    drop(copies.filter { $0.state == .pending }.map(\.table), then: done)
  }

  // MARK: - Rows

  /// Adds the rows of pages to the open transaction, or to a new one. The pages of one cursor must be in order.
  func write(pages: [LinkPage], then done: @escaping () -> Void) {
    let filled = pages.filter { $0.rowCount > 0 }
    guard !filled.isEmpty else { return done() }
    begin { [self] open in
      runner.client.forEach(filled, width: IntentWriter.listsMax) { [self] page, next in
        store(rowCount: page.rowCount, in: open, by: { self.runner.workers.store(page, in: $0, then: $1) }, then: next)
      } then: { [self] problem in
        if let problem { fail(problem) } else if !isStopped { done() }
      }
    }
  }

  /// Adds rows to the open transaction, or to a new one.
  func write(_ rows: [LinkRow], then done: @escaping () -> Void) {
    guard !rows.isEmpty else { return done() }
    begin { [self] open in
      store(rows, in: open) { [self] problem in
        if let problem { fail(problem) } else if !isStopped { done() }
      }
    }
  }

  func store(_ rows: [LinkRow], in open: Transaction, then done: @escaping ShardClient.Completion) {
    store(rowCount: rows.count, in: open, by: { self.runner.writer.store(rows, in: $0, then: $1) }, then: done)
  }

  /// Reserves generations for rows, has `body` store them, and adds their shards to the transaction.
  private func store(
    rowCount: Int, in open: Transaction, by body: (IntentTarget, @escaping (StoredIntents) -> Void) -> Void,
    then done: @escaping ShardClient.Completion
  ) {
    let aborted = Problem(.conflict, "The standby's transaction was aborted.")
    guard open.end == nil, let anchor = open.anchor else { return done(aborted) }
    guard let next = UInt32(exactly: Int(generation) + rowCount) else {
      return done(.transactionTooLarge("write \(UInt32.max) rows"))
    }
    let target = IntentTarget(transaction: open.id, anchor: anchor, generation: generation)
    generation = next
    body(target) { [writer = runner.writer] stored in
      guard open.end == nil else {
        writer.discard(stored, of: open.id)
        return done(aborted)
      }
      for holder in stored.holders { open.noteIntents(in: holder.shard, key: holder.key) }
      let shardsMax = TransactionLimits.participantsMax
      done(open.participants.count > shardsMax ? .transactionTooLarge("write to \(shardsMax) shards") : stored.problem)
    }
  }

  private func begin(then done: @escaping (Transaction) -> Void) {
    if let transaction { return done(transaction) }
    beginTransaction { [self] new in
      transaction = new
      done(new)
    }
  }

  /// Begins a transaction that the session does not track.
  func beginTransaction(then done: @escaping (Transaction) -> Void) {
    runner.coordinator.begin(
      user: LinkRecord.subscription, for: .system, .readCommitted, isReadOnly: false, until: deadline
    ) {
      [self] result in
      switch result {
      case .failure(let problem): fail(problem)
      case .success(let new):
        guard !isStopped, let table = lane.catalog.progressTable else { return runner.coordinator.rollBack(new) }
        if transaction == nil { generation = 0 }
        (new.isReplicated, new.anchor) = (true, LinkProgress.stateKey(in: table))
        done(new)
      }
    }
  }

  /// Commits the open transaction together with the progress, and completes its changes to tables.
  func commit(_ next: LinkProgress, then done: @escaping () -> Void) {
    begin { [self] open in
      commit(open, with: next) { [self] in
        transaction = nil
        settleTables(then: done)
      }
    }
  }

  /// Every transaction rewrites the progress and checks its version, so that of two sessions only one can commit.
  func commit(_ open: Transaction, with reached: LinkProgress, then done: @escaping () -> Void) {
    var next = reached
    next.generation = next.isCopy ? Generation(of: term) : completeGeneration
    guard let table = lane.catalog.progressTable, open.end == nil else {
      return fail(Problem(.conflict, "The standby's transaction was aborted."))
    }
    let key = LinkProgress.stateKey(in: table)
    let state = RowState(version: progressVersion, storedBytes: 0, row: nil, isOwn: false)
    open.buffer.noteLocked(key, .update, state, in: lane.catalog.firstShard(of: StateKey.table(of: key)))
    open.buffer.write(key, ReplicatedRow(.put(next.row(in: table), etag: open.id.begin)).encoded)
    runner.coordinator.commit(open, until: deadline) { [self] end in
      guard !isStopped else { return }
      guard case .committed(let timestamp) = end else {
        if case .aborted(let problem) = end { return fail(problem) }
        return fail(Problem(.conflict, "The standby's transaction did not commit."))
      }
      (progress, progressVersion) = (next, timestamp)
      if next.position != nil { runner.noteSuccess() }
      done()
    }
  }
}
