// Checks on the files themselves. A block can attest only to earlier blocks, so a truncated or missing file at the tail
// would otherwise look like the end of the log.

extension Replay {
  /// Throws if a file that may hold part of the log is missing or shorter than its segment.
  func checkFiles(_ survey: Survey, opened: OpenedStart?) throws(JournalError) {
    try checkSizes(survey)
    if let opened, boot < opened.boot { throw missing(.missingStart, opened.file) }
    if nextFile != 0, !survey.files.contains(where: { $0.file == nextFile }) { throw missing(.missingFile, nextFile) }
    if last == nil, let applied = checkpoints.map(\.appliedIndex).max(), applied > .zero {
      throw missing(.lostEntries, survey.files.first?.file ?? 1)
    }
  }

  private func missing(_ kind: JournalDamage.Kind, _ file: UInt32, at offset: UInt64 = 0) -> JournalError {
    .damage(JournalDamage(kind: kind, file: file, offset: offset, sequence: expected, held: nil))
  }

  /// Throws if a file was truncated. A segment file gets its name only at its full size, so a shorter file was
  /// truncated later. A file without an intact block has an unknown size. It must either be as long as the other
  /// segments and the minimum segment size, or be long enough to hold a first block, in which case it was never
  /// written. Such files are preallocated for startup, or remain after the segment size is changed.
  private func checkSizes(_ survey: Survey) throws(JournalError) {
    let others = survey.segments.map(\.recordedBytes).max() ?? 0
    let expected = others > 0 ? others : max(JournalFormat.segmentBytesMin, survey.files.map(\.bytes).max() ?? 0)
    for file in survey.files {
      let found = survey.segments.first { $0.file == file }
      let recorded = found?.recordedBytes ?? 0
      if recorded == 0, file.bytes >= JournalFormat.startSegmentBytes { continue }
      guard file.bytes < (recorded > 0 ? recorded : expected) else { continue }
      if let found, isObsolete(found) { continue }
      throw missing(.shortFile, file.file, at: file.bytes)
    }
  }

  /// Returns whether the segment is past an end recorded by a start block, or older than the oldest live segment.
  private func isObsolete(_ segment: FoundSegment) -> Bool { segment.isDead || segment.use < oldestUse }
}
