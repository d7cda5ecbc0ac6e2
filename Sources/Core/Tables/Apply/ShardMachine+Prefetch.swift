import FSEncoding
import FSSchema
import FSStore

extension ShardMachine {
  /// Returns the pages that `command` is going to miss. The caller loads them, and calls again unless the result `isComplete`.
  ///
  /// - Parameters:
  ///   - commandCount: If the command `dependsOnPredecessors`, this many like it are covered, so that they find their pages loaded.
  ///   - pagesMax: The search ends after this many pages, including those in memory.
  package func pages(for command: UnsafeRawBufferPointer, commandCount: Int = 1, pagesMax: Int, store: Store)
    -> PagePrefetch
  {
    var prefetch = CommandPrefetch(
      ShardView(state: state, store: store), commandCount: commandCount, pagesMax: pagesMax)
    prefetch.add(command: command)
    return prefetch.pages
  }

  /// The same for the first rows that a request stores as intents, or for the first intents that its transaction has left to
  /// resolve. Also returns how many of those entries the pages cover.
  package func pages(for request: ShardRequest, entriesMax: Int, pagesMax: Int, store: Store)
    -> (pages: PagePrefetch, entryCount: Int)
  {
    var prefetch = CommandPrefetch(ShardView(state: state, store: store), commandCount: 1, pagesMax: pagesMax)
    prefetch.add(request, entriesMax: entriesMax)
    return (prefetch.pages, prefetch.entryCount)
  }

  /// Whether the command's keys are the first that its predecessors have left, and so cannot be known long before it is applied.
  package static func dependsOnPredecessors(_ command: UnsafeRawBufferPointer) -> Bool {
    CommandPrefetch.dependsOnPredecessors(command)
  }

  /// Whether the command stores intents, or resolves them after the decision.
  package static func movesIntents(_ command: UnsafeRawBufferPointer) -> Bool {
    guard command.count > 2, command[1] == CommandKind.transaction.rawValue else { return false }
    let tag = ShardRequest.actionTag(in: ByteReader(command, offset: 2))
    return tag == ShardRequest.writeTag || tag == RunRequest.tag || tag == RunRequest.fillTag
      || tag == ShardRequest.resolveTag
  }

  /// Returns the total size in bytes of the existing rows that `command` copies: those that it patches and, while changes
  /// are captured, all that it writes. A row whose page is not in memory counts as the maximum row size. Without
  /// `assumesLargest`, that applies only to patches.
  package func patchedBytes(of command: UnsafeRawBufferPointer, assumesLargest: Bool, store: Store) -> Int {
    var reader = ByteReader(IdempotentWriteView(command)?.write ?? command)
    var (patched, captured) = (0, 0)
    func capture(_ key: UnsafeRawBufferPointer) {
      guard state.totals.changes.isCapturing else { return }
      captured += assumesLargest ? valueCount(key, store) : (try? store.valueCountToWrite(shard, key)) ?? 0
    }
    do throws(DecodeError) {
      _ = try reader.read(UInt8.self)
      let kind = CommandKind(rawValue: try reader.read())
      if kind == .transaction, let (_, commit) = ShardRequest.commit(in: reader) {
        for write in commit.writes { capture(write.key) }
      }
      let count: UInt16 = kind == .batch ? try reader.read() : kind == .operation ? 1 : 0
      for _ in 0..<count {
        let view = try OperationView(from: &reader)
        if view.kind == .patch { patched += valueCount(view.stateKey, store) }
        if view.kind != .check { capture(view.stateKey) }
      }
    } catch {}
    return (state.totals.changes.isCapturing ? 2 : 1) * patched + min(captured, TableLimits.partRowBytesMax)
  }

  private func valueCount(_ key: UnsafeRawBufferPointer, _ store: Store) -> Int {
    do throws(PageMissing) { return try store.valueCountToWrite(shard, key) } catch { return TableLimits.rowBytesMax }
  }

  /// Returns the key that a single-operation command writes, for `Store.prefetchLeaves`. Batches are not prefetched,
  /// because they move from row to row by themselves.
  package static func keyAhead(_ command: UnsafeRawBufferPointer) -> PrefetchKey? {
    OperationView(single: command).map { PrefetchKey(key: $0.stateKey, recordCount: command.count) }
  }
}
