import FSPrimitives

// Classifying the end of the chain as a torn tail or as damage.

extension Replay {
  /// Distinguishes a torn tail from damage. Throws if a durable block is missing, and stores the intact blocks after it
  /// in `evidence`.
  mutating func checkEnd(
    _ end: ChainEnd, survey: Survey, window: SegmentWindow, evidence: inout [Sighting]
  ) throws(JournalError) {
    let segment = survey.segments[end.segment]
    let later = survey.segments[(end.segment + 1)...].filter { !$0.isDead }
    evidence = later.flatMap { ($0.head.map { [$0] } ?? []) + $0.strays }
    let following = end.offset + UInt64(JournalFormat.pageBytes)
    evidence += try Survey.sightings(in: segment.file, from: following, window: window, identity: identity)
    for other in later {
      evidence += try Survey.sightings(in: other.file, from: 4096, window: window, identity: identity)
    }
    evidence.removeAll { $0.header.use < segment.use || $0.header.sequence < expected }
    #if PLANTED_BUGS
      if PlantedBug.damageAsTornTail.isPlanted { return }
    #endif
    let headless = later.first { $0.head == nil }
    let isHere = try beginsBlock(segment, at: end.offset, window: window)
    guard segment.limit != .max || evidence.contains(where: { $0.header.watermark >= expected }) else {
      if isHere || !evidence.isEmpty { tornTail = TornTail(file: segment.file.file, offset: end.offset) }
      return
    }
    if let headless, !isHere { throw lost(in: headless.file.file, at: 0, evidence) }
    throw lost(in: segment.file.file, at: end.offset, evidence)
  }

  /// Returns whether the bytes look like a block of this segment, even a corrupt one.
  private func beginsBlock(
    _ segment: FoundSegment, at offset: UInt64, window: SegmentWindow
  ) throws(JournalError) -> Bool {
    guard let page = try window.bytes(of: segment.file, at: offset, count: 4096, ahead: 0) else { return false }
    return BlockPrefix(page) != nil && read64(page, 40) == segment.use
  }

  func lost(in file: UInt32, at offset: UInt64, _ evidence: [Sighting]) -> JournalError {
    let held = evidence.lazy.flatMap(\.held).first { $0.sequence == expected }?.groups
    return .damage(JournalDamage(kind: .lostBlock, file: file, offset: offset, sequence: expected, held: held))
  }
}
