import Primitives
import Raft
import Store
import Tables

// Pages that the next commands will miss, ordered together: a disk reads many in hardly more time than one.

extension Node {
  /// Pages on their way at most because of this, and commands that are looked at in one go.
  private static let pagesAheadMax = 64
  private static let commandsAheadMax = 1024

  /// Applying waits for a page at `cursor` of `entry`. Looks at the commands behind, each once, as far as they are in memory;
  /// and at a part of a staged batch whenever it waits.
  func loadAhead(_ replica: Replica, _ entry: Entry, _ cursor: EntryCursor) {
    guard pages.count <= Self.pagesAheadMax / 2 else { return }
    var ahead = replica.ahead ?? (entry.index, cursor)
    if (ahead.index, ahead.cursor.ordinal) < (entry.index, cursor.ordinal) { ahead = (entry.index, cursor) }
    do throws(DecodeError) {
      try loadPages(at: cursor, replica, if: ShardMachine.runsPart)
      for _ in 0..<Self.commandsAheadMax where pages.count < Self.pagesAheadMax {
        guard try advance(replica, &ahead) else { break }
        try loadPages(at: ahead.cursor, replica) { !ShardMachine.runsPart($0) }
      }
    } catch {
      // Applying will meet the same and say so.
    }
    replica.ahead = ahead
  }

  private func loadPages(
    at cursor: EntryCursor, _ replica: Replica, if isWanted: (UnsafeRawBufferPointer) -> Bool
  ) throws(DecodeError) {
    let command = try cursor.current()
    cursor.payload.withBytes { payload in
      let bytes = UnsafeRawBufferPointer(rebasing: payload[command])
      guard isWanted(bytes) else { return }
      for missing in replica.machine.missingPages(for: bytes, store: store) {
        load(missing, for: .shard(replica.shard))
      }
    }
  }

  /// To the next command, over the ends of entries. False when no more is in memory.
  private func advance(_ replica: Replica, _ place: inout (index: LogIndex, cursor: EntryCursor)) throws(DecodeError)
    -> Bool
  {
    if !place.cursor.isAtEnd { try place.cursor.advance() }
    while place.cursor.isAtEnd {
      guard let next = replica.committedEntry(place.index.next) else { return false }
      place.index = next.index
      if next.kind == .command { place.cursor = try EntryCursor(next.payload) }
    }
    return true
  }
}
