// Change feeds (Docs/Decisions/0051).
//
// A feed runs on the node that its client has connected to, and advances in *rounds*:
//
//     take a timestamp ─► catch up with the catalog ─► ask the changed shards how far they are final ─► read them
//
// A round returns the changes between the previous checkpoint and the lowest of the answers, and ends with a checkpoint
// at that timestamp. A shard lowers its answer to stay below prepared transactions, and to keep the round small.
// `ChangeSurvey` finds the shards that need not be asked.
//
// # Invariants
//
// 1. At a checkpoint, the feed has returned exactly the changes up to it.
// 2. The changes of one row are returned in order, after its table's creation and before its drop.
// 3. A feed that cannot return every change fails with `cursor-too-old`. It never skips one.

import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Serves the calls of change feeds.
///
/// It keeps only caches. A feed's state is its cursor, which the caller holds between pages.
package final class ChangeFeeds {
  private let lane: Lane
  private let router: RequestRouter
  private let client: ShardClient
  private let renderer: SubscriptionRenderer
  package let survey: ChangeSurvey
  package let barrier: CatalogBarrier
  private var scope: FeedScope?

  /// The shards that a feed reads from at the same time.
  private static let readsMax = 4
  private static let tablesPerPage = 16
  static let linkShardsMax = TransactionLimits.participantsMax / 4
  /// A snapshot is pinned for longer than a client may stop reading.
  private static let pinTime = Nanoseconds.seconds(90)
  private static let pinRenewalInterval = Nanoseconds.seconds(15)
  /// Lengthen the pause after an empty round, for each shard that it has polled and each of their tables.
  private static let idlePausePerShard = Nanoseconds.milliseconds(2)
  private static let idlePausePerTable = Nanoseconds.microseconds(50)

  package init(
    lane: Lane, router: RequestRouter, client: ShardClient, renderer: SubscriptionRenderer, survey: ChangeSurvey,
    barrier: CatalogBarrier
  ) {
    self.lane = lane
    self.router = router
    self.client = client
    self.renderer = renderer
    self.survey = survey
    self.barrier = barrier
  }

  private var settings: ChangeSettings { lane.settings.changes }

  package func handle(_ handle: RequestHandle, _ call: FeedCall) {
    guard let request = router.detach(handle) else { return }
    let run = FeedRun(handle, until: request.deadline, lane: lane, router: router, client: client)
    switch call {
    case .open(let options): run.refreshCatalog { self.open(options, run) }
    case .next(let cursor):
      run.cursor = cursor
      renewIfDue(run) {
        guard let backlog = run.cursor.backlog.take() else { return self.proceed(run) }
        run.events = backlog.events
        run.finish(isLast: backlog.isLast)
      }
    case .subscribe(let name, let table, let owner, let coversDatabase):
      if coversDatabase { run.cursor.members = FeedMembers() }
      run.refreshCatalog { self.subscribe(name, to: table, owner, run) }
    case .resubscribe(let name, let table, let coversDatabase):
      if coversDatabase { run.cursor.members = FeedMembers() }
      run.refreshCatalog { self.resubscribe(name, to: table, run) }
    case .coverDatabase(let table): coverDatabase(of: table, run)
    case .listSubscriptions(let owner):
      run.refreshCatalog { self.router.finish(handle, self.renderer.list(ownedBy: owner)) }
    case .measure(let name, let after): run.refreshCatalog { self.measure(name, after: after, run) }
    }
  }

  // MARK: - Starting

  private func subscribe(_ name: String, to table: String?, _ owner: String, _ run: FeedRun) {
    if Subscription.isSlotName(name) { return subscribeSlot(name, owner, run) }
    guard lane.catalog.subscription(named: name) == nil else { return run.fail(.subscriptionExists(name)) }
    run.cursor.user = owner
    do throws(Problem) { run.cursor.table = try table.map(findTable) } catch { return run.fail(error) }
    startSubscription(
      .create(name: name, table: run.cursor.table, owner: owner, coversDatabase: run.cursor.coversDatabase), run)
  }

  /// A temporary subscription would make all databases capture, so the slot's own comes first. Its changes are therefore
  /// complete from the reply on, and not from its first cursor.
  private func subscribeSlot(_ name: String, _ owner: String, _ run: FeedRun) {
    run.cursor.subscription = name
    router.setStage(.coordinating(mayTakeEffect: true), of: run.handle)
    client.call(.subscription(.create(name: name, table: nil, owner: owner)), until: run.deadline) { [self] reply in
      if let problem = reply.problem, problem.code != .subscriptionExists { return run.fail(problem) }
      run.refreshCatalog { [self] in
        guard let slot = slot(of: run.cursor) else { return run.fail(.subscriptionNotFound(name)) }
        let since = lane.catalog.startOfCoverage(by: slot)
        startShards(for: since, run) { [self] in
          let finish: () -> Void = { self.router.finish(run.handle, Reply(outcome: .done)) }
          // The sessions of each lane decide from its catalog whether they record changes of unpublished tables.
          if slot.databaseWithAllTables == nil { finish() } else { barrier.wait(then: finish) }
        }
      }
    }
  }

  private func resubscribe(_ name: String, to table: String, _ run: FeedRun) {
    let id: TableID
    do throws(Problem) { id = try findTable(table) } catch { return run.fail(error) }
    run.cursor.table = id
    run.cursor.user = lane.catalog.subscription(named: name)?.owner ?? ""
    startSubscription(.move(name: name, to: id, coversDatabase: run.cursor.coversDatabase), run)
  }

  private func coverDatabase(of table: TableID, _ run: FeedRun) {
    run.ask(.subscription(.redirect(from: table, to: table))) { [self] _ in
      run.refreshCatalog { [self] in
        let finish: () -> Void = { self.router.finish(run.handle, Reply(outcome: .done)) }
        let covering = lane.catalog.subscriptions.filter { $0.table == table && $0.coversDatabase }
        guard let latest = covering.max(by: { $0.createdAt < $1.createdAt }) else { return finish() }
        startShards(ofDatabaseFor: latest, run, then: finish)
      }
    }
  }

  /// The temporary subscription keeps the shards capturing until the command has been applied.
  private func startSubscription(_ command: SubscriptionCommand, _ run: FeedRun) {
    startCapturing(run) { [self] in
      router.setStage(.coordinating(mayTakeEffect: true), of: run.handle)
      client.call(.subscription(command), until: run.deadline) { self.router.finish(run.handle, $0) }
    }
  }

  private func open(_ options: FeedOptions, _ run: FeedRun) {
    (run.cursor.follows, run.cursor.isForLink) = (options.follows, options.isForLink)
    run.cursor.user = options.user
    run.cursor.members = options.members
    run.cursor.hashesWatchedKeys = options.hashesWatchedKeys
    let after: Timestamp?
    do throws(Problem) { after = try position(of: options, &run.cursor) } catch { return run.fail(error) }
    if let after {
      run.cursor.after = after
      return renewIfDue(run) { self.beginRound(run) }
    }
    startCapturing(run) { [self] in
      guard !options.startsWithSnapshot else { return beginSnapshot(options, run) }
      run.takeTimestamp { [self] timestamp in
        run.cursor.round = FeedCursor.Round(through: timestamp, marks: [TimeMark(timestamp, lane.wallTime)])
        proceed(run)
      }
    }
  }

  /// Sets the cursor's table and subscription. Returns the timestamp after which the feed starts, or nil for the present.
  private func position(of options: FeedOptions, _ cursor: inout FeedCursor) throws(Problem) -> Timestamp? {
    guard let name = options.subscription else {
      guard let table = options.table else { return options.after }
      cursor.table = options.anchor ?? droppedTable(table, after: options.after)
      if cursor.table == nil { cursor.table = try findTable(table) }
      return options.after
    }
    guard let subscription = lane.catalog.subscription(named: name), !subscription.isTemporary else {
      throw .subscriptionNotFound(name)
    }
    (cursor.table, cursor.subscription) = (options.anchor ?? subscription.table, name)
    guard options.after ?? subscription.cursor >= subscription.cursor else {
      throw .cursorTooOld(because: "the bookmark has acknowledged a later checkpoint")
    }
    return options.startsWithSnapshot ? nil : options.after ?? subscription.cursor
  }

  private func findTable(_ name: String) throws(Problem) -> TableID {
    let table: Table
    do throws(Rejection) { table = try lane.catalog.find(name) } catch {
      throw Problem(error, of: .describeTable(name))
    }
    guard !table.id.isSystem else {
      throw Problem(.invalidArgument, "System tables such as \(name) have no change feed.")
    }
    return table.id
  }

  /// Returns the first table with this name that was dropped after the timestamp.
  private func droppedTable(_ name: String, after timestamp: Timestamp?) -> TableID? {
    guard let timestamp else { return nil }
    let catalog = lane.catalog
    return catalog.retained.first {
      catalog.table($0).map { Name($0.name) } == Name(name) && catalog.placement($0)?.exists(after: timestamp) == true
    }
  }

  /// Renews the temporary subscription, and makes sure that all shards of the feed's tables are capturing.
  private func startCapturing(_ run: FeedRun, then done: @escaping () -> Void) {
    renew(run, at: nil) { [self] created in
      run.refreshCatalog { [self] in
        guard run.cursor.coversDatabase else { return startShards(for: created, run, then: done) }
        let name = Subscription.temporaryName(for: run.cursor.table, coversDatabase: true)
        guard let subscription = lane.catalog.subscription(named: name) else { return run.fail(.droppedChangesAreGone) }
        startShards(ofDatabaseFor: subscription, run, then: done)
      }
    }
  }

  /// Starts all shards of the database, because a future partition can join any of its groups.
  private func startShards(ofDatabaseFor subscription: Subscription, _ run: FeedRun, then done: @escaping () -> Void) {
    let catalog = lane.catalog
    let covered = catalog.placements(of: nil, after: .zero).filter {
      $0.droppedAt == nil && subscription.covers($0.table, in: catalog)
    }
    let parts = catalog.shardParts(of: covered.map(\.table))
    let known = Set(parts.map(\.shard))
    let others = catalog.sharedShards.filter {
      !known.contains($0) && subscription.covers(TableID(of: $0), in: catalog)
    }
    run.cover(parts.map(\.span), with: { .start(subscription.createdAt) }, { _ in }) {
      run.startCapturing(groups: others, for: subscription.createdAt, then: done)
    }
  }

  private func startShards(for created: Timestamp, _ run: FeedRun, then done: @escaping () -> Void) {
    let pending = lane.catalog.placements.filter { $0.state == .pending && run.cursor.table == nil }
    let tables = (placements(of: run.cursor).filter { $0.droppedAt == nil } + pending).map(\.table).sorted()
    let parts = lane.catalog.shardParts(of: tables)
    let others = groups(besides: parts, of: run.cursor)
    run.cover(parts.map(\.span), with: { .start(created) }, { _ in }) {
      run.startCapturing(groups: others, for: created, then: done)
    }
  }

  /// Returns the shards of the feed's colocation groups in which all tables are dropped. A new table can still join such a group.
  private func groups(besides parts: [ShardPart], of cursor: FeedCursor) -> [ShardID] {
    guard cursor.table == nil else { return [] }
    let catalog = lane.catalog
    let slot = slot(of: cursor)
    let known = Set(parts.map(\.shard))
    return catalog.sharedShards.filter { !known.contains($0) && (slot?.covers(TableID(of: $0), in: catalog) ?? true) }
  }

  private func beginSnapshot(_ options: FeedOptions, _ run: FeedRun) {
    run.ask(.pinSnapshot(owner: options.user, milliseconds: Self.pinTime.wholeMilliseconds)) { [self] reply in
      guard case .snapshot(let timestamp)? = reply.resource else { return run.fail(.unexpectedResponse) }
      var round = FeedCursor.Round(through: timestamp, marks: [TimeMark(timestamp, lane.wallTime)])
      (run.cursor.after, run.cursor.pinAt) = (timestamp, lane.now + Self.pinRenewalInterval)
      run.awaitCatalog(timestamp) { [self] in
        if let problem = gap(before: run.cursor) { return run.fail(problem) }
        var tables = placements(of: run.cursor).filter { $0.createdAt <= timestamp }.map(\.table)
        // A marker has no rows, and its removal would end the snapshot. Only a standby needs to know of it.
        if !run.cursor.isForLink { tables.removeAll { FenceMarker.isName(lane.catalog.table($0)?.name ?? "") } }
        removeRetainedStorage(from: tables, at: timestamp, run) { [self] tables in
          (round.isSnapshot, round.parts) = (true, tables.map { .init(ChangeSpan([$0])) })
          if let spans = options.snapshotSpans, spans.allSatisfy({ tables.contains($0.tables[0]) }) {
            round.parts = spans.map { .init($0) }
          }
          if run.cursor.table == nil { round.created = tables }
          run.cursor.round = round
          proceed(run)
        }
      }
    }
  }

  /// Leaves out of a standby's copy what SQL keeps only for reads of the past. The standby ignores the later drop of such a table.
  private func removeRetainedStorage(
    from tables: [TableID], at timestamp: Timestamp, _ run: FeedRun, then done: @escaping ([TableID]) -> Void
  ) {
    guard run.cursor.isForLink, lane.catalog.clusterVersion >= .fourth else { return done(tables) }
    func name(_ table: TableID) -> String { lane.catalog.table(table)?.name ?? "" }
    let start = Array(KeyValueTable.retainedPrefix.utf8)
    let catalogs = tables.filter { KeyValueTable.isCatalog(name($0)) }
    guard !catalogs.isEmpty else { return done(tables) }
    // Never iterated.
    var retained: Set<[UInt8]> = []
    run.cover(catalogs.map { ChangeSpan([$0], start: start, end: prefixEnd(start)) }, with: { .scan(at: timestamp) }) {
      response in
      for row in response.changes.compactMap(\.after) {
        retained.insert(Array(RetentionRecord(Array(KeyValueTable.value(in: row))).storage.utf8))
      }
    } then: {
      done(tables.filter { !retained.contains(Array(name($0).utf8)) })
    }
  }

  // MARK: - Renewals

  /// Renews the temporary subscription. `done` gets the timestamp of its creation.
  private func renew(_ run: FeedRun, at position: Timestamp?, then done: @escaping (Timestamp) -> Void) {
    let period = (settings.retention + settings.renewalInterval + lane.settings.systemAdvanceInterval).wholeMilliseconds
    run.cursor.renewAt = lane.now + settings.renewalInterval
    let owner = lane.catalog.clusterVersion >= .fourth && !run.cursor.user.isEmpty ? run.cursor.user : nil
    let command = SubscriptionCommand.renew(
      table: run.cursor.table, position: position, period: period, owner: owner,
      coversDatabase: run.cursor.coversDatabase)
    run.ask(.subscription(command)) { reply in
      guard let created = reply.snapshot else { return run.fail(.unexpectedResponse) }
      done(created)
    }
  }

  private func renewIfDue(_ run: FeedRun, then done: @escaping () -> Void) {
    if run.cursor.subscription == nil, lane.now >= run.cursor.renewAt {
      return renew(run, at: (run.cursor.backlog?.cursor ?? run.cursor).after) { _ in self.renewIfDue(run, then: done) }
    }
    guard let round = run.cursor.round, round.isSnapshot, lane.now >= run.cursor.pinAt else { return done() }
    run.cursor.pinAt = lane.now + Self.pinRenewalInterval
    client.call(.renewSnapshot(round.through, milliseconds: Self.pinTime.wholeMilliseconds), until: run.deadline) { _ in
      // If the pin is gone, the scan reports that its rows are.
    }
    done()
  }

  // MARK: - Rounds

  /// Returns the feed's tables that exist after its last checkpoint.
  private func placements(of cursor: FeedCursor) -> [InitialPlacement] {
    if let members = cursor.members {
      return members.tables.flatMap { lane.catalog.placements(of: $0, after: cursor.after) }
    }
    let all = lane.catalog.placements(of: cursor.table, after: cursor.after)
    guard let slot = slot(of: cursor) else { return all }
    return all.filter { slot.covers($0.table, in: lane.catalog) }
  }

  /// Returns the feed's subscription if it is a slot's, and so restricts the feed to one database.
  private func slot(of cursor: FeedCursor) -> Subscription? {
    cursor.subscription.flatMap { Subscription.isSlotName($0) ? lane.catalog.subscription(named: $0) : nil }
  }

  private func currentScope() -> FeedScope {
    if let scope, scope.describes(lane.system.machine) { return scope }
    let new = FeedScope(of: lane.system.machine)
    scope = new
    return new
  }

  /// Finds out which of the feed's shards have changed. `done` gets nil if all are to be polled.
  private func surveyShards(_ run: FeedRun, then done: @escaping (ChangeMap?) -> Void) {
    // Polling a shared shard visits each of its tables, so a feed of all tables always takes the survey.
    let shardCount =
      run.cursor.members.map { lane.catalog.shardParts(of: $0.tables).count }
      ?? run.cursor.table.map { lane.catalog.servingShards(of: $0).count }
    let isCheaperToPoll = shardCount.map { $0 < survey.requestCount }
    guard isCheaperToPoll != true else { return done(nil) }
    survey.take { if run.isWanted { done($0) } }
  }

  /// Estimates the bytes of all tables' changes after a timestamp.
  func measureBacklog(after timestamp: Timestamp, _ run: FeedRun, then done: @escaping (UInt64) -> Void) {
    surveyShards(run) { [self] map in
      var bytes: UInt64 = 0
      run.cover(currentScope().spans(changedAfter: timestamp, in: map), with: { .measure(after: timestamp) }) {
        bytes &+= $0.bytes ?? 0
      } then: {
        done(bytes)
      }
    }
  }

  /// Unlike a round, this takes no timestamp and reads no change. A shard that has discarded changes rejects `resolve`.
  private func measure(_ subscription: String, after: Timestamp, _ run: FeedRun) {
    run.cursor.subscription = subscription
    run.cursor.table = lane.catalog.subscription(named: subscription)?.table
    run.cursor.after = after
    let covering = lane.catalog.subscription(named: subscription).flatMap { $0.coversDatabase ? $0 : nil }
    if let covering {
      let all = lane.catalog.placements(of: nil, after: after).map(\.table)
      run.cursor.members = FeedMembers(all.filter { covering.covers($0, in: lane.catalog) })
    }
    surveyShards(run) { [self] map in
      if let problem = gap(before: run.cursor) { return run.fail(problem) }
      guard Generation(of: after) >= lane.appliedGeneration else {
        return run.fail(.cursorOfOtherHistory)
      }
      let spans = changedSpans(of: run.cursor, in: map)
      let limit = settings.retainedBytesMax
      var size = BacklogSize(limit: limit)
      // Only SQL's catalog shows which shards of the database such a subscription cannot do without.
      run.cover(covering == nil ? spans : [], with: { .resolve(after: after, through: after) }, { _ in }) {
        run.cover(spans, with: { .measure(after: after) }) {
          size.add(shardBytes: $0.bytes ?? 0, limit: limit)
        } then: {
          self.router.finish(run.handle, Reply(outcome: .result, body: size.encoded))
        }
      }
    }
  }

  /// Returns the spans of a feed that may have a change after its last checkpoint.
  private func changedSpans(of cursor: FeedCursor, in map: ChangeMap?) -> [ChangeSpan] {
    guard cursor.table == nil, cursor.after >= currentScope().stableAfter else {
      let parts = lane.catalog.shardParts(of: placements(of: cursor).map(\.table))
      return parts.filter { map?.mayHaveChanged($0.shard, after: cursor.after) ?? true }.map(\.span)
    }
    let slot = slot(of: cursor)
    return currentScope().spans(changedAfter: cursor.after, in: map).filter {
      slot?.covers($0.tables[0], in: lane.catalog) ?? true
    }
  }

  /// Returns the error if the catalog shows that the feed cannot continue from its last checkpoint.
  private func gap(before cursor: FeedCursor) -> Problem? {
    let catalog = lane.catalog
    if let name = cursor.subscription, catalog.subscription(named: name) == nil { return .subscriptionNotFound(name) }
    if let slot = slot(of: cursor) {
      return cursor.after < slot.cursor ? .cursorTooOld(because: "the slot has advanced") : nil
    }
    if let members = cursor.members {
      return members.tables.allSatisfy { catalog.placement($0)?.isDropping == false } ? nil : .droppedChangesAreGone
    }
    guard let table = cursor.table else { return cursor.after < catalog.changeHorizon ? .droppedChangesAreGone : nil }
    guard let placement = catalog.placement(table), !placement.isDropping else { return .droppedChangesAreGone }
    guard placement.exists(after: cursor.after) else {
      return Problem(.tableNotFound, "The feed has ended, because its table was dropped before the cursor.")
    }
    // An earlier table may have had the same name.
    return cursor.after < min(placement.createdAt, catalog.changeHorizon) ? .droppedChangesAreGone : nil
  }

  private func proceed(_ run: FeedRun) {
    guard run.cursor.round == nil else { return fillPage(run) }
    lane.tasks.at(run.cursor.pollAt) { if run.isWanted { self.beginRound(run) } }
  }

  private func beginRound(_ run: FeedRun) {
    let (after, begunAt) = (run.cursor.after, lane.now)
    run.takeTimestamp { [self] latest in
      guard after < latest else {
        return run.fail(Problem(.invalidArgument, "The cursor \(after) is in the future. It may be another cluster's."))
      }
      guard Generation(of: after) == Generation(of: latest) else {
        return run.fail(.cursorOfOtherHistory)
      }
      if !run.cursor.follows, run.cursor.end == nil { run.cursor.end = latest }
      let present = TimeMark(latest, lane.wallTime)
      run.send(ChangeSpan([]), .resolve(after: after, through: latest)) { [self] response in
        run.awaitCatalog(response.catalogVersion) {
          let round = FeedCursor.Round(through: response.resolved, marks: response.marks + [present])
          self.surveyShards(run) { self.resolve(round, $0, begunAt: begunAt, run) }
        }
      }
    }
  }

  /// Asks the shards how far the round can go.
  private func resolve(_ planned: FeedCursor.Round, _ map: ChangeMap?, begunAt: Instant, _ run: FeedRun) {
    if let problem = gap(before: run.cursor) { return run.fail(problem) }
    let after = run.cursor.after
    // Usually no table has been created or dropped since the last checkpoint, and none has to be visited.
    let isStable = run.cursor.table == nil && after >= currentScope().stableAfter
    let tables = isStable ? [] : placements(of: run.cursor)
    var round = planned
    if let last = run.cursor.members?.through { round.through = max(after, min(round.through, last)) }
    // A round ends at a drop, because a later table may have the same name.
    round.through = tables.compactMap(\.droppedAt).reduce(round.through, min)
    if run.cursor.isForLink { round.through = tables.map(\.createdAt).filter { $0 > after }.reduce(round.through, min) }
    // A replaced table has a round of its own for the drop, which its shards hold back until the catalog has it.
    let ending = tables.filter { $0.droppedAt == after + 1 }
    let existing = tables.filter { $0.createdAt <= round.through && $0.droppedAt != after + 1 }.map(\.table)
    let parts = lane.catalog.shardParts(of: existing).filter { map?.mayHaveChanged($0.shard, after: after) ?? true }
    var spans = isStable ? currentScope().spans(changedAfter: after, in: map) : parts.map(\.span)
    // The tables of a shard belong to one database.
    if let slot = slot(of: run.cursor) { spans.removeAll { !slot.covers($0.tables[0], in: lane.catalog) } }
    var changed: [(span: ChangeSpan, first: Timestamp)] = []
    run.cover(spans, with: { .resolve(after: after, through: round.through) }) { response in
      round.through = max(after, min(round.through, response.resolved))
      if let first = response.first { changed.append((response.covered, first)) }
    } then: { [self] in
      // A standby applies the round in one transaction, whose number of shards is limited.
      if run.cursor.isForLink, changed.count > Self.linkShardsMax {
        round.through = min(round.through, changed.map(\.first).sorted()[Self.linkShardsMax - 1])
      }
      round.created = tables.filter { after < $0.createdAt && $0.createdAt <= round.through }.map(\.table)
      round.parts = changed.filter { $0.first <= round.through }.map { .init($0.span) }
      round.dropped = tables.first { $0.droppedAt == round.through }?.table
      if run.cursor.members != nil {
        // The session derives the end of such a feed from SQL's catalog.
        round.created = []
        round.dropped = nil
      }
      let isEmpty = round.created.isEmpty && round.parts.isEmpty && round.dropped == nil
      // The tables that replace them have the same names and the same timestamp, so these drops come first.
      if round.through > after, !ending.isEmpty, run.cursor.table == nil {
        let dropped = ending.compactMap { lane.catalog.table($0.table) }
        guard dropped.count == ending.count else { return run.fail(.droppedChangesAreGone) }
        run.events += dropped.map { .dropped($0, round.mark(at: round.through)) }
        round.dropped = nil
      }
      run.cursor.pollAt = nextPoll(after: round, isEmpty: isEmpty, polled: spans, begunAt: begunAt)
      let needsSession = run.cursor.members?.through.map { $0 <= round.through } ?? false
      if isEmpty, !needsSession, run.cursor.follows, run.cursor.pollAt < run.cursor.checkpointAt {
        run.cursor.after = round.through
      } else {
        run.cursor.round = round
      }
      proceed(run)
    }
  }

  /// Returns the least pause after an empty round that has polled this much. It bounds an idle feed's share of the lane's time.
  private static func pause(forShards shards: Int, tables: Int) -> Nanoseconds {
    Nanoseconds(idlePausePerShard.rawValue * UInt64(shards) + idlePausePerTable.rawValue * UInt64(tables))
  }

  private func nextPoll(after round: FeedCursor.Round, isEmpty: Bool, polled: [ChangeSpan], begunAt: Instant) -> Instant
  {
    // A time mark after the round's end shows that the feed is behind.
    let isBehind = round.marks.count > 1 && round.marks[round.marks.count - 2].timestamp >= round.through
    guard isEmpty else { return isBehind ? lane.now : begunAt + settings.pollInterval }
    let tables = polled.reduce(0) { $0 + $1.tables.count }
    return lane.now + max(settings.pollInterval, Self.pause(forShards: polled.count, tables: tables))
  }

  // MARK: - Pages

  /// Replies with the round's next events.
  private func fillPage(_ run: FeedRun) {
    guard var round = run.cursor.round else { preconditionFailure("pages belong to a round") }
    if !round.created.isEmpty {
      for id in round.created.prefix(Self.tablesPerPage) {
        guard let table = lane.catalog.table(id), let createdAt = lane.catalog.placement(id)?.createdAt else {
          return run.fail(.droppedChangesAreGone)
        }
        run.events.append(.created(table, round.mark(at: createdAt)))
      }
      round.created = Array(round.created.dropFirst(Self.tablesPerPage))
      run.cursor.round = round
    }
    if round.created.isEmpty, round.parts.isEmpty { return endRound(round, run) }
    if run.events.isEmpty { read(round, run) } else { run.finish(isLast: false) }
  }

  private func read(_ round: FeedCursor.Round, _ run: FeedRun) {
    let parts = Array(round.parts.prefix(round.isSnapshot ? 1 : Self.readsMax))
    var (rest, isComplete) = ([FeedCursor.Round.Part](), true)
    client.forEach(parts) { [self] part, next in
      let action: ChangeRequest.Action =
        round.isSnapshot
        ? .scan(at: round.through) : .read(after: run.cursor.after, through: round.through, from: part.from)
      run.send(part.span, action, bytesMax: max(1, settings.pageBytes / parts.count)) { [self] response in
        if let from = response.next { rest.append(.init(response.covered, from: from)) }
        rest += part.span.subtracting(response.covered).map { .init($0, from: part.from) }
        isComplete = isComplete && append(response.changes, of: round, to: run)
        next(nil)
      }
    } then: { [self] _ in
      guard isComplete else { return run.fail(.droppedChangesAreGone) }
      run.cursor.round?.parts.replaceSubrange(0..<parts.count, with: rest)
      fillPage(run)
    }
  }

  /// Returns false if a table is no longer in the catalog.
  private func append(_ changes: [RowChange], of round: FeedCursor.Round, to run: FeedRun) -> Bool {
    let isForSlot = slot(of: run.cursor) != nil
    for change in changes {
      let isRow = change.before != nil || change.after != nil
      guard isRow || (change.note == nil ? run.cursor.isForLink : isForSlot) else { continue }
      guard let table = lane.catalog.table(change.table) else { return false }
      // Slots count changes, so those of the commit that has replaced a table must not depend on where a round begins.
      if isForSlot, lane.catalog.placement(table.id)?.droppedAt == change.timestamp { continue }
      let time = round.mark(at: change.timestamp).time
      run.events.append(round.isSnapshot ? .row(change, table, time) : .change(change, table, time))
    }
    return true
  }

  private func endRound(_ round: FeedCursor.Round, _ run: FeedRun) {
    let end = round.mark(at: round.through)
    if let id = round.dropped {
      guard let table = lane.catalog.table(id) else { return run.fail(.droppedChangesAreGone) }
      run.events.append(.dropped(table, end))
    }
    if round.isSnapshot { client.call(.releaseSnapshot(round.through), until: run.deadline) { _ in } }
    run.events.append(.checkpoint(end))
    (run.cursor.after, run.cursor.round) = (round.through, nil)
    run.cursor.checkpointAt = lane.now + settings.checkpointInterval
    let hasCaughtUp = !run.cursor.follows && round.through >= run.cursor.end ?? .zero
    run.finish(isLast: hasCaughtUp || round.dropped != nil && run.cursor.table != nil)
  }
}

extension FeedCursor {
  fileprivate var coversDatabase: Bool { members != nil }
}

extension FeedCursor.Round {
  /// Returns the timestamp with the time of the first mark that is not earlier.
  fileprivate func mark(at timestamp: Timestamp) -> TimeMark {
    TimeMark(timestamp, marks[min(marks.partition { $0.timestamp >= timestamp }, marks.count - 1)].time)
  }
}
