import FSJournal
import FSPrimitives
import FSRing
import FSStore

/// Divides `disk-limit` between the log and the page file.
///
/// The log gets at most a quarter, in 16 segments, plus one segment so that a node with a full log can start. Pages get
/// the rest. Both shares are fixed at startup, so neither can take the space that the other needs to recover from a
/// shortage.
struct DiskBudget: Equatable {
  private static let segmentBytesRange: ClosedRange<UInt64> = 4 << 20...64 << 20
  private static let segments: UInt64 = 16
  /// The space needed in addition to the cached pages: the smallest log, and the reserves for writes, deletes and
  /// checkpoints.
  private static let overheadBytes: UInt64 = 192 << 20

  var segmentBytes = Self.segmentBytesRange.upperBound
  var pages: UInt32 = 64 << 20

  init(limit: UInt64?) {
    guard let limit else { return }
    while segmentBytes > Self.segmentBytesRange.lowerBound, segmentBytes * 4 * Self.segments > limit {
      segmentBytes /= 2
    }
    let log = segmentBytes * (Self.segments + 1)
    pages = UInt32(min((limit - min(limit, log)) / UInt64(Store.pageBytes), UInt64(pages)))
  }

  var logBytesMax: UInt64 { segmentBytes * Self.segments }

  /// Returns the minimum `disk-limit`. A checkpoint may write the whole page cache next to the existing pages.
  static func minimumLimit(memory: UInt64) -> UInt64 { memory + overheadBytes }

  var journal: JournalSettings {
    var settings = JournalSettings()
    settings.segmentBytes = segmentBytes
    settings.logBytesMax = logBytesMax
    settings.reserveBytes = logBytesMax / 8
    settings.segmentsReserved = 3
    settings.waitingBytesMax = Int(logBytesMax / 16)
    return settings
  }
}
