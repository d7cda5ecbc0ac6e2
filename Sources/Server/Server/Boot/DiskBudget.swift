import FSJournal
import FSNode
import FSStore

/// Divides `disk-limit` between the log and the page file.
///
/// The log gets at most a quarter, in at least 16 segments, plus one segment so that a node with a full log can start.
/// Pages get the rest. Both shares are fixed at startup, so neither can take the space that the other needs to recover
/// from a shortage. The lanes pool their shares for pages (`SharedDiskPool`).
struct DiskBudget: Equatable {
  static let minimumLimit: UInt64 = 256 << 20
  /// The step by which a small page file grows. With the segment size, it determines the size of an empty node.
  static let growPages: UInt32 = 256
  /// The values of `log-limit`. A segment of the smallest log still holds the largest entry.
  static let logLimitRange: ClosedRange<UInt64> = 32 << 20...2 << 30
  private static let logBytesRange: ClosedRange<UInt64> = 64 << 20...1 << 30
  /// Lanes divide the largest log between them, but each gets at least this much if `disk-limit` allows it.
  private static let laneLogBytesMin: UInt64 = 256 << 20
  private static let segmentBytesMax: UInt64 = 8 << 20
  /// The space needed in addition to the cached pages: the smallest log, and the reserves for writes, deletes and
  /// checkpoints.
  private static let overheadBytes: UInt64 = 192 << 20

  private(set) var logBytesMax = Self.logBytesRange.upperBound
  private(set) var pages = UInt32(DiskLedger.lanePagesMax)
  /// The largest useful page cache. A checkpoint may write the whole cache next to the existing pages.
  private(set) var cacheBytesMax = UInt64.max

  /// `limit` is the part of one of the node's `lanes`. `logLimit` replaces the size of the log that follows from both.
  init(limit: UInt64?, lanes: Int = 1, logLimit: UInt64? = nil) {
    while logBytesMax > Self.laneLogBytesMin, logBytesMax * UInt64(lanes) > Self.logBytesRange.upperBound {
      logBytesMax /= 2
    }
    logBytesMax = logLimit ?? logBytesMax
    guard let limit else { return }
    precondition(limit >= Self.minimumLimit, "the configuration has validated disk-limit")
    while logBytesMax > Self.logBytesRange.lowerBound, logBytesMax * 4 > limit { logBytesMax /= 2 }
    pages = UInt32(min((limit - logBytesMax - segmentBytes) / UInt64(Store.pageBytes), UInt64(pages)))
    cacheBytesMax = limit - Self.overheadBytes
  }

  /// Returns the limit of the page file of a lane beyond `cores`. The file may still have what the lane borrowed before the
  /// restart, and must take writes until its replicas have moved.
  func retiringPages(fileBytes: UInt64) -> UInt32 {
    let withFile = Int(fileBytes) / Store.pageBytes + Int(pages) / 8
    return max(pages, UInt32(min(withFile, DiskLedger.lanePagesMax)))
  }

  var segmentBytes: UInt64 { min(Self.segmentBytesMax, logBytesMax / 16) }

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
