/// A column by which rows are sorted.
package struct SortKey {
  package let column: ColumnView
  package let isDescending: Bool
  package let nullsFirst: Bool

  package init(_ column: ColumnView, isDescending: Bool, nullsFirst: Bool) {
    precondition(!column.isConstant, "a key has a value for each row")
    self.column = column
    self.isDescending = isDescending
    self.nullsFirst = nullsFirst
  }
}

/// Sorts the positions of rows stably, by a radix sort that starts with the most significant digit (Knuth, The Art of Computer
/// Programming, section 5.2.5).
///
/// A row's keys are treated as a sequence of unsigned words with the same order as the row:
///
///     for each key:   whether it is null │ the number, or the string in pieces of seven bytes
///
/// Only one word of each row exists at a time, next to the row's position. A range of rows is sorted by that word, a byte at a time
/// and starting with the highest bit that differs. Each run of equal words then loads its next word, and is sorted again. Most rows
/// are distinguished by their first word, so their values are read only once.
package final class ColumnSorter {
  private struct Entry {
    var word: UInt64
    var row: Int
  }

  /// One of the words of a key.
  private enum Part {
    case nullFlag
    /// The offset is that of a piece of a string.
    case value(offset: Int)
  }

  /// Rows that are equal in all words before one.
  private struct Task {
    var start: Int
    var end: Int
    var key: Int
    var part: Part
    /// Whether the entries have that word already.
    var isLoaded: Bool
  }

  /// The result of the last `sort` with `findsTies`: the start and the end, within the order, of each run of equal rows.
  package let ties = Selection()
  private var entries = TrivialList<Entry>()
  private var scratch = TrivialList<Entry>()
  private var bucketEnds = TrivialList<Int>()
  private var tasks = TrivialList<Task>()
  private var keys: [SortKey] = []
  private var findsTies = false

  private static var insertionRowsMax: Int { 20 }
  private static var pieceBytes: Int { 7 }
  /// The lowest byte of a piece's word is its length, or this if the string continues.
  private static var continuedLength: UInt64 { 8 }
  /// Work is reported after about this many steps on rows.
  private static var unreportedStepsMax: Int { 4_096 }

  package init() {}

  /// Sets `order` to the positions of the first `count` rows in sorted order. There must be a key.
  ///
  /// `report` receives the number of steps taken, each of about 25 instructions, and can end the sort by throwing.
  package func sort(
    by keys: [SortKey], count: Int, into order: Selection, findsTies: Bool, report: (Int) throws -> Void
  ) rethrows {
    precondition(!keys.isEmpty && keys.allSatisfy { $0.column.count >= count }, "each row has keys")
    self.keys = keys
    self.findsTies = findsTies
    defer { releaseBuffers() }
    ties.removeAll()
    entries.resize(to: count)
    let sorted = entries.base
    for row in 0..<count { sorted[row] = Entry(word: 0, row: row) }
    if count > 1 { startKey(0, start: 0, end: count) }
    var steps = 0
    while var task = tasks.popLast() {
      steps += 2 * (task.end - task.start)
      if steps >= Self.unreportedStepsMax {
        try report(steps)
        steps = 0
      }
      if !task.isLoaded { load(&task) }
      sortByWords(task)
    }
    try report(steps)
    let positions = order.resize(to: count)
    for index in 0..<count { positions[index] = sorted[index].row }
  }

  private func releaseBuffers() {
    keys = []
    entries.reset()
    scratch.reset()
    bucketEnds.reset()
    tasks.reset()
  }

  // MARK: The sequence of words

  /// Continues with rows that are equal in all keys before one.
  private func startKey(_ key: Int, start: Int, end: Int) {
    if key < keys.count {
      let part: Part = keys[key].column.marks == nil ? .value(offset: 0) : .nullFlag
      tasks.append(Task(start: start, end: end, key: key, part: part, isLoaded: false))
    } else if findsTies {
      ties.append(start)
      ties.append(end)
    }
  }

  /// Continues with some of a task's rows, whose words are equal.
  private func advance(_ task: Task, start: Int, end: Int) {
    let key = keys[task.key]
    let first = entries[start]
    let offset: Int? =
      switch task.part {
      case .nullFlag: key.column.isNull(at: first.row) ? nil : 0
      case .value(let offset):
        key.column.type.hasBytes && (key.isDescending ? ~first.word : first.word) & 0xFF == Self.continuedLength
          ? offset + Self.pieceBytes : nil
      }
    guard let offset else { return startKey(task.key + 1, start: start, end: end) }
    tasks.append(Task(start: start, end: end, key: task.key, part: .value(offset: offset), isLoaded: false))
  }

  private func load(_ task: inout Task) {
    let key = keys[task.key]
    let column = key.column
    let rows = UnsafeMutableBufferPointer(start: entries.base + task.start, count: task.end - task.start)
    let inversion: UInt64 = key.isDescending ? .max : 0
    task.isLoaded = true
    switch task.part {
    case .nullFlag:
      for index in 0..<rows.count { rows[index].word = column.isNull(at: rows[index].row) == key.nullsFirst ? 0 : 1 }
    case .value(let start) where column.type.hasBytes:
      let offset = start + Self.commonLength(of: rows, in: column, from: start)
      task.part = .value(offset: offset)
      for index in 0..<rows.count {
        rows[index].word = Self.piece(of: Self.string(column, rows[index].row), at: offset) ^ inversion
      }
    case .value:
      // Inverting the sign bit turns the signed order into the unsigned one.
      let mask = inversion ^ (1 << 63)
      let isFloat = column.type == .float
      for index in 0..<rows.count {
        let word = column.words[rows[index].row]
        rows[index].word = UInt64(bitPattern: isFloat ? FloatOrder.key(word) : word) ^ mask
      }
    }
  }

  private typealias Text = (start: UnsafeRawPointer, length: Int)

  @inline(__always) private static func string(_ column: ColumnView, _ row: Int) -> Text {
    let start = column.arena + ByteSpan.offset(column.words[row])
    let length = ByteSpan.length(column.words[row])
    return (start, column.type == .padded ? ByteSpan.unpaddedLength(start, length) : length)
  }

  /// Reads eight bytes, which may include slack, so that the first is the most significant.
  @inline(__always) private static func word(of string: Text, at offset: Int) -> UInt64 {
    UInt64(bigEndian: string.start.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
  }

  /// The bytes are filled up with zeros. The length then distinguishes a string from a longer one that continues with zeros.
  @inline(__always) private static func piece(of string: Text, at offset: Int) -> UInt64 {
    let length = min(UInt64(truncatingIfNeeded: string.length &- offset), continuedLength)
    let kept = ~(UInt64.max &>> (8 &* min(length, UInt64(pieceBytes))))
    return (word(of: string, at: offset) & kept) | length
  }

  /// Returns the number of bytes from an offset on that all strings share. They would waste the words.
  private static func commonLength(of rows: UnsafeMutableBufferPointer<Entry>, in column: ColumnView, from offset: Int)
    -> Int
  {
    let first = string(column, rows[0].row)
    var end = first.length
    for index in 1..<rows.count {
      let other = string(column, rows[index].row)
      end = min(end, other.length)
      var position = offset
      while position < end {
        let difference = word(of: first, at: position) ^ word(of: other, at: position)
        if difference != 0 { end = min(end, position &+ difference.leadingZeroBitCount >> 3) }
        position &+= 8
      }
      if end == offset { break }
    }
    return end - offset
  }

  // MARK: Sorting by one word

  private func sortByWords(_ task: Task) {
    let rows = entries.base + task.start
    let count = task.end - task.start
    var differences: UInt64 = 0
    for index in 1..<count { differences |= rows[index].word ^ rows[0].word }
    guard differences != 0 else { return advance(task, start: task.start, end: task.end) }
    guard count > Self.insertionRowsMax else { return finish(task, start: task.start, end: task.end) }
    distribute(rows, count: count, shift: UInt64(max(0, 56 - differences.leadingZeroBitCount)))
    let ends = bucketEnds.base
    var start = task.start
    for digit in 0..<256 {
      let end = task.start &+ ends[digit]
      if end &- start > Self.insertionRowsMax {
        tasks.append(Task(start: start, end: end, key: task.key, part: task.part, isLoaded: true))
      } else if end &- start > 1 {
        finish(task, start: start, end: end)
      }
      start = end
    }
  }

  /// A counting sort by one byte of the words. It leaves the end of each byte's rows in `bucketEnds`.
  private func distribute(_ rows: UnsafeMutablePointer<Entry>, count: Int, shift: UInt64) {
    bucketEnds.resize(to: 256)
    scratch.resize(to: 0)
    scratch.resize(to: count)
    let positions = bucketEnds.base
    let copy = scratch.base
    positions.initialize(repeating: 0, count: 256)
    for index in 0..<count {
      copy[index] = rows[index]
      positions[Int(UInt8(truncatingIfNeeded: rows[index].word &>> shift))] &+= 1
    }
    var total = 0
    for digit in 0..<256 {
      let size = positions[digit]
      positions[digit] = total
      total &+= size
    }
    for index in 0..<count {
      let position = positions + Int(UInt8(truncatingIfNeeded: copy[index].word &>> shift))
      rows[position.pointee] = copy[index]
      position.pointee &+= 1
    }
  }

  /// Sorts a few of a task's rows by insertion, and continues with each run of equal words.
  private func finish(_ task: Task, start: Int, end: Int) {
    let rows = entries.base
    for index in start + 1..<end {
      let entry = rows[index]
      var position = index
      while position > start, rows[position &- 1].word > entry.word {
        rows[position] = rows[position &- 1]
        position &-= 1
      }
      rows[position] = entry
    }
    var runStart = start
    for index in start + 1...end where index == end || rows[index].word != rows[runStart].word {
      if index &- runStart > 1 { advance(task, start: runStart, end: index) }
      runStart = index
    }
  }
}
