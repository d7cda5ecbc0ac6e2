import DequeModule
import FSPrimitives
import FSRaft

// Recovery of the log at startup. The overview in Journal.swift explains the fields of a block.
//
// 1. Survey: read the first block of every file to get the use numbers and the start blocks. If a file's first block is
//    corrupt, search the file for later intact blocks.
// 2. A start block identifies the last block that its recovery accepted. Segments with lower use numbers are read only
//    up to that block, and those entirely past it are dead.
// 3. Replay: follow the chain from the segment that durable blocks record as the oldest live one. If a damaged segment
//    turns out to be older than the oldest live one, restart replay after it.
// 4. Classify the end of the chain. It is damage if the watermark of an intact block with the same or a newer use
//    number covers the missing block, or if a start block identifies that block or a later one. Otherwise it is a torn
//    tail.
// 5. No block can show that a later block is missing, so check the files. The next file recorded by the last block must
//    exist, every file must have its segment's size, and the last startup recorded outside the log must be in the log.
// 6. Search the files without a live segment too, because a newer segment may have lost only its first block.
// 7. Entries may appear twice if they were copied forward to free a segment (Recovery+Carry.swift).
//
// Recovery changes nothing on disk. The next `Journal` first writes a start block in a new segment.
//
// Files are read in large chunks with read-ahead (`SegmentWindow`). Only the newest entries are cached in memory, up to
// a limit (`CachedEntries`); for the others, only the location is kept.

/// The hard state and applied index in a shard's durable checkpoint.
package struct ShardCheckpoint: Equatable, Sendable {
  package var shard: ShardID
  package var appliedIndex: LogIndex
  package var hardState: HardState?
  package init(shard: ShardID, appliedIndex: LogIndex, hardState: HardState?) {
    self.shard = shard
    self.appliedIndex = appliedIndex
    self.hardState = hardState
  }
}

/// A location at which the log differs from what was durably written.
package struct JournalDamage: Equatable, Sendable {
  package enum Kind: Equatable, Sendable {
    /// A later block shows that this block was durable, but it is missing or fails its checksum.
    case lostBlock
    /// The checksum matches, but a record is invalid or leaves a gap in a shard's entries.
    case malformed
    /// A shard's log starts after its checkpoint or ends before it.
    case lostEntries
    /// The file was truncated at this offset, before the end of its segment.
    case shortFile
    /// The log records this file as its next segment, but the file does not exist.
    case missingFile
    /// A startup is known to have written its start block to this file, but the log ends before that block.
    case missingStart
  }
  package var kind: Kind
  package var file: UInt32
  package var offset: UInt64
  /// The sequence of the expected block.
  package var sequence: UInt64
  /// The summary of the block's contents, if a later block has one.
  package var held: [GroupSummary]?
}

/// The reason why a journal could not be opened. Nothing was changed.
package enum JournalError: Error, Equatable, Sendable {
  case damage(JournalDamage)
  /// The file belongs to another data directory or lane.
  case foreign(file: UInt32, directory: UInt64, lane: LaneID)
  case unknownVersion(file: UInt32, version: UInt16)
  /// The current boot number is not greater than the one found in the log.
  case bootNotRaised(file: UInt32, found: UInt64)
  case unreadable(file: UInt32, offset: UInt64, errno: Int32)
}

package struct RecoveredShard: Equatable, Sendable {
  package var shard: ShardID
  /// The newer of the hard states in the log and the checkpoint.
  package var hardState: HardState
  /// The oldest entry in the log, or the index after the checkpoint when there is none.
  package var logStart: LogIndex
  package var lastIndex: LogIndex
  /// The position above the checkpoint after which the log restarted. The checkpoint also holds a snapshot through this
  /// position, which must replace the shard's state.
  package var installed: LogPosition?
  /// The last entry taken during replay, or the checkpoint's index if none was.
  package var taken: LogIndex
  /// The latest position in a commit record. It may be before `taken`, and the log may not contain it.
  package var committed: LogPosition
  /// The last position of a partly lost log, whose entries are not returned in `entries`. The replica has only its
  /// checkpoint, but has promised to hold the log through this position.
  package var lostThrough: LogPosition?
  /// The readable entries of the lost log, with gaps and within the byte limit.
  package var salvagedEntries: [Entry] = []
  /// The contiguous tail of the entries after `taken`, within the byte limit.
  package var entries: [Entry]
  /// The term boundaries and configuration entries among all entries after the checkpoint, cached or not.
  package var terms: [TermStart]
  package var configurations: [Entry]
}

/// The location of the first bad block that a crash left after the end of the log, for reporting.
package struct TornTail: Equatable, Sendable {
  package var file: UInt32
  package var offset: UInt64
}

package struct RecoveredJournal {
  /// The shards in id order, including those known only from a checkpoint.
  package var shards: [RecoveredShard]
  /// The last block accepted; sequence zero in a new journal.
  package var accepted: StartPayload
  package var oldestUse: UInt64
  package var nextUse: UInt64
  package var blockCount: UInt64
  package var recordCount: UInt64
  package var bytesReplayed: UInt64
  /// Set if an intact or torn block followed the end of the log.
  package var tornTail: TornTail?
  /// The lost blocks that were skipped.
  package var losses: [JournalDamage]

  /// The log holds entries of a shard that the checkpoint does not have. The previous checkpoint may still need them.
  var hasDroppedShards: Bool
  var shardTable: ShardTable
  var segments: SegmentTable
  var files: FilePool
  var recent: Deque<EncodedSummary>

  package var segmentCount: Int { segments.count }
}

/// Recovers the journal of `identity`. It is synchronous and changes nothing on disk.
///
/// - Parameters:
///   - checkpoints: Each shard's durable checkpoint. Entries that it covers are indexed but not returned.
///   - opened: The last startup that is known, from outside the log, to have written its start block.
///   - entriesBytesMax: The maximum cost of the entries returned per shard. Older entries are only indexed.
///   - skipsLostBlocks: Whether to continue past a lost block if later blocks summarize it. The affected groups
///     lose their logs.
///   - take: Receives each entry that the log marks as committed, once and in order, while later entries are still
///     being read. It returns false to decline that entry and all later ones. Discard its work if recovery throws.
package func recoverJournal(
  _ source: any JournalSource, identity: JournalIdentity, checkpoints: [ShardCheckpoint], opened: OpenedStart? = nil,
  entriesBytesMax: Int = .max, skipsLostBlocks: Bool = false, take: ((ShardID, Entry) -> Bool)? = nil
) throws(JournalError) -> RecoveredJournal {
  let window = SegmentWindow(source)
  let files = source.files.sorted { $0.file < $1.file }
  let survey = try Survey(files, window: window, identity: identity)
  var firstError: JournalError?
  var from = survey.firstPosition
  while true {
    var replay = Replay(
      identity: identity, checkpoints: checkpoints, entriesBytesMax: entriesBytesMax, skipsLostBlocks: skipsLostBlocks,
      take: survey.isWhole(from: from) ? take : nil)
    do throws(JournalError) {
      try replay.walk(survey, from: from, window: window)
      try replay.checkFiles(survey, opened: opened)
      return try replay.result(survey, window: window)
    } catch {
      // Damage does not matter in a segment that later blocks record as freed, so retry without that segment.
      guard case .damage = error, !replay.hasTaken, let next = survey.position(after: replay.failedAt ?? from) else {
        throw firstError ?? error
      }
      firstError = firstError ?? error
      from = next
    }
  }
}
