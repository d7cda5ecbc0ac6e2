/// A hash table that numbers distinct keys in the order in which they first occur. Groups, joins and DISTINCT all use it, and keep
/// whatever belongs to a key in arrays of their own, at the key's number.
///
///     slots   hash, number │ free │ hash, number │ …      open addressing with linear probing; at most half are used
///     words   key 0 │ key 1 │ …                           compared only for keys of several words whose hashes are equal
///
/// A key of one word, such as an integer or a short text, is thus found by reading one slot. The numbers do not depend on the seed.
package final class KeyTable {
  private struct Slot {
    var hash: UInt64
    /// Negative for a free slot. Otherwise twice the key's number, plus one if the key has one word.
    var entry: Int

    static var free: Slot { Slot(hash: 0, entry: -1) }
  }

  /// The result of the last `insert` or `find`: for each key its number, or -1 if the table does not have it.
  package let numbers = Selection()
  /// The result of the last `insert`: the positions of the keys that were new, in ascending order.
  package let newRows = Selection()

  /// Empty, or a power of two.
  private var slots = TrivialList<Slot>()
  private var words = TrivialList<Int64>()
  /// For each key, the position after its last word.
  private var ends = TrivialList<Int>()
  private let seed: UInt64

  /// A key's share of `slots` and `ends`, on average.
  private static var keyOverheadBytes: Int { 3 * MemoryLayout<Slot>.stride + MemoryLayout<Int>.stride }

  /// The seed should be secret, so that nobody can choose keys that collide.
  package init(seed: UInt64) { self.seed = seed }

  package var count: Int { ends.count }

  /// The approximate memory of the keys, in bytes.
  package var byteCount: Int { count * Self.keyOverheadBytes + 8 * words.count }

  /// Removes all keys, and frees large buffers.
  package func reset() {
    numbers.reset()
    newRows.reset()
    slots.reset()
    words.reset()
    ends.reset()
  }

  /// Sets `numbers`.
  package func find(_ list: KeyList) {
    let keys = list.view
    let results = numbers.resize(to: keys.count)
    guard count > 0 else { return results.initialize(repeating: -1, count: keys.count) }
    let search = makeSearch()
    for row in 0..<keys.count {
      let key = keys[row]
      results[row] = search.slot(of: key, hash: key.hash(seed: search.seed)).pointee.entry >> 1
    }
  }

  /// Adds the keys that are new, and sets `numbers` and `newRows`.
  package func insert(_ list: KeyList) {
    let keys = list.view
    let known = count
    var wordCount = words.count
    // With space for the case that all keys are new, nothing moves during the loop.
    reserveSlots(for: known + keys.count)
    words.resize(to: wordCount + keys.wordCount)
    ends.resize(to: known + keys.count)
    let results = numbers.resize(to: keys.count)
    let added = newRows.resize(to: keys.count)
    let search = makeSearch()
    let storedWords = words.base
    let storedEnds = ends.base
    var next = known
    for row in 0..<keys.count {
      let key = keys[row]
      let hash = key.hash(seed: search.seed)
      let slot = search.slot(of: key, hash: hash)
      if slot.pointee.entry < 0 {
        slot.pointee = Slot(hash: hash, entry: next << 1 | (key.count == 1 ? 1 : 0))
        for index in 0..<key.count { storedWords[wordCount &+ index] = key.words[index] }
        wordCount &+= key.count
        storedEnds[next] = wordCount
        added[next &- known] = row
        next &+= 1
      }
      results[row] = slot.pointee.entry >> 1
    }
    words.resize(to: wordCount)
    ends.resize(to: next)
    newRows.truncate(to: next - known)
  }

  /// What a loop needs in order to search the table, as plain values.
  private struct Search {
    let slots: UnsafeMutablePointer<Slot>
    let mask: Int
    /// The highest bits of a hash choose the slot, so that growing moves the slots in order.
    let shift: UInt64
    let seed: UInt64
    let stored: KeyView

    /// Returns the slot that has the key, or the free one where it belongs.
    @inline(__always) func slot(of key: NormalizedKey, hash: UInt64) -> UnsafeMutablePointer<Slot> {
      var index = Int(truncatingIfNeeded: hash &>> shift)
      while true {
        let slot = slots + index
        let entry = slot.pointee.entry
        if entry < 0 { return slot }
        if slot.pointee.hash == hash, entry & 1 == 1 ? key.count == 1 : stored[entry >> 1].equals(key) { return slot }
        index = (index &+ 1) & mask
      }
    }
  }

  private func makeSearch() -> Search {
    Search(
      slots: slots.base, mask: slots.count - 1, shift: UInt64(slots.count.leadingZeroBitCount + 1), seed: seed,
      stored: KeyView(words: words.base, ends: ends.base, count: ends.count))
  }

  private func reserveSlots(for keyCount: Int) {
    guard 2 * keyCount > slots.count || slots.count == 0 else { return }
    var size = max(slots.count, 4)
    while size < 2 * keyCount { size *= 2 }
    guard slots.count > 0 else { return slots.fill(to: size, with: .free) }
    var previous = TrivialList<Slot>()
    swap(&previous, &slots)
    slots.fill(to: size, with: .free)
    let search = makeSearch()
    for position in 0..<previous.count {
      let slot = previous[position]
      guard slot.entry >= 0 else { continue }
      var index = Int(truncatingIfNeeded: slot.hash &>> search.shift)
      while search.slots[index].entry >= 0 { index = (index &+ 1) & search.mask }
      search.slots[index] = slot
    }
  }
}
