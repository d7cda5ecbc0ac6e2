import Primitives
import Store

/// What a shard does with the commands of its log: the deterministic state machine over its tree.
///
/// One command is applied in two passes. Pass one decodes it, finds the rows, decides, builds the new values and lets the
/// store prepare every change (*staging*). It throws when a page is missing or the store has no room; then nothing has
/// changed and the command is to be applied again. Pass two (*commit*) changes the tree, the totals and the catalog; it
/// cannot fail. A refusal stages nothing.
///
/// Operations of a batch are staged one after the other and see what those before them have staged. A put of one row mostly needs
/// neither staging nor preparing, and does without (`putAtOnce`).
package final class ShardMachine {
  package let shard: ShardID
  /// The shard's tables, as the commands applied so far have left them.
  @exclusivity(unchecked) package private(set) var catalog: Catalog
  @exclusivity(unchecked) package private(set) var totals: ShardTotals
  @exclusivity(unchecked) package private(set) var span = ShardSpan()
  /// Rises with every command that has changed the tree.
  @exclusivity(unchecked) package private(set) var changes: UInt64 = 0
  /// Set where parts of the tree may be ahead of the commands.
  @exclusivity(unchecked) package var replay: Replay?
  var isReplaying: Bool { replay != nil }
  let room: StagingRoom
  @exclusivity(unchecked) var usual: UsualTable?

  /// Of the system's shard. `totals` as they were kept with the applied position. Call `restore` before anything else.
  package init(shard: ShardID, totals: ShardTotals = ShardTotals()) {
    self.shard = shard
    self.totals = totals
    catalog = Catalog()
    room = StagingRoom()
  }

  /// Of a table's shard; nil: it was closed. It never applies a command while `neighbour` does: they share what that needs.
  package init(
    _ table: Table?, shard: ShardID, totals: ShardTotals = ShardTotals(), span: ShardSpan = ShardSpan(),
    beside neighbour: ShardMachine? = nil
  ) {
    self.span = span
    self.shard = shard
    self.totals = totals
    catalog = Catalog(only: table)
    room = neighbour?.room ?? StagingRoom()
  }

  /// Gives back memory that the next command would use again.
  package func rest() { if !room.staging.isNew { room.staging = Staging() } }

  /// Asks the processor for the table of the last command. Changes nothing.
  package func prefetchTable() {
    catalog.prefetchParts()
    // It may be gone: only its address is used.
    if let usual { prefetch(usual.table.toOpaque(), bytes: 192) }
  }

  /// A table's shard that takes no commands any more.
  package var isClosed: Bool { catalog.hasNoTables }

  /// Reads the catalog of the system's shard from the tree. Throws until its pages are there; call it again then.
  package func restore(_ store: Store) throws(PageMissing) { try restore(store, from: shard) }

  /// The same from the tree of another shard, which is to take the place of this one's.
  package func restore(_ store: Store, from source: ShardID) throws(PageMissing) {
    if catalog.isOfSystem { catalog = try loadCatalog(source, store) }
  }

  /// Applies one command. `version` is the command's own, above all before.
  ///
  /// Throws when a page is missing or the store has no room: nothing has changed, nothing is pinned, apply it again later.
  /// `ahead` is where the leaf of its row was seen.
  package func apply(
    _ command: UnsafeRawBufferPointer, version: Timestamp, store: Store, ahead: LeafAhead = .none
  ) throws(PrepareFailure) -> Reply {
    precondition(version > .zero, "version 0 stands for no row")
    if !span.isPristine, isOfAnotherShard(command) { return .wrongShard }
    if !isReplaying, let reply = try putAtOnce(command, version, store, ahead) { return reply }
    return try staged(store) { () throws(PrepareFailure) in try decide(command, version, store) }
  }

  /// By its first row, which has the record of its outcome.
  package func isOfAnotherShard(_ command: UnsafeRawBufferPointer) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.spanIgnored.isPlanted { return false }
    #endif
    return OperationView(first: OnceView(command)?.write ?? command).map { !span.holds($0.key) } ?? false
  }

  /// A split has taken rows out of the tree.
  func shrink(to rest: ShardSpan, without rows: UInt64, hash: UInt64) {
    span = rest
    totals.rows -= rows
    totals.stateHash &-= hash
    changes += 1
  }

  /// Both passes; `body` is the first.
  @inline(__always) func staged<T>(_ store: Store, _ body: () throws(PrepareFailure) -> T) throws(PrepareFailure) -> T {
    room.staging.begin(totals)
    do throws(PrepareFailure) {
      let reply = try body()
      commit(store)
      return reply
    } catch {
      store.endWrite()
      throw error
    }
  }

  func decide(
    _ command: UnsafeRawBufferPointer, _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) -> Reply {
    var reader = ByteReader(command)
    guard let kind = commandKind(&reader) else { return .malformed }
    switch kind {
    case .operation: return try operation(&reader, version, store)
    case .batch: return try batch(&reader, version, store)
    case .stagePart: return try stagePart(&reader, version, store)
    case .checkPart: return try checkPart(&reader, version, store)
    case .concludeBatch: return try concludeBatch(version, store)
    case .writePart: return try writePart(&reader, version, store)
    case .createTable: return try createTable(&reader, version, store)
    case .dropTable: return try dropTable(&reader, version, store)
    case .removeTable: return try removeTable(&reader, version, store)
    case .once:
      guard let view = OnceView(command) else { return .malformed }
      return try once(view, version, store)
    case .expire: return try expire(&reader, store)
    case .job: return try setJob(&reader, version, store)
    case .reshape: return try reshape(&reader, store)
    case .close: return close(reader)
    case .hold: return hold(&reader, version)
    case .revoke: return try revoke(&reader, version, store)
    case .advance: return try advance(&reader, version, store)
    case .setNode: return try setNode(&reader, version, store)
    case .join: return try join(&reader, version, store)
    case .pin: return try pin(&reader, version, store)
    case .renew: return try renew(&reader, version, store)
    case .release: return try release(&reader, version, store)
    }
  }

  private func commandKind(_ reader: inout ByteReader) -> CommandKind? {
    do throws(DecodeError) {
      let format: UInt8 = try reader.read()
      guard format == CommandFormat.version else { return nil }
      return CommandKind(rawValue: try reader.read())
    } catch { return nil }
  }

  /// A row was put, in place of another or not.
  func count(old: UInt64?, new: UInt64) {
    totals.stateHash &+= new
    if let old { totals.stateHash &-= old } else { totals.rows += 1 }
    changes += 1
  }

  // MARK: Pass two

  private func commit(_ store: Store) {
    room.staging.carryOut(shard, store, &totals)
    if !room.staging.steps.isEmpty { changes += 1 }
    if room.staging.isStoreTouched { store.endWrite() }
    for change in room.staging.catalogChanges {
      if case .spanSet(let next) = change { span = next } else { catalog.take(change) }
    }
  }
}

