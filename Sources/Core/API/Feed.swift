import FSEncoding
import FSPrimitives
import FSSchema
import FSTables

/// A call to the change feeds of the node that receives it (Docs/Decisions/0051).
package enum FeedCall: Equatable, Sendable {
  /// Returns the first page of a feed.
  case open(FeedOptions)
  /// Returns the next page, after waiting for about a second if nothing happens. Repeating the call is safe.
  case next(FeedCursor)
  /// Creates a named subscription for one table, or for all. For a slot's subscription, repeating the call is safe.
  case subscribe(name: String, table: String?, owner: String, coversDatabase: Bool = false)
  /// Starts a named subscription again at the present, on the table that has replaced its own.
  case resubscribe(name: String, table: String, coversDatabase: Bool = false)
  /// Makes the subscriptions of a table cover its database, whose shards are then capturing. Repeating the call is safe.
  case coverDatabase(of: TableID)
  /// Lists the named subscriptions of one user.
  case listSubscriptions(owner: String)
  /// Returns the `BacklogSize` of a named subscription after a timestamp. It fails as a feed from there would if changes are gone.
  case measure(subscription: String, after: Timestamp)

  package var isWrite: Bool {
    switch self {
    case .subscribe, .resubscribe, .coverDatabase: true
    case .open, .next, .listSubscriptions, .measure: false
    }
  }

  package var isForWatchers: Bool {
    switch self {
    case .open(let options): !options.selections.isEmpty
    case .next(let cursor): cursor.isForWatchers
    case .subscribe, .resubscribe, .coverDatabase, .listSubscriptions, .measure: false
    }
  }
}

/// The stored bytes of the changes that a consumer has yet to confirm. They have the old and the new version of each row and index
/// entry. The shards estimate them from the pages of their change indexes.
package struct BacklogSize: Equatable, Sendable {
  package private(set) var bytes: UInt64 = 0
  /// What the fullest shard can still take before `change-retention-size` discards changes. Negative if that is imminent.
  package private(set) var safeBytes: Int64

  package init(limit: UInt64) { safeBytes = Int64(clamping: limit) }

  package mutating func add(shardBytes: UInt64, limit: UInt64) {
    bytes &+= shardBytes
    safeBytes = min(safeBytes, Int64(clamping: limit) - Int64(clamping: shardBytes))
  }

  /// The body of a reply, which never leaves its node.
  package var encoded: [UInt8] {
    var writer = ByteWriter()
    writer.write(bytes)
    writer.write(safeBytes)
    return writer.bytes
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    bytes = try reader.read()
    safeBytes = try reader.read()
  }
}

/// The rows that a watcher asks for, not yet checked against the table (Docs/Decisions/0218).
package enum KeySelection: Equatable, Sendable {
  /// One key, in the form of a path.
  case key([UInt8])
  /// The rows within the bounds of a scan.
  case range(ScanQuery)
}

package struct FeedOptions: Equatable, Sendable {
  /// With neither a table nor a subscription, the feed has all tables.
  package var table: String?
  package var subscription: String?
  /// The feed starts after this timestamp. The default is the subscription's cursor, or else the present.
  package var after: Timestamp?
  /// Whether the feed starts with the current rows. `after` must then be nil.
  package var startsWithSnapshot = false
  /// If false, the feed ends once it has returned what was committed before it began.
  package var follows = true
  /// See `FeedCursor.isForLink`.
  package var isForLink = false
  /// Owns the pinned snapshot, and a new temporary subscription.
  package var user = ""
  /// The keys of the feed's watchers, which a session converts to `FeedPage.ranges`. The feed still has all changes of its table.
  package var selections: [KeySelection] = []
  /// If set, the snapshot has only these rows. Each span has one of the feed's tables.
  package var snapshotSpans: [ChangeSpan]?
  /// If a session has set these, they become `FeedCursor.table` and `FeedCursor.members`.
  package var anchor: TableID?
  package var members: FeedMembers?
  /// See `FeedCursor.hashesWatchedKeys`.
  package var hashesWatchedKeys = false

  package init(table: String? = nil, subscription: String? = nil, after: Timestamp? = nil, snapshot: Bool = false) {
    (self.table, self.subscription, self.after, startsWithSnapshot) = (table, subscription, after, snapshot)
  }
}

/// The stored tables that hold the rows of a feed's table, if that is partitioned or has got other storage (Docs/Decisions/0339). A
/// session finds them in SQL's catalog, and checks them again after the first page of each round.
package struct FeedMembers: Equatable, Sendable {
  /// Sorted.
  package var tables: [TableID]
  /// The last timestamp at which these tables hold the rows. No round passes it. Nil if no later change is known.
  package var through: Timestamp?
  /// The version of SQL's catalog in which they were found.
  package var catalogVersion: [UInt8]?

  package init(_ tables: [TableID] = [], through: Timestamp? = nil, catalogVersion: [UInt8]? = nil) {
    self.tables = tables
    self.through = through
    self.catalogVersion = catalogVersion
  }
}

