import FSCLinux

/// Prefetches the cache line at `address`, at the cost of one instruction. Use it when addresses are known in advance,
/// so that several cache misses overlap.
@inlinable @inline(__always) package func prefetch(_ address: UnsafeRawPointer) { fs_prefetch(address) }

/// Prefetches `bytes` bytes from `start`. The range may include invalid addresses.
@inlinable @inline(__always) package func prefetch(_ start: UnsafeRawPointer?, bytes: Int) {
  guard let start else { return }
  for offset in stride(from: 0, to: bytes, by: 64) { prefetch(start + offset) }
}

/// Prefetches the first `bytes` bytes of an object.
@inlinable @inline(__always) package func prefetch(object: some AnyObject, bytes: Int) {
  prefetch(Unmanaged.passUnretained(object).toOpaque(), bytes: bytes)
}

/// Prefetches the start of the storage of an array or deque, each of which is a single pointer. It does nothing for
/// other collections. The list is `inout` but not modified: passing it by value would retain the storage and stall on
/// that very memory.
@inlinable @inline(__always) package func prefetch<List: Collection>(list: inout List, bytes: Int = 128) {
  guard MemoryLayout<List>.size == MemoryLayout<UInt>.size else { return }
  let address = withUnsafeBytes(of: &list) { $0.load(as: UInt.self) }
  prefetch(UnsafeRawPointer(bitPattern: address), bytes: bytes)
}

/// The number of pointer indirections to prefetch through. Each depth reads what the previous one prefetched, so run
/// one depth for a whole batch before the next.
@usableFromInline package enum PrefetchDepth: Sendable { case first, second, third }

/// Returns `yes` or `no` without branching, for unpredictable conditions.
@inlinable @inline(__always) package func select(_ condition: Bool, _ yes: Int, _ no: Int) -> Int {
  fs_select(condition ? 1 : 0, yes, no)
}
