import DequeModule

/// A live segment, which is one use of a file.
struct Segment: Equatable, Sendable {
  let file: UInt32
  /// The use number, which increases with each use of any file and orders the segments.
  let use: UInt64
  let bytes: UInt64
  /// The offset of the next block.
  var end: UInt64 = 0
  /// Blocks before this offset are durable.
  var durableEnd: UInt64 = 0
  /// The number of pins by shards with entries here that are not checkpointed or that some voter lacks.
  var pinCount = 0
  /// Whether recovery skipped a lost block in this segment.
  var isDamaged = false

  var space: UInt64 { bytes - end }
}

/// The live segments, oldest first; the last one is being written.
struct SegmentTable: Sendable {
  private(set) var live: Deque<Segment> = []
  /// Whether the segment pins have changed since carrying was last considered.
  var hasChanged = false

  var oldest: Segment? { live.first }
  var current: Segment? { live.last }
  var count: Int { live.count }

  mutating func append(_ segment: Segment) {
    precondition(live.last.map { $0.use < segment.use } ?? true, "use numbers must increase")
    live.append(segment)
  }

  mutating func removeOldest() -> Segment { live.removeFirst() }

  func position(use: UInt64) -> Int? {
    if let last = live.last, last.use == use { return live.count - 1 }
    return live.firstIndex { $0.use == use }
  }

  func position(file: UInt32) -> Int? { live.lastIndex { $0.file == file } }
  func segment(file: UInt32) -> Segment? { position(file: file).map { live[$0] } }

  mutating func pin(use: UInt64) {
    guard let position = position(use: use) else { preconditionFailure("an entry goes into a live segment") }
    live[position].pinCount += 1
  }

  mutating func unpin(use: UInt64) {
    guard let position = position(use: use) else { preconditionFailure("a pinned segment must be live") }
    precondition(live[position].pinCount > 0, "a pin is removed only once")
    live[position].pinCount -= 1
    hasChanged = true
  }

  mutating func noteDamage(use: UInt64) {
    if let position = position(use: use) { live[position].isDamaged = true }
  }

  /// Extends the current segment by one block of `count` bytes.
  mutating func extendCurrent(by count: Int) { live[live.count - 1].end += UInt64(count) }

  mutating func setDurableEnd(use: UInt64, _ end: UInt64) {
    guard let position = position(use: use) else { return }
    live[position].durableEnd = end
  }

  mutating func setEnd(_ end: UInt64) {
    live[live.count - 1].end = end
    live[live.count - 1].durableEnd = end
  }
}

/// The files that hold no live part of the log.
struct FilePool: Sendable {
  /// The next segment, which is prepared in advance.
  enum Spare: Equatable, Sendable {
    case none
    case preparing(JournalFile, isFresh: Bool)
    case ready(JournalFile)

    var file: JournalFile? {
      switch self {
      case .none: nil
      case .preparing(let file, _), .ready(let file): file
      }
    }
  }

  /// A freed segment. It is reusable once a durable block records a newer segment as the oldest.
  struct Retiring: Equatable, Sendable {
    let file: UInt32
    let use: UInt64
    let bytes: UInt64
  }

  var spare = Spare.none
  /// A reserve file that is being created in addition to the spare.
  var extra: JournalFile?
  var retiring: Deque<Retiring> = []
  /// The reusable files, least recently freed first.
  var free: Deque<JournalFile> = []
  /// The free file that is being recreated with another size as the spare. It stays on the disk if that fails.
  var resized: JournalFile?
  /// The numbers of files that could not be created for lack of disk space. They are reused first.
  var unmade: Deque<UInt32> = []
  /// The next new file number.
  var nextFile: UInt32 = 0

  /// The number of files that are not live.
  var count: Int { (spare == .none ? 0 : 1) + (extra == nil ? 0 : 1) + retiring.count + free.count }

  /// The total size of those files in bytes.
  var bytes: UInt64 {
    let made = (spare.file?.bytes ?? 0) + (extra?.bytes ?? 0)
    return made + retiring.reduce(0) { $0 + $1.bytes } + free.reduce(0) { $0 + $1.bytes }
  }

  func count(of bytes: UInt64) -> Int {
    let made = (spare.file?.bytes == bytes ? 1 : 0) + (extra?.bytes == bytes ? 1 : 0)
    return made + retiring.count { $0.bytes == bytes } + free.count { $0.bytes == bytes }
  }

  /// Removes and returns the least recently freed file of this size.
  mutating func takeFree(of bytes: UInt64) -> JournalFile? {
    free.firstIndex { $0.bytes == bytes }.map { free.remove(at: $0) }
  }

  /// Removes a free file of another size and returns its number, so that it can be recreated. One startup file is kept.
  mutating func takeOdd(besides bytes: UInt64, forStart startBytes: UInt64) -> UInt32? {
    let startFile = free.firstIndex { $0.bytes == startBytes }
    guard let place = free.indices.first(where: { $0 != startFile && free[$0].bytes != bytes }) else { return nil }
    resized = free.remove(at: place)
    return resized?.file
  }

  /// Removes and returns a free file that can be deleted. One startup file is kept.
  mutating func takeSurplus(forStart startBytes: UInt64?) -> JournalFile? {
    let startFile = free.firstIndex { $0.bytes == startBytes }
    return free.indices.last { $0 != startFile }.map { free.remove(at: $0) }
  }

  /// Returns the number for a new file.
  mutating func takeNumber() -> UInt32 {
    if let number = unmade.popFirst() { return number }
    defer { nextFile += 1 }
    return nextFile
  }

  /// Makes the retiring files with a use number below `durableOldest` reusable.
  mutating func recycle(below durableOldest: UInt64) {
    while let first = retiring.first, first.use < durableOldest {
      retiring.removeFirst()
      free.append(JournalFile(file: first.file, bytes: first.bytes))
    }
  }
}
