import FSPrimitives

/// One machine's disk: named files with realistic durability.
///
/// - If a durable write (O_DSYNC) is in flight during a crash, any subset of its sectors may persist.
/// - If a plain write has completed but was not synced, each of its sectors may persist or not.
/// - Data covered by a completed durable write or a sync always persists.
///
/// A sector has 512 bytes and is never torn. Reads see all completed writes.
struct VirtualDisk {
  static let sectorBytes = 512

  private struct VirtualFile {
    var bytes: [UInt8]
    /// The bytes that each write since the last sync replaced, oldest first.
    var undo: [(offset: Int, old: [UInt8])] = []
  }

  private var names: [String] = []
  private var files: [VirtualFile] = []
  /// Bytes written, for the counters of a run.
  private(set) var bytesWritten = 0

  private func index(_ name: String) -> Int? { names.firstIndex(of: name) }

  func exists(_ name: String) -> Bool { index(name) != nil }
  func size(_ name: String) -> Int { index(name).map { files[$0].bytes.count } ?? 0 }
  var allNames: [String] { names }

  mutating func create(_ name: String, bytes count: Int) {
    if let index = index(name) { return grow(index, to: count) }
    names.append(name)
    files.append(VirtualFile(bytes: [UInt8](repeating: 0, count: count)))
  }

  mutating func remove(_ name: String) {
    guard let index = index(name) else { return }
    names.remove(at: index)
    files.remove(at: index)
  }

  /// Durably replaces a file's whole content, as `init` does.
  mutating func install(_ name: String, _ bytes: [UInt8]) {
    create(name, bytes: 0)
    guard let index = index(name) else { return }
    files[index].bytes = bytes
    files[index].undo = []
  }

  func read(_ name: String, offset: UInt64, count: Int) -> [UInt8] { Array(view(name, offset: offset, count: count)) }

  /// Like `read`, but without copying. Do not hold the result across a write.
  func view(_ name: String, offset: UInt64, count: Int) -> ArraySlice<UInt8> {
    guard let index = index(name) else { return [] }
    let start = min(Int(offset), files[index].bytes.count)
    let end = min(start + count, files[index].bytes.count)
    return files[index].bytes[start..<end]
  }

  /// Completes a write. Unless `durable` is set, it becomes durable only with the next sync.
  mutating func write(_ name: String, offset: UInt64, _ bytes: [UInt8], durable: Bool) {
    guard let index = index(name) else { preconditionFailure("the file must exist") }
    let start = Int(offset)
    grow(index, to: start + bytes.count)
    bytesWritten += bytes.count
    if !durable { files[index].undo.append((start, Array(files[index].bytes[start..<start + bytes.count]))) }
    files[index].bytes.withUnsafeMutableBytes { file in
      bytes.withUnsafeBytes { UnsafeMutableRawBufferPointer(rebasing: file[start...]).copyMemory(from: $0) }
    }
  }

  /// Flips bits on the disk, whether or not they have been synced.
  mutating func flip(_ name: String, _ offset: Int, _ mask: UInt8) {
    guard let index = index(name), offset < files[index].bytes.count else { return }
    files[index].bytes[offset] ^= mask
  }

  /// Corrupts a range as a faulty disk might after acknowledging a write: flips one bit, zeroes the second half or all
  /// of it, or writes the preceding range's data. The result always differs from the original.
  mutating func damage(_ name: String, _ place: Range<Int>, _ random: inout SeededRandom) -> DiskDamage {
    let intact = read(name, offset: UInt64(place.lowerBound), count: place.count)
    var bytes = intact
    switch random.below(6) {
    case 0: for index in bytes.count / 2..<bytes.count { bytes[index] = 0 }
    case 1: bytes = [UInt8](repeating: 0, count: bytes.count)
    case 2: bytes = read(name, offset: UInt64(max(0, place.lowerBound - bytes.count)), count: bytes.count)
    default: break
    }
    write(name, offset: UInt64(place.lowerBound), bytes, durable: true)
    if bytes == intact {
      flip(name, place.lowerBound + Int(random.below(UInt64(place.count))), 1 << UInt8(random.below(8)))
    }
    return DiskDamage(name: name, offset: UInt64(place.lowerBound), intact: intact)
  }

  mutating func undo(_ damage: DiskDamage) { write(damage.name, offset: damage.offset, damage.intact, durable: true) }

  /// Truncates a file and forgets the unsynced writes beyond the new end.
  mutating func shrink(_ name: String, to count: Int) {
    guard let index = index(name), files[index].bytes.count > count else { return }
    files[index].undo.removeAll { $0.offset + $0.old.count > count }
    files[index].bytes.removeLast(files[index].bytes.count - count)
  }

  mutating func sync(_ name: String) {
    guard let index = index(name) else { return }
    files[index].undo.removeAll()
  }

  /// Simulates power loss. Unsynced writes are lost, and writes in flight persist, sector by sector. Returns whether a
  /// write in flight was torn.
  mutating func crash(inFlight: [(name: String, offset: UInt64, bytes: [UInt8])], random: inout SeededRandom) -> Bool {
    for index in files.indices {
      for (offset, old) in files[index].undo.reversed() { _ = keepSome(of: old, at: offset, in: index, &random) }
      files[index].undo.removeAll()
    }
    var isTorn = false
    for write in inFlight {
      guard let index = index(write.name) else { continue }
      grow(index, to: Int(write.offset) + write.bytes.count)
      if keepSome(of: write.bytes, at: Int(write.offset), in: index, &random) { isTorn = true }
    }
    return isTorn
  }

  /// Writes all sectors, none or a random subset. Returns whether only some were written.
  private mutating func keepSome(
    of bytes: [UInt8], at offset: Int, in index: Int, _ random: inout SeededRandom
  ) -> Bool {
    let mode = random.below(4)
    guard mode != 0 else { return false }
    var at = 0
    var written = 0
    while at < bytes.count {
      let count = min(Self.sectorBytes, bytes.count - at)
      if mode == 1 || random.chance(1, outOf: 2) {
        files[index].bytes.replaceSubrange(offset + at..<offset + at + count, with: bytes[at..<at + count])
        written += count
      }
      at += count
    }
    return written > 0 && written < bytes.count
  }

  private mutating func grow(_ index: Int, to count: Int) {
    guard files[index].bytes.count < count else { return }
    files[index].bytes.append(contentsOf: [UInt8](repeating: 0, count: count - files[index].bytes.count))
  }
}

/// A corrupted range of a disk and its original bytes.
struct DiskDamage {
  let name: String
  let offset: UInt64
  let intact: [UInt8]
}
