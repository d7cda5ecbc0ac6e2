import CLinux

/// Asks the processor for the cache line at `address`, which will be read soon; costs an instruction and changes nothing. For
/// lines whose addresses are known before they are wanted: they come from memory together, and not one after the other.
@inlinable @inline(__always) package func prefetch(_ address: UnsafeRawPointer) { fs_prefetch(address) }

/// The same for so many bytes from there on. It does no harm if they are not all anybody's.
@inlinable @inline(__always) package func prefetch(_ start: UnsafeRawPointer?, bytes: Int) {
  guard let start else { return }
  for offset in stride(from: 0, to: bytes, by: 64) { prefetch(start + offset) }
}

/// At the start of an object.
@inlinable @inline(__always) package func prefetch(object: some AnyObject, bytes: Int) {
  prefetch(Unmanaged.passUnretained(object).toOpaque(), bytes: bytes)
}

/// And at the start of what an array or a deque holds, behind its count. Each is one pointer; of any other list nothing is asked for.
/// The list is not changed: as a value its reference would be counted, which waits for that very memory.
@inlinable @inline(__always) package func prefetch<List: Collection>(list: inout List, bytes: Int = 128) {
  guard MemoryLayout<List>.size == MemoryLayout<UInt>.size else { return }
  let address = withUnsafeBytes(of: &list) { $0.load(as: UInt.self) }
  prefetch(UnsafeRawPointer(bitPattern: address), bytes: bytes)
}

/// How many references deep something is asked for. Each depth reads what the one before has asked for, so all of many things get one
/// depth before any gets the next.
@usableFromInline package enum PrefetchDepth: Sendable { case first, second, third }

/// One of two numbers, without a branch: for conditions that no processor foresees.
@inlinable @inline(__always) package func select(_ condition: Bool, _ yes: Int, _ no: Int) -> Int {
  fs_select(condition ? 1 : 0, yes, no)
}