/// The position of a feed. Only the node that returned it can continue from it; any other needs a checkpoint.
package struct FeedCursor: Equatable, Sendable {
  /// The changes between two checkpoints, or the rows of the snapshot, as far as they have not been returned.
  package struct Round: Equatable, Sendable {
    package struct Part: Equatable, Sendable {
      package var span: ChangeSpan
      /// See `ChangeRequest.Action.read`.
      package var from: [UInt8]

      package init(_ span: ChangeSpan, from: [UInt8] = []) { (self.span, self.from) = (span, from) }
    }

    /// The round's checkpoint.
    package var through: Timestamp
    package var isSnapshot = false
    /// Never empty. The last one is not earlier than `through`.
    package var marks: [TimeMark]
    /// Returned in this order.
    package var created: [TableID] = []
    package var parts: [Part] = []
    package var dropped: TableID?

    package init(through: Timestamp, marks: [TimeMark]) { (self.through, self.marks) = (through, marks) }
  }

  /// Nil stands for all tables.
  package var table: TableID?
  /// If set, the feed reads these instead of `table`, and its subscription covers that table's database.
  package var members: FeedMembers?
  package var subscription: String?
  /// See `FeedOptions.user`.
  package var user = ""
  /// A standby's feed has idempotency records, and a round ends at each new table.
  package var isForLink = false
  /// Whether the feed serves watches, which apply row-level security where other feeds are refused.
  package var isForWatchers = false
  /// Whether the watchers' ranges are those of a hashed table. Their encoding stays the same when the table gets other storage.
  package var hashesWatchedKeys = false
  /// A feed that does not follow ends at the first checkpoint from `end` on.
  package var follows = true
  package var end: Timestamp?
  /// The last checkpoint.
  package var after = Timestamp.zero
  package var round: Round?
  /// When the next round may begin, and when a checkpoint is due although nothing has changed.
  package var pollAt = Instant.zero
  package var checkpointAt = Instant.zero
  /// When the temporary subscription and the pinned snapshot have to be renewed.
  package var renewAt = Instant.zero
  package var pinAt = Instant.zero
  /// The rest of a page whose large values did not fit in one reply. The next call returns it again. The changes after
  /// its own cursor's checkpoint must be retained until then, because they may have chunks of those values.
  package var backlog: FeedPage?

  package init() {}

  /// The stored tables that the feed reads. Nil stands for all.
  package var storedTables: [TableID]? { members?.tables ?? table.map { [$0] } }
}

/// One line of a change feed. Each has a timestamp, and a wall-clock time that is at most about a second later.
package enum FeedEvent: Sendable {
  case created(Table, TimeMark)
  case dropped(Table, TimeMark)
  case change(RowChange, Table, DateTime)
  /// A row of the snapshot. Its time is the snapshot's.
  case row(RowChange, Table, DateTime)
  /// The feed has returned every change up to this timestamp, and no later one.
  case checkpoint(TimeMark)
  /// Replaces the events of SQL's stored tables, unless the feed has the scope `storage`.
  case sql(SQLChange)
}

/// A change of a table of SQL, or of one of its rows.
package struct SQLChange: Sendable {
  package typealias Row = [(name: String, value: Value)]
  package enum SchemaAction: String, Sendable { case create, alter, drop }

  package enum Content: Sendable {
    case row(key: [Value], before: Row?, after: Row?, isSnapshot: Bool)
    /// The description is JSON.
    case schema(SchemaAction, description: [UInt8])
  }

  package var table: String
  package var scope: TableScope
  package var content: Content
  package var mark: TimeMark
  /// For a row of a watch: its key in the encoding of the watchers' ranges.
  package var storedKey: [UInt8]?

  package init(table: String, scope: TableScope, _ content: Content, at mark: TimeMark) {
    (self.table, self.scope, self.content, self.mark) = (table, scope, content, mark)
  }
}

/// Consecutive events of a feed. A page is empty only if all its events concerned the indexes and catalogs of SQL.
package final class FeedPage: Equatable, Sendable {
  package let events: [FeedEvent]
  /// The position after the events. During a snapshot, its checkpoint is the snapshot's timestamp.
  package let cursor: FeedCursor
  package let isLast: Bool
  /// On the first page: the state keys of each of `FeedOptions.selections`, or the reason why it is invalid.
  package let ranges: [Result<KeyRange, Problem>]

  package init(_ events: [FeedEvent], cursor: FeedCursor, isLast: Bool, ranges: [Result<KeyRange, Problem>] = []) {
    self.events = events
    self.cursor = cursor
    self.isLast = isLast
    self.ranges = ranges
  }

  /// Nil if the feed has ended.
  package var next: FeedCursor? { isLast ? nil : cursor }

  package static func == (a: FeedPage, b: FeedPage) -> Bool { a === b }
}

extension Problem {
  /// The error for a feed whose changes are not all retained. `reason` completes the sentence "… because".
  package static func cursorTooOld(because reason: String) -> Problem {
    Problem(
      .cursorTooOld,
      "The changes after this cursor are not available, because \(reason). Start again with `snapshot=true`.")
  }

  package static let cursorOfOtherHistory = cursorTooOld(
    because: "the cluster was restored, or has recovered from the loss of its majority, since then")
  package static let droppedChangesAreGone = cursorTooOld(because: "a table was dropped and its changes were removed")

  package static func subscriptionNotFound(_ name: String) -> Problem {
    Problem(.subscriptionNotFound, "There is no bookmark \(name). GET /v1/bookmarks lists them.")
  }
}
