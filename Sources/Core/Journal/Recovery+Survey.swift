/// An intact block found outside the chain.
struct Sighting: Equatable {
  let file: UInt32
  let header: BlockHeader
  let held: [BlockSummary]

  init(file: UInt32, _ block: BlockView) {
    self.file = file
    header = block.header
    held = (try? block.summaries()) ?? []
  }
}

/// A file that holds a segment of this journal, live or not.
struct FoundSegment {
  let file: JournalFile
  let use: UInt64
  /// The first block; nil if it is corrupt.
  let head: Sighting?
  /// If the first block is corrupt, the later intact blocks with the same use number.
  let strays: [Sighting]
  /// The last sequence in this segment that a later start block accepted.
  var limit = UInt64.max

  /// The file size that the blocks record; zero if none records it.
  var recordedBytes: UInt64 { ([head].compactMap { $0 } + strays).map(\.header.segmentBytes).max() ?? 0 }
  var firstSequence: UInt64 { head?.header.sequence ?? strays.first?.header.sequence ?? 0 }
  /// Whether the segment lies entirely past an end recorded by a start block, and so can never be part of the log
  /// again.
  var isDead: Bool { firstSequence > limit }
}

/// The segments in order of use number, with the ends that start blocks record.
struct Survey {
  let files: [JournalFile]
  private(set) var segments: [FoundSegment] = []

  init(_ files: [JournalFile], window: SegmentWindow, identity: JournalIdentity) throws(JournalError) {
    self.files = files
    for file in files {
      if let found = try Self.survey(at: file, window: window, identity: identity) { segments.append(found) }
    }
    segments.sort { ($0.use, $0.firstSequence) < ($1.use, $1.firstSequence) }
    setLimits()
    for (one, other) in zip(segments, segments.dropFirst()) where one.use == other.use {
      throw .damage(
        JournalDamage(
          kind: .malformed, file: other.file.file, offset: 0, sequence: other.firstSequence, held: nil))
    }
  }

  /// The position of the segment at which replay starts.
  var firstPosition: Int {
    let from = replayFrom
    return segments.firstIndex { !$0.isDead && $0.use >= from } ?? segments.count
  }

  /// Returns whether no segment after `position` is missing. If one is, replay may have to restart after it.
  func isWhole(from position: Int) -> Bool {
    let uses = segments[position...].map(\.use)
    return zip(uses, uses.dropFirst()).allSatisfy { $0 + 1 == $1 }
  }

  /// Returns the position of the next segment at which replay could start.
  func position(after position: Int) -> Int? {
    guard position < segments.count else { return nil }
    return segments[(position + 1)...].firstIndex { !$0.isDead && $0.head != nil }
  }

  private mutating func setLimits() {
    var limit = UInt64.max
    for position in segments.indices.reversed() {
      segments[position].limit = limit
      if let head = segments[position].head?.header, head.kind == .start, !segments[position].isDead {
        limit = head.sequence - 1
      }
    }
  }

  private static func survey(
    at file: JournalFile, window: SegmentWindow, identity: JournalIdentity
  ) throws(JournalError) -> FoundSegment? {
    switch try window.block(of: file, at: 0, ahead: 0) {
    case .success(let block):
      try admit(block.header, file: file, identity: identity)
      if block.header.offset == 0 {
        return FoundSegment(file: file, use: block.header.use, head: Sighting(file: file.file, block), strays: [])
      }
    case .failure(.version(let version)): throw .unknownVersion(file: file.file, version: version)
    case .failure: break
    }
    var strays = try sightings(in: file, from: 4096, window: window, identity: identity)
    guard let use = strays.map(\.header.use).max() else { return nil }
    strays.removeAll { $0.header.use != use }
    return FoundSegment(file: file, use: use, head: nil, strays: strays)
  }

  /// Rejects a block from another directory or lane, or whose boot number is not below the current one.
  private static func admit(
    _ header: BlockHeader, file: JournalFile, identity: JournalIdentity
  ) throws(JournalError) {
    guard header.directory == identity.directory, header.lane == identity.lane else {
      throw .foreign(file: file.file, directory: header.directory, lane: header.lane)
    }
    guard header.boot < identity.boot else { throw .bootNotRaised(file: file.file, found: header.boot) }
  }

  /// Returns all intact blocks from `offset` on, checking every page. Client data inside a block can look like a block,
  /// so blocks with another directory id are ignored.
  static func sightings(
    in file: JournalFile, from offset: UInt64, window: SegmentWindow, identity: JournalIdentity
  ) throws(JournalError) -> [Sighting] {
    var found: [Sighting] = []
    var at = offset
    while at + UInt64(JournalFormat.pageBytes) <= file.bytes {
      if case .success(let block) = try window.block(of: file, at: at), block.header.offset == at,
        block.header.directory == identity.directory, block.header.lane == identity.lane
      {
        try admit(block.header, file: file, identity: identity)
        found.append(Sighting(file: file.file, block))
        at += UInt64(block.bytes.count)
      } else {
        at += UInt64(JournalFormat.pageBytes)
      }
    }
    return found
  }

  /// The use number at which replay starts: the highest oldest live segment recorded by a block that is known to be
  /// durable.
  private var replayFrom: UInt64 {
    let heads = segments.filter { !$0.isDead }.flatMap { [$0.head].compactMap { $0?.header } + $0.strays.map(\.header) }
    let durable = heads.map(\.watermark).max() ?? 0
    return heads.filter { $0.kind == .start || $0.sequence <= durable }.map(\.oldestUse).max() ?? 0
  }
}
