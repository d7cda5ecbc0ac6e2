import FSPrimitives

/// Identifies an open stream of a session. It goes stale when the stream closes, because the slot's next stream has a
/// new generation.
@usableFromInline package struct StreamHandle: Hashable, Sendable {
  @usableFromInline package let slot: UInt32
  @usableFromInline package let generation: UInt32

  @inlinable package init(slot: UInt32, generation: UInt32) {
    self.slot = slot
    self.generation = generation
  }

  /// The handle as a single number, for use in the caller's tables.
  @inlinable package var rawValue: UInt64 { UInt64(generation) << 32 | UInt64(slot) }
  @inlinable package init(rawValue: UInt64) {
    slot = UInt32(truncatingIfNeeded: rawValue)
    generation = UInt32(truncatingIfNeeded: rawValue >> 32)
  }
}

/// A reusable slab element. Its generation distinguishes successive uses.
protocol SlabSlot {
  init(index: UInt32)
  var index: UInt32 { get }
  var generation: UInt32 { get }
  var isFree: Bool { get }
  /// Frees the slot for reuse and advances its generation. Small buffers are retained.
  mutating func end()
  /// Frees all the slot's memory.
  mutating func release()
}

extension SlabSlot {
  var handle: StreamHandle { StreamHandle(slot: index, generation: generation) }
}

/// A pool of slots with stable addresses, so that nghttp2 can hold pointers to them.
final class Slab<Slot: SlabSlot> {
  @exclusivity(unchecked) private var chunks: [UnsafeMutablePointer<Slot>] = []
  @exclusivity(unchecked) private var free: [UInt32] = []
  private let chunkSlots = 16
  private let slotsMax: Int
  @exclusivity(unchecked) private(set) var used = 0

  init(slotsMax: Int) { self.slotsMax = slotsMax }

  deinit {
    for chunk in chunks {
      for i in 0..<chunkSlots { chunk[i].release() }
      chunk.deinitialize(count: chunkSlots)
      chunk.deallocate()
    }
  }

  func take() -> UnsafeMutablePointer<Slot>? {
    if free.isEmpty, !addChunk() { return nil }
    used += 1
    return self[free.removeLast()]
  }

  func give(_ slot: UnsafeMutablePointer<Slot>) {
    slot.pointee.end()
    free.append(slot.pointee.index)
    used -= 1
  }

  subscript(index: UInt32) -> UnsafeMutablePointer<Slot> {
    chunks[Int(index) / chunkSlots] + Int(index) % chunkSlots
  }

  /// Returns the handle's slot, or nil if the handle is stale.
  func find(_ handle: StreamHandle) -> UnsafeMutablePointer<Slot>? {
    guard Int(handle.slot) < chunks.count * chunkSlots else { return nil }
    let slot = self[handle.slot]
    return slot.pointee.generation != handle.generation || slot.pointee.isFree ? nil : slot
  }

  /// Calls `body` for every slot in use, in index order.
  func forEach(_ body: (UnsafeMutablePointer<Slot>) -> Void) {
    for chunk in chunks {
      for i in 0..<chunkSlots where !chunk[i].isFree { body(chunk + i) }
    }
  }

  /// Frees the buffers retained by unused slots.
  func releaseSpare() {
    for chunk in chunks {
      for i in 0..<chunkSlots where chunk[i].isFree { chunk[i].release() }
    }
  }

  private func addChunk() -> Bool {
    let first = chunks.count * chunkSlots
    guard first < slotsMax else { return false }
    let chunk = UnsafeMutablePointer<Slot>.allocate(capacity: chunkSlots)
    for i in 0..<chunkSlots { (chunk + i).initialize(to: Slot(index: UInt32(first + i))) }
    chunks.append(chunk)
    for i in (0..<min(chunkSlots, slotsMax - first)).reversed() { free.append(UInt32(first + i)) }
    return true
  }
}
