import FSSQLStorage
import FSSQLTypes
import FSVectors

/// Changes of rows, numbered in the order in which they were appended. Beyond `spillBytes` they move to a temporary file.
///
///     0                        spilledCount        count
///     │ part │ part │ ... │ part │     recent      │
///
/// A part is a block of the file. Truncating the log only forgets parts, or the end of one, so the file is never rewritten.
package final class EventLog {
  package struct Event {
    /// The position of the event's trigger in a list that the log's owner keeps.
    package var trigger: Int
    package let old: [Datum]?
    package let new: [Datum]?

    package init(trigger: Int, old: [Datum]?, new: [Datum]?) {
      self.trigger = trigger
      self.old = old
      self.new = new
    }

    fileprivate var byteCount: Int {
      var bytes = 96
      for value in old ?? [] { bytes += value.byteCount }
      for value in new ?? [] { bytes += value.byteCount }
      return bytes
    }
  }

  private var recent: [Event] = []
  private var recentBytes = 0
  private var memory: MemoryReservation?
  private var file: SpillFile?
  private var parts: [(block: Int, firstEvent: Int)] = []
  private var spilledCount = 0
  /// The part that was read last.
  private var page: (events: Range<Int>, vectors: [Vector])?

  private static let unreservedBytesMax = 4 << 10
  private static let recentBytesMax = 8 << 20

  package init() {}

  package var count: Int { spilledCount + recent.count }

  /// Throws 53200 or 53100.
  package func append(_ event: Event, _ environment: any StorageEnvironment) throws {
    recent.append(event)
    recentBytes += event.byteCount
    guard recentBytes > Self.unreservedBytesMax else { return }
    if environment.spillDirectory != nil, recentBytes > min(environment.spillBytes, Self.recentBytesMax) {
      try spill(environment)
    }
    if memory == nil { memory = MemoryReservation(environment.memory) }
    try memory?.resize(to: recentBytes)
  }

  /// After an error, the events are still in memory. The file may then have further rows, to which no part refers.
  private func spill(_ environment: any StorageEnvironment) throws {
    let file = try file ?? SpillFile(environment)
    self.file = file
    try file.flush()
    let firstBlock = file.blockCount
    let vectors = [Vector](width: 3)
    for event in recent {
      vectors[0].append(.integer(event.trigger))
      vectors[1].append(event.old.map { Datum.list($0, of: .unknown) } ?? .null)
      vectors[2].append(event.new.map { Datum.list($0, of: .unknown) } ?? .null)
    }
    try file.append(Rows(count: recent.count), of: vectors)
    try file.flush()
    for block in firstBlock..<file.blockCount {
      parts.append((block, spilledCount))
      spilledCount += file.rowCount(ofBlock: block)
    }
    recent = []
    recentBytes = 0
  }

  /// Throws 58030 or XX001.
  package func event(at number: Int) throws -> Event {
    guard number < spilledCount else { return recent[number - spilledCount] }
    let (events, vectors) = try page(containing: number)
    let row = number - events.lowerBound
    func values(_ list: Datum) -> [Datum]? { list.isNull ? nil : list.array.elements }
    return Event(trigger: Int(vectors[0][row].int), old: values(vectors[1][row]), new: values(vectors[2][row]))
  }

  private func page(containing number: Int) throws -> (events: Range<Int>, vectors: [Vector]) {
    if let page, page.events.contains(number) { return page }
    guard let file, let position = parts.lastIndex(where: { $0.firstEvent <= number }) else {
      preconditionFailure("a spilled event is in a part of the file")
    }
    let end = position + 1 < parts.count ? parts[position + 1].firstEvent : spilledCount
    let loaded = (events: parts[position].firstEvent..<end, vectors: [Vector](width: 3))
    _ = try file.read(block: parts[position].block, into: loaded.vectors)
    page = loaded
    return loaded
  }

  /// Keeps only the first events.
  package func truncate(to kept: Int) {
    while count > kept, let last = recent.popLast() { recentBytes -= last.byteCount }
    memory?.shrink(to: recentBytes)
    guard kept < spilledCount else { return }
    parts.removeAll { $0.firstEvent >= kept }
    spilledCount = kept
    page = nil
  }
}
