import FSEncoding
import FSSchema
import FSStore

extension ShardMachine {
  /// Returns the first non-resident page on the path of each operation in `command`: at most `limit` pages, without
  /// duplicates. The caller loads them and calls again until none are missing. This runs when a command is appended, so
  /// that its pages are in memory by the time it commits.
  package func missingPages(
    for command: UnsafeRawBufferPointer, store: Store, limit: Int = 64
  ) -> [PageMissing] {
    if Self.runsPart(command) { return missingPages(ofPart: command[2], store, limit) }
    let idempotent = IdempotentWriteView(command)
    var reader = ByteReader(idempotent?.write ?? command)
    var result: [PageMissing] = []
    if let page = idempotent?.recordKey.withBytes({ missing($0, store) }) { result.append(page) }
    do throws(DecodeError) {
      let format: UInt8 = try reader.read()
      let kind: UInt8 = try reader.read()
      guard format == CommandFormat.version else { return [] }
      if kind == CommandKind.transaction.rawValue {
        guard RunPrefetch.concerns(reader) else { return missingPages(ofCommit: reader, store, limit) }
        return RunPrefetch.missingPages(for: reader, in: ShardView(state: state, store: store), limit: limit)
      }
      if kind == CommandKind.splitOrMerge.rawValue {
        return SpanPrefetch.missingPages(for: reader, in: ShardView(state: state, store: store), limit: limit)
      }
      var count: UInt16 = 1
      if kind == CommandKind.batch.rawValue { count = try reader.read() }
      guard kind == CommandKind.batch.rawValue || kind == CommandKind.operation.rawValue else { return [] }
      for _ in 0..<count where result.count < limit { try addMissing(&reader, store, to: &result) }
    } catch { return result }
    return result
  }

  private func missingPages(ofCommit request: ByteReader, _ store: Store, _ limit: Int) -> [PageMissing] {
    guard let (_, commit) = ShardRequest.commit(in: request) else { return [] }
    var result: [PageMissing] = []
    for write in commit.writes where result.count < limit {
      if let page = missing(write.key, store), !result.contains(page) { result.append(page) }
    }
    return result
  }

  /// Whether the command's pages are best read ahead each time that it waits for one: it may need more than one call of
  /// `missingPages` returns, or they depend on the commands before it.
  package static func prefetchesWhileWaiting(_ command: UnsafeRawBufferPointer) -> Bool {
    runsPart(command)
      || command.count > 2 && command[1] == CommandKind.transaction.rawValue
        && RunPrefetch.concerns(ByteReader(command, offset: 2))
  }

  /// Whether the command checks or writes a part of a staged batch. Its rows cannot be prefetched until that part is
  /// staged.
  private static func runsPart(_ command: UnsafeRawBufferPointer) -> Bool {
    command.count > 2 && (command[1] == CommandKind.checkPart.rawValue || command[1] == CommandKind.writePart.rawValue)
  }

  private func missingPages(ofPart part: UInt8, _ store: Store, _ limit: Int) -> [PageMissing] {
    let staged: [UInt8]?
    do throws(PageMissing) {
      staged = try StagedKey.part(part).withBytes { (key) throws(PageMissing) in
        try store.get(shard, key).map(Array.init)
      }
    } catch { return [error] }
    var result: [PageMissing] = []
    try? staged?.withBytes { (value) throws(DecodeError) in
      var reader = ByteReader(value, offset: StagedKey.countOffset)
      for _ in 0..<(try reader.read(UInt16.self)) where result.count < limit {
        _ = try reader.read(UInt16.self)
        try addMissing(&reader, store, to: &result)
      }
    }
    return result
  }

  /// Reads the next operation and adds its first missing page to `pages`.
  private func addMissing(_ reader: inout ByteReader, _ store: Store, to pages: inout [PageMissing]) throws(DecodeError)
  {
    let key = try OperationView(from: &reader).stateKey
    guard key.count <= StateKey.bytesMax else { throw .invalid("a key that exceeds the size limit") }
    if let page = missing(key, store), !pages.contains(page) { pages.append(page) }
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

  private func missing(_ key: UnsafeRawBufferPointer, _ store: Store) -> PageMissing? {
    do throws(PageMissing) {
      _ = try store.get(shard, key)
      return nil
    } catch { return error }
  }
}
