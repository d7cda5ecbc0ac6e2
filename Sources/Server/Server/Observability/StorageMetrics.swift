import FSNode
import FSPrimitives
import FSStore
import FSTables

/// The metrics of a lane's log, page file, checkpoints and scrubbing.
struct StorageMetrics {
  let node: Node
  let lane: LaneID
  let logFiles: LogFiles
  let pageFile: PageFile
  let encryption: Encryption?
  let keys: KeyRotator
  let checkpoints: CheckpointTimes
  let startedAt: Instant

  func addStorage(_ page: inout Exposition) {
    let journal = node.journalStatistics
    page.counter("journal_blocks_written_total", "Durable log writes.", journal.blocksWritten)
    page.counter("journal_bytes_written_total", "Bytes written to the log.", journal.bytesWritten)
    page.counter("journal_records_written_total", "Records written to the log.", journal.recordsWritten)
    page.counter(
      "journal_entries_relocated_total", "Entries rewritten so that an old segment could be freed.",
      journal.entriesCarried)
    page.histogram(
      "journal_write_seconds", "Latency of durable log writes.", by: "lane",
      [("\(lane.rawValue)", logFiles.writeTimes)])
    let store = node.storeStatistics
    page.gauge("store_pages", "Pages in the page file, up to the highest one in use.", UInt64(store.pages))
    page.gauge("store_pages_live", "Pages used by the current trees.", UInt64(store.livePages))
    page.gauge("store_pages_free", "Pages available for allocation.", UInt64(store.freePages))
    page.gauge("store_pages_resident", "Pages in memory.", UInt64(store.residentPages))
    page.gauge("store_pages_dirty", "Pages changed since the last checkpoint began.", UInt64(store.dirtyPages))
    page.gauge("store_frame_bytes", "Size of the page cache.", UInt64(store.frameBytes))
    let nearness = node.pageCache.nearness
    page.gauge(
      "store_numa_regions_sampled", "Page cache regions sampled for NUMA placement.", UInt64(nearness.resident))
    page.gauge("store_numa_regions_local", "Sampled regions on the CPU's local NUMA node.", UInt64(nearness.near))
    let disk = node.diskStatus
    page.gauge("disk_data_bytes", "Bytes of pages used by the current trees.", disk.data)
    page.gauge("disk_garbage_bytes", "Bytes of pages that only checkpoints still need.", disk.garbage)
    page.gauge("disk_free_bytes", "Free space in the page file.", disk.free)
    page.gauge("disk_log_bytes", "Total size of all log segments.", disk.log)
    page.gauge(
      "disk_limit_bytes", "Limit for page file and log together (setting disk-limit); 0 if unlimited.", disk.limit)
    if disk.limit > 0 {
      page.gauge(
        "lane_disk_quota_bytes", "The part of disk-limit that each lane holds for its page file.",
        by: [("lane=\"\(lane.rawValue)\"", UInt64(node.pageFileQuota * Store.pageBytes))])
    }
    let retained = node.retained
    page.gauge("history_versions", "Old row versions retained in the MVCC history.", retained.versions)
    page.gauge("history_bytes", "Bytes of keys and values in the MVCC history.", retained.versionBytes)
    page.gauge(
      "intent_bytes", "Bytes of stored writes and locks of transactions that are not resolved yet.", node.intentBytes)
    page.gauge("retained_change_bytes", "Bytes of changes retained for change feeds.", retained.changeBytes)
    page.gauge("snapshots_pinned", "Snapshots pinned by clients.", UInt64(node.pinnedSnapshotCount), across: .first)
    page.counter("pages_read_total", "Pages read from the page file.", pageFile.pagesRead)
    page.counter("pages_written_total", "Pages written to the page file.", pageFile.pagesWritten)
    page.gauge("encrypted", "1 if new data is encrypted on disk.", encryption?.isSealing ?? false ? 1 : 0, across: .min)
    page.gauge(
      "data_keys", "Data encryption keys of this directory, active and old.", encryption?.keyCount ?? 0, across: .max)
    keys.addMetrics(to: &page)
    addCheckpoints(&page)
    addScrubbing(&page)
  }

  private func addScrubbing(_ page: inout Exposition) {
    let statistics = node.statistics
    page.gauge("scrub_running", "1 while a scrub is running.", node.scrubStatus.state == .running ? 1 : 0, across: .max)
    page.counter("scrub_passes_total", "Completed scrub passes.", statistics.scrubPasses, across: .min)
    page.counter("scrub_pages_total", "Pages verified by scrubbing.", statistics.scrubbedPages)
    page.counter("scrub_bytes_total", "Bytes of pages and log verified by scrubbing.", statistics.scrubbedBytes)
    page.counter(
      "scrub_skipped_pages_total", "Pages skipped because they are about to be rewritten.", statistics.scrubSkippedPages
    )
    page.counter("scrub_damage_total", "Corruptions found by scrubbing.", statistics.scrubDamage)
    page.counter("scrub_rewritten_total", "Corrupt pages rewritten from memory.", statistics.scrubRewritten)
    page.seconds(
      "scrub_finished_uptime_seconds", "Uptime at which the last scrub pass finished; 0 if none has.", kind: "gauge",
      nanoseconds: uptime(at: node.scrubFinishedAt), across: .min)
  }

  private func addCheckpoints(_ page: inout Exposition) {
    page.histogram(
      "checkpoint_begin_seconds", "Duration of the event loop turns that started a checkpoint.", by: "lane",
      [("\(lane.rawValue)", checkpoints.turns)])
    page.histogram(
      "checkpoint_seconds", "Duration of checkpoints.", by: "lane",
      [("\(lane.rawValue)", checkpoints.durations)]
    )
    page.seconds(
      "checkpoint_begun_uptime_seconds", "Uptime at which the latest checkpoint started; 0 if none has.", kind: "gauge",
      nanoseconds: uptime(at: checkpoints.begunAt), across: .max)
    page.seconds(
      "checkpoint_finished_uptime_seconds", "Uptime at which a checkpoint last finished; 0 if none has.",
      kind: "gauge", nanoseconds: uptime(at: checkpoints.finishedAt), across: .max)
  }

  private func uptime(at time: Instant?) -> UInt64 { time.map { ($0 - startedAt).rawValue } ?? 0 }
}