extension Staging {
  /// Mutating although it changes nothing of this: what a class holds is copied for each call that does not say so, array by
  /// array.
  fileprivate mutating func carryOut(_ shard: ShardID, _ store: Store, _ totals: inout ShardTotals) {
    steps.withUnsafeBufferPointer { steps in
      bytes.withBytes { bytes in
        for step in steps {
          Staging.carryOut(step, bytes, shard, store)
          totals.count(step)
        }
      }
    }
    bytes.withBytes { bytes in
      for range in ranges {
        store.deleteRange(
          shard, from: bytes.part(range.from.lowerBound, range.from.count),
          to: bytes.part(range.to.lowerBound, range.to.count), rows: range.rows, bytes: range.bytes)
        totals.stateHash &-= range.hash
      }
    }
    totals.stateHash &+= keptHash
    (totals.history, totals.idempotency) = (history, idempotency)
  }

  private static func carryOut(_ step: Step, _ bytes: UnsafeRawBufferPointer, _ shard: ShardID, _ store: Store) {
    let key = bytes.part(step.key.lowerBound, step.key.count)
    let value = step.value.map { bytes.part($0.lowerBound, $0.count) }
    let kept = step.kept.map { bytes.part($0.lowerBound, $0.count) }
    switch (value, kept) {
    case (.some(let value), nil): store.put(shard, key, value)
    case (.some(let value), .some(let kept)): store.put(shard, key, value, keepingOldAs: kept)
    case (nil, .some(let kept)): store.delete(shard, key, keepingOldAs: kept)
    case (nil, nil):
      let existed = store.delete(shard, key)
      precondition(existed, "only rows that exist are deleted")
    }
  }
}

extension ShardTotals {
  fileprivate mutating func count(_ step: Staging.Step) {
    if let old = step.oldHash { stateHash &-= old }
    if let new = step.newHash { stateHash &+= new }
    guard step.isRow else { return }
    if step.oldHash != nil { rows -= 1 }
    if step.newHash != nil { rows += 1 }
  }
}

extension Catalog {
  fileprivate mutating func take(_ change: Staging.CatalogChange) {
    switch change {
    case .added(let table, let home): add(table, home)
    case .leaving(let id): leave(id)
    case .removed(let id): remove(id)
    case .revoked(let revocation): add(revocation)
    case .nodeSet(let record): set(record)
    case .joined(let join): add(join)
    case .pinned(let pin): add(pin)
    case .released(let version): release(version)
    case .shardSet(let record): set(record)
    case .shardRemoved(let shard): remove(shard)
    case .jobSet(let job): directory.set(job)
    case .jobRemoved(let id): directory.removeJob(id)
    case .firstTableSet(let id, let generation): setFirstTable(id, of: generation)
    case .spanSet: break
    }
  }
}
