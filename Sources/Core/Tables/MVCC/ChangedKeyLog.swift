import FSEncoding
import FSPrimitives

/// The keys of the latest changes to the tables that caches follow (Docs/Decisions/0236).
///
/// The shards of a lane share one log, so its memory stays at about 1 MiB however many tables are followed. Each entry links to the
/// previous change of its table in its shard, and `ChangeTimes` has the link to the last one. Listing a table's changes therefore
/// visits no others. When the newer half of the log is full, it replaces the older half, and the links into that one become invalid.
final class ChangedKeyLog {
  /// Refers to a change.
  struct Link {
    /// Neither this change nor an earlier one is newer.
    let version: Timestamp
    /// The entries are numbered from 1.
    fileprivate var number = 0

    /// Stands for the changes through `version`, which the log does not have.
    init(unloggedThrough version: Timestamp) { self.version = version }
  }

  private struct Half {
    let firstNumber: Int
    var entries: [(previous: Link, keyEnd: Int)] = []
    var keys: [UInt8] = []

    func entry(_ number: Int) -> (previous: Link, key: [UInt8])? {
      let position = number - firstNumber
      guard entries.indices.contains(position) else { return nil }
      let keyStart = position == 0 ? 0 : entries[position - 1].keyEnd
      return (entries[position].previous, Array(keys[keyStart..<entries[position].keyEnd]))
    }
  }

  private var older = Half(firstNumber: 1)
  private var newer = Half(firstNumber: 1)

  /// The limits of each half.
  static var entriesMax: Int { 8_192 }
  private static var keyBytesMax: Int { 256 << 10 }

  /// Adds the change that follows `previous`, and returns the link to it.
  func append(_ key: UnsafeRawBufferPointer, at version: Timestamp, after previous: Link) -> Link {
    if newer.entries.count == Self.entriesMax || newer.keys.count + key.count > Self.keyBytesMax {
      older = newer
      newer = Half(firstNumber: older.firstNumber + older.entries.count)
    }
    var link = Link(unloggedThrough: max(version, previous.version))
    link.number = newer.firstNumber + newer.entries.count
    newer.keys.appendBytes(key)
    newer.entries.append((previous, newer.keys.count))
    return link
  }

  /// Returns the keys of `last` and of the changes before it that are newer than `timestamp`, newest first. Returns nil if there are
  /// more than `countMax`, or if the log lacks one.
  func keys(through last: Link, after timestamp: Timestamp, countMax: Int) -> [[UInt8]]? {
    var keys: [[UInt8]] = []
    var link = last
    while link.version > timestamp {
      guard keys.count < countMax, let entry = newer.entry(link.number) ?? older.entry(link.number) else { return nil }
      keys.append(entry.key)
      link = entry.previous
    }
    return keys
  }
}
