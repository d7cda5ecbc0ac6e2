// Prefetching for upcoming writes. A descent to a leaf is a chain of dependent cache misses, so descending for several
// keys in lockstep overlaps their latencies. Prefetching affects only speed, never results.

import FSPrimitives

/// A key that is about to be written.
package struct PrefetchKey {
  package var key: UnsafeRawBufferPointer
  /// The approximate size of the key's record, in bytes.
  package var recordCount: Int
  /// The current position of the descent.
  fileprivate var pointer = PagePointer(page: PageID(0), checksum: 0, birth: Epoch(0))
  fileprivate var page: UnsafeMutableRawPointer?
  fileprivate var slot = 0
  fileprivate var structureVersion: UInt64 = 0

  package init(key: UnsafeRawBufferPointer, recordCount: Int) {
    self.key = key
    self.recordCount = recordCount
  }

  /// The hint to pass to the write.
  package var leaf: LeafHint {
    LeafHint(frame: page, page: pointer.page, structureVersion: structureVersion)
  }

  /// A placeholder that prefetches nothing.
  package static var none: PrefetchKey {
    PrefetchKey(key: UnsafeRawBufferPointer(start: nil, count: 0), recordCount: 0)
  }
}

/// The leaf that a prefetch found for a key. It may be stale, so it must be validated before use.
package struct LeafHint {
  fileprivate(set) var frame: UnsafeMutableRawPointer?
  fileprivate(set) var page: PageID
  fileprivate(set) var structureVersion: UInt64

  package static var none: LeafHint { LeafHint(frame: nil, page: PageID(0), structureVersion: 0) }
}

extension Store {
  /// Prefetches the leaves of `keys`, descending for all keys one level at a time as far as the pages are in memory.
  package func prefetchLeaves(_ shard: ShardID, _ keys: UnsafeMutableBufferPointer<PrefetchKey>) {
    guard let state = lastShard, state.pointee.shard == shard, state.pointee.tree.pointee.height > 0 else {
      for index in keys.indices { keys[index].page = nil }
      return
    }
    let (root, height) = (state.pointee.tree.pointee.root, Int(state.pointee.tree.pointee.height))
    // No tree page has a superblock's id, so the descent for an empty key stops immediately.
    for index in keys.indices { keys[index].pointer = keys[index].key.isEmpty ? PrefetchKey.none.pointer : root }
    for level in (1..<max(1, height)).reversed() { descend(keys, from: UInt8(level)) }
    for index in keys.indices {
      let page = Int(keys[index].pointer.page.rawValue)
      keys[index].page = page < tableCount ? table[page].frame : nil
      keys[index].structureVersion = structureVersion
      if let frame = keys[index].page { Page(frame).prefetchFirstSlots() }
    }
    for index in keys.indices {
      if let frame = keys[index].page { Page(frame).prefetchOtherSlots() }
    }
  }

  /// Prefetches one link of the chain from a shard to its root page's first slots and records, if it is in memory.
  package func prefetchRoot(_ shard: ShardID, _ depth: PrefetchDepth) {
    guard let state = shardStates[shard] else { return }
    switch depth {
    case .first: prefetch(state)
    case .second: prefetch(state.pointee.tree)
    case .third:
      let page = Int(state.pointee.tree.pointee.root.page.rawValue)
      guard state.pointee.tree.pointee.height > 0, page < tableCount, let frame = table[page].frame else { return }
      Page(frame).prefetchFirstSlots()
      prefetch(frame + Page.byteCount - 64)
    }
  }

  private func descend(_ keys: UnsafeMutableBufferPointer<PrefetchKey>, from level: UInt8) {
    for index in keys.indices { keys[index].page = resident(keys[index].pointer, .tree, level: level)?.base }
    for index in keys.indices {
      guard let page = keys[index].page else { continue }
      keys[index].slot = Page(page).childIndex(keys[index].key)
    }
    for index in keys.indices {
      guard let page = keys[index].page else { continue }
      keys[index].pointer = Page(page).child(keys[index].slot)
    }
  }

  /// Prefetches the part of the leaf where the record will be written. Call once the leaf's header has arrived. The
  /// hardware prefetcher handles the rest of a long record.
  package func prefetchInsertionPoint(_ ahead: PrefetchKey) {
    guard let page = ahead.page else { return }
    let (heap, start) = (Page(page).heap, max(0, Page(page).heap - ahead.recordCount))
    for offset in stride(from: start, to: min(heap, start + Store.insertionPrefetchBytes, Page.byteCount), by: 64) {
      prefetch(page + offset)
    }
  }

  private static var insertionPrefetchBytes: Int { 512 }
}
