import FSEncoding
import FSSchema

/// What a command of the log does, in terms that an operator knows. It serves reports, and never decides anything.
package struct CommandSummary: Equatable, Sendable {
  /// The raw values are labels of metrics and values in `GET /v1/diagnostics`.
  package enum Work: String, Sendable {
    /// Writes of the row API, and commits that take one command.
    case write
    /// Stores the writes or locks of a transaction that is large or spans shards.
    case prepare
    /// Stores the sorted runs of a load or of an index build.
    case load
    /// Turns the intents of a committed transaction into rows.
    case resolve
    case rollback
    /// Removes old versions and expired records.
    case garbageCollection = "garbage-collection"
    /// Removes the rows of a dropped or truncated table.
    case drop
    /// Prepares or performs a split or a detach.
    case split
    case merge
    case other
  }

  package let work: Work
  /// The table of the command's first key. Nil if the command has no key.
  package let table: TableID?

  package init(_ work: Work, table: TableID? = nil) {
    self.work = work
    self.table = table
  }

  /// Decodes the whole command, which can have a megabyte. A malformed command is `other`.
  package init(of command: UnsafeRawBufferPointer) {
    guard command.count >= 2, command[0] == CommandFormat.version, let kind = CommandKind(rawValue: command[1]) else {
      self.init(.other)
      return
    }
    var body = ByteReader(command, offset: 2)
    switch kind {
    case .operation, .batch, .idempotent, .stagePart, .checkPart, .concludeBatch, .writePart:
      self.init(.write, table: OperationView(first: IdempotentWriteView(command)?.write ?? command)?.table)
    case .transaction: self = (try? ShardRequest(from: &body)).map(Self.summary) ?? Self(.other)
    case .splitOrMerge: self = (try? SplitMergeCommand(from: &body)).map(Self.summary) ?? Self(.other)
    case .sharedTable: self.init((try? SharedTableCommand(from: &body)) == .purge ? .drop : .other)
    case .advance, .expire, .expireRecords: self.init(.garbageCollection)
    default: self.init(.other)
    }
  }

  private static func summary(of request: ShardRequest) -> Self {
    let work: Work =
      switch request.action {
      case .commit, .decide: .write
      case .write: .prepare
      case .stage: .load
      case .resolve(_, let timestamp): timestamp == nil ? .rollback : .resolve
      case .abort, .forceAbort: .rollback
      default: .other
      }
    return Self(work, table: request.isWrite ? table(of: request.key) : nil)
  }

  private static func summary(of command: SplitMergeCommand) -> Self {
    switch command.step {
    case .freeze, .absorb: Self(.merge)
    case .detach(let table, _): Self(.split, table: table)
    case .tally(let start, _, _): Self(.split, table: table(of: start))
    default: Self(.split)
    }
  }

  private static func table(of key: [UInt8]) -> TableID? {
    key.count >= StateKey.rowPrefixBytes && key[0] == StateKey.rowKind ? StateKey.table(of: key) : nil
  }
}
