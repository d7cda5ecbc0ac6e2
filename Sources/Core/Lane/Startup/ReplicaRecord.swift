import FSAPI
import FSEncoding
import FSPrimitives
import FSRaft
import FSTables

/// The metadata that a checkpoint stores for a shard in addition to its rows.
///
///     offset  size  field
///          0     1  format, 8
///          1     8  applied index
///          9     4  applied ordinal: the number of applied commands of the next entry
///         13     8  term of the applied index
///         21     8  timestamp of the last command applied
///         29    89  totals: state hash, rows, history
///        118     8  index of the configuration
///        126     4  length of the configuration, then the configuration
///          …     2  flags: 1 closed (its table was dropped); 2 divergent; 4 has a promise;
///                        8 has had idempotency keys; 16 placeholder; 32 has a span; 64 has transaction entries;
///                        128 has had table definitions; 256 has had a change index; 512 has a tally;
///                        1024 the tally has parts
///          …     8  term of the hard state
///          …     1  1 if a vote was cast; then node u32, incarnation u64
///          …    16  a promise: index, term (see `HardState`)
///          …     …  a `ShardSpan`
///          …    24  transaction totals: participants, records, bytes
///          …    16  `TableTotals`
///          …    25  `ChangeTotals`
///          …     …  a `SplitTally`, if the shard has one
///          …    16  idempotency key totals: clock, bytes
package struct ReplicaRecord: Equatable, Sendable {
  package var appliedIndex: LogIndex
  /// The number of applied commands of the entry after `appliedIndex`.
  package var appliedOrdinal: UInt32
  package var appliedTerm: Term
  /// The timestamp of the last command applied; zero before the first one.
  package var latestVersion: Timestamp
  package var totals: ShardTotals
  package var configurationIndex: LogIndex
  package var configuration: Configuration
  /// Whether the table was dropped and the shard no longer accepts commands.
  package var isClosed = false
  /// Whether the rows differ from the majority's. They must be replaced, and are not served.
  package var isDivergent = false
  /// Whether this node has no rows of the shard (Placeholder.swift).
  package var isPlaceholder = false
  package var span = ShardSpan()
  /// Only `SplitTally.storable` is encoded.
  package var tally: SplitTally?
  package var hardState: HardState

  private static let formatVersion: UInt8 = 8

  package func encoded() -> [UInt8] {
    let configuration = configuration.encoded()
    var writer = ByteWriter(capacity: 176 + configuration.count)
    writer.write(ReplicaRecord.formatVersion)
    writer.write(appliedIndex.rawValue)
    writer.write(appliedOrdinal)
    writer.write(appliedTerm.rawValue)
    writer.write(latestVersion.rawValue)
    totals.encode(into: &writer)
    writer.write(configurationIndex.rawValue)
    writer.write(UInt32(configuration.count))
    writer.writeBytes(configuration)
    let hasKeys = totals.idempotency != IdempotencyTotals()
    let hasTransactions = totals.transactions != TransactionTotals()
    let (hasTables, hasChanges) = (totals.tables != TableTotals(), totals.changes != ChangeTotals())
    let storedTally = tally?.storable
    let flags = [
      isClosed, isDivergent, hardState.promised != nil, hasKeys, isPlaceholder, !span.isPristine, hasTransactions,
      hasTables, hasChanges, storedTally != nil, storedTally?.hasParts == true,
    ]
    writer.write(flags.reversed().reduce(UInt16(0)) { $0 << 1 | ($1 ? 1 : 0) })
    writer.write(hardState.term.rawValue)
    writer.write(UInt8(hardState.vote == nil ? 0 : 1))
    if let vote = hardState.vote {
      writer.write(vote.node.rawValue)
      writer.write(vote.incarnation.rawValue)
    }
    if let promised = hardState.promised {
      writer.write(promised.index.rawValue)
      writer.write(promised.term.rawValue)
    }
    if !span.isPristine { span.encode(into: &writer) }
    if hasTransactions {
      let transactions = totals.transactions
      for number in [transactions.participants, transactions.records, transactions.bytes] { writer.write(number) }
    }
    if hasTables { totals.tables.encode(into: &writer) }
    if hasChanges { totals.changes.encode(into: &writer) }
    storedTally?.encode(into: &writer)
    if hasKeys {
      writer.write(totals.idempotency.clock)
      writer.write(totals.idempotency.bytes)
    }
    return writer.bytes
  }

  package init(
    appliedIndex: LogIndex, appliedOrdinal: UInt32 = 0, appliedTerm: Term, latestVersion: Timestamp = .zero,
    totals: ShardTotals, configurationIndex: LogIndex, configuration: Configuration, hardState: HardState
  ) {
    self.appliedIndex = appliedIndex
    self.appliedOrdinal = appliedOrdinal
    self.appliedTerm = appliedTerm
    self.latestVersion = latestVersion
    self.totals = totals
    self.configurationIndex = configurationIndex
    self.configuration = configuration
    self.hardState = hardState
  }

  package init(decoding bytes: [UInt8]) throws(DecodeError) {
    self = try decode(bytes) { (reader) throws(DecodeError) in try ReplicaRecord(from: &reader) }
  }

  private init(from reader: inout ByteReader) throws(DecodeError) {
    guard try reader.read(UInt8.self) == ReplicaRecord.formatVersion else {
      throw .invalid(
        "it is from an incompatible version; export the data with that version, and import it into a new cluster")
    }
    appliedIndex = try ReplicaRecord.index(&reader)
    appliedOrdinal = try reader.read()
    appliedTerm = try ReplicaRecord.term(&reader)
    latestVersion = Timestamp(try reader.read())
    totals = try ShardTotals(from: &reader)
    configurationIndex = try ReplicaRecord.index(&reader)
    let count: UInt32 = try reader.read()
    configuration = try Configuration(decoding: [UInt8](try reader.readBytes(Int(count))))
    let flags: UInt16 = try reader.read()
    guard flags < 2048, flags & 1024 == 0 || flags & 512 != 0 else { throw .invalid("unknown flags in shard record") }
    (isClosed, isDivergent, isPlaceholder) = (flags & 1 != 0, flags & 2 != 0, flags & 16 != 0)
    let term = try ReplicaRecord.term(&reader)
    let voted = try reader.readFlag()
    var vote: Member?
    if voted {
      let node = NodeID(try reader.read())
      vote = Member(node: node, incarnation: Incarnation(try reader.read()))
    }
    hardState = HardState(term: term, vote: vote)
    if flags & 4 != 0 {
      hardState.promised = LogPosition(index: try ReplicaRecord.index(&reader), term: try ReplicaRecord.term(&reader))
    }
    if flags & 32 != 0 {
      span = try ShardSpan(from: &reader)
      guard !span.isPristine else { throw .invalid("shard record has a span although the shard was never split") }
    }
    if flags & 64 != 0 {
      (totals.transactions.participants, totals.transactions.records) = (try reader.read(), try reader.read())
      totals.transactions.bytes = try reader.read()
      guard totals.transactions != TransactionTotals() else { throw .invalid("invalid transaction totals") }
    }
    if flags & 128 != 0 {
      totals.tables = try TableTotals(from: &reader)
      guard totals.tables != TableTotals() else { throw .invalid("invalid table totals") }
    }
    if flags & 256 != 0 {
      totals.changes = try ChangeTotals(from: &reader)
      guard totals.changes != ChangeTotals() else { throw .invalid("invalid totals of a change index") }
    }
    if flags & 512 != 0 { tally = try SplitTally(from: &reader, hasParts: flags & 1024 != 0) }
    guard flags & 8 != 0 else { return }
    (totals.idempotency.clock, totals.idempotency.bytes) = (try reader.read(), try reader.read())
    guard totals.idempotency != IdempotencyTotals(), totals.idempotency.clock < 1 << 63 else {
      throw .invalid("invalid idempotency key totals")
    }
  }

  private static func index(_ reader: inout ByteReader) throws(DecodeError) -> LogIndex {
    let index: UInt64 = try reader.read()
    guard index <= PeerLimits.indexMax else { throw .invalid("log index out of range") }
    return LogIndex(index)
  }

  private static func term(_ reader: inout ByteReader) throws(DecodeError) -> Term {
    let term: UInt64 = try reader.read()
    guard term <= PeerLimits.termMax else { throw .invalid("term out of range") }
    return Term(term)
  }
}

extension ReplicaRecord {
  /// Returns the initial record of a new shard on a node that has applied the shard's creation.
  package static func bootstrap(_ shardRecord: ShardRecord, _ catalog: Catalog, _ settings: NodeSettings)
    -> ReplicaRecord
  {
    let (me, initialVoters) = (settings.me, shardRecord.initialVoters.map(Member.init))
    var totals = ShardTotals(retainsHistory: shardRecord.startsEmpty && settings.historyRetention > .zero)
    totals.changes.isCapturing = shardRecord.startsEmpty && catalog.placement(shardRecord.table)?.isCaptured == true
    var record = ReplicaRecord(
      appliedIndex: .zero, appliedTerm: .zero, totals: totals, configurationIndex: .zero,
      configuration: initialVoters.contains(me) ? Configuration(voters: initialVoters) : .unknown,
      hardState: HardState())
    record.isPlaceholder = !shardRecord.startsEmpty
    return record
  }
}
