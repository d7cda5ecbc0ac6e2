import FSAPI
import FSSQLCatalog
import FSSQLFunctions
import FSSQLTypes
import FSTables

/// A session's use of sequences.
///
/// A commit that covers a value precedes its use, so no failure can repeat one. The leader of the counter's shard covers many
/// values with one commit (Docs/Decisions/0095).
///
/// A transaction that takes or sets a value holds ROW EXCLUSIVE on the sequence's descriptor, and uses the definition that the lock
/// has returned. A new definition gets a counter of its own, which no other transaction knows before the commit
/// (Docs/Decisions/0164).
package final class Sequences {
  /// One definition of a sequence, with all that `nextval` derives from it.
  private final class Resolved {
    let descriptor: SequenceDescriptor
    /// The descriptor as it is stored.
    let row: [UInt8]?
    let rule: SequenceRule
    /// The state keys of the counter and of the descriptor.
    let key: [UInt8]
    let descriptorKey: [UInt8]
    /// The last principal that was found to have the privilege for `nextval`.
    var permitted: Principal?
    /// The value of `period` in which the descriptor was locked and found to be current.
    var lockedIn: UInt64?

    init(_ descriptor: SequenceDescriptor, row: [UInt8]?, in catalog: CatalogTable) throws {
      guard let rule = descriptor.rule else { throw SQLError.invalidCatalog }
      self.descriptor = descriptor
      self.row = row
      self.rule = rule
      key = catalog.key(.counter(descriptor.counter))
      descriptorKey = catalog.key(.object(descriptor.oid))
    }
  }

  private var resolved = CatalogCache<Resolved>()
  /// The values that were taken but not used yet, by counter. Never iterated.
  private var cached: [OID: (values: SequenceValues, rule: SequenceRule)] = [:]
  /// The last value of each sequence in this session. Never iterated.
  private var latest: [OID: Int64] = [:]
  /// The sequence from which `nextval` has last taken a value.
  private var lastUsed: OID?

  /// Increases whenever the transaction's locks may have been released.
  private var period: UInt64 = 0
  private let batches = SequenceBatches()

  private static let cachedMax: Int64 = 10_000
  /// As in PostgreSQL, the latest definition applies at every isolation level.
  private static var descriptorLock: SessionLock { SessionLock(.share, ignoresSnapshot: true) }

  package init() {}

  // MARK: - Statements

  /// Lets a client's statement take values in advance. `endStatement` must follow before the client gets a reply.
  @inline(__always) func beginStatement() { batches.isEnabled = true }

  @inline(__always) func endStatement(_ node: NodeClient) {
    batches.isEnabled = false
    node.staleCatalogs?.hasUsedSequence = false
    if !batches.isEmpty { batches.giveBackAll(node) }
  }

  private func epoch(_ node: NodeClient) -> SequenceBatches.Epoch {
    SequenceBatches.Epoch(period: period, synchronizations: node.synchronizations)
  }

  // MARK: - Definitions and locks

  /// Called at the end of a transaction, and after a rollback to a savepoint.
  func forgetLocks() { period += 1 }

  /// Looks up a sequence in the statement's catalog. This makes the check of the catalog that the statement has arranged, so
  /// that no value is taken by an old definition.
  private func resolve(_ oid: OID, _ transaction: SQLTransaction) throws -> Resolved {
    try transaction.confirmCatalog()
    resolved.validate(for: transaction)
    if let known = resolved[oid] { return known }
    let relation = transaction.catalog.relation(oid)
    guard case .sequence(let descriptor)? = relation else {
      guard let relation else { throw Self.missing(oid) }
      throw SQLError(.wrongObjectType, "\"\(relation.identity.name)\" is not a sequence")
    }
    let sequence = try Resolved(descriptor, row: transaction.stored.row(of: oid), in: transaction.catalogTable())
    resolved[oid] = sequence
    return sequence
  }

  private static func missing(_ oid: OID) -> SQLError {
    SQLError(.undefinedTable, "relation with OID \(oid) does not exist")
  }

  /// Locks a sequence, and returns its latest definition. The lock comes first, so that its request also makes the checks that
  /// the statement has arranged.
  private func lock(_ oid: OID, _ transaction: SQLTransaction) throws -> Resolved {
    guard !oid.isTemporary else { return try resolve(oid, transaction) }
    resolved.validate(for: transaction)
    let known = resolved[oid]
    if let known, known.lockedIn == period {
      // A statement that is planned again must not have used a value.
      try transaction.checkPreconditions()
      return known
    }
    guard let key = try known?.descriptorKey ?? transaction.existingCatalogTable()?.key(.object(oid)) else {
      return try resolve(oid, transaction)
    }
    let row = try transaction.storage.lock(key: key, Self.descriptorLock)
    let sequence = try update(resolve(oid, transaction), to: row, transaction)
    sequence.lockedIn = period
    return sequence
  }

  /// Returns the definition in `row`, which is the latest descriptor of a sequence. Throws 42P01 if that is nil.
  private func update(_ known: Resolved, to row: [UInt8]?, _ transaction: SQLTransaction) throws -> Resolved {
    if let row, let stored = known.row, row.hasSameBytes(as: stored) { return known }
    guard row != nil || known.row != nil else { return known }
    let oid = known.descriptor.oid
    guard let row, case .sequence(let descriptor) = try transaction.stored.decode(row, of: oid) else {
      throw Self.missing(oid)
    }
    let sequence = try Resolved(descriptor, row: row, in: transaction.catalogTable())
    resolved[oid] = sequence
    return sequence
  }

  // MARK: - Taking values

  /// The default of an identity column. Unlike `nextval`, it needs no privilege on the sequence, so no statement can name it.
  static let nextIdentity = Function(
    "nextval", [.regclass], .int8, .volatile,
    .scalar { call in
      let session = call.session
      return .int(
        try session.sequences.next(
          OID(call[0].int), expecting: call.remaining, checksPrivilege: false, session.access, session.transaction))
    })

  /// `expected` further calls are certain to follow, and their values are taken at the same time.
  package func next(_ oid: OID, expecting expected: Int, _ access: SessionAccess, _ transaction: SQLTransaction) throws
    -> Int64
  {
    try next(oid, expecting: expected, checksPrivilege: !access.isAdministrator, access, transaction)
  }

  private func next(
    _ oid: OID, expecting expected: Int, checksPrivilege: Bool, _ access: SessionAccess, _ transaction: SQLTransaction
  ) throws -> Int64 {
    if !oid.isTemporary { try transaction.checkWritable("nextval()") }
    // A lock in the catalog's shard would cost the writer of a detached table its commit in one phase.
    let keepsLock = oid.isTemporary || !transaction.locks.includeDetachedTable
    var sequence = try keepsLock ? lock(oid, transaction) : resolve(oid, transaction)
    if checksPrivilege { try authorizeNext(sequence, access) }
    let kept = cached.isEmpty ? nil : cached.removeValue(forKey: sequence.descriptor.counter)
    var stock = kept ?? (SequenceValues(after: nil, count: 0), sequence.rule)
    if stock.values.count == 0 {
      let wanted = max(Int(min(sequence.descriptor.cache, Self.cachedMax)), expected + 1)
      let count = min(wanted, SequenceOperation.countMax)
      if !batches.isEmpty, count == 1,
        let value = batches.takeOne(of: sequence.key, by: sequence.rule, in: epoch(transaction.node))
      {
        stock.values = value
      } else if keepsLock {
        stock.values = try take(count, from: sequence, transaction.node)
      } else {
        stock.values = try takeWithoutLock(count, from: &sequence, transaction)
      }
      stock.rule = sequence.rule
    }
    guard let value = stock.values.removeFirst(following: stock.rule) else { throw sequence.descriptor.exhausted }
    if stock.values.count > 0 { cached[sequence.descriptor.counter] = stock }
    latest[oid] = value
    lastUsed = oid
    transaction.node.staleCatalogs?.hasUsedSequence = true
    return value
  }

  /// Takes values, and then waits for any transaction that is changing the sequence.
  ///
  /// If the counter is still the sequence's afterwards, every later change will continue after these values. Otherwise they are
  /// discarded, and `sequence` becomes the new definition.
  private func takeWithoutLock(_ count: Int, from sequence: inout Resolved, _ transaction: SQLTransaction) throws
    -> SequenceValues
  {
    while true {
      let used = sequence
      let values = try take(count, from: used, transaction.node)
      if used.lockedIn == period { return values }
      // This wait is a part of taking the values, and does not end their batch.
      let synchronizations = transaction.node.synchronizations
      defer { transaction.node.synchronizations = synchronizations }
      let row = try transaction.storage.readAfterWriters(used.descriptorKey, Self.descriptorLock)
      sequence = try update(used, to: row, transaction)
      if sequence.descriptor.counter == used.descriptor.counter, sequence.rule == used.rule { return values }
    }
  }

  /// A principal is immutable, so its privileges are looked up only once.
  private func authorizeNext(_ sequence: Resolved, _ access: SessionAccess) throws {
    guard sequence.permitted !== access.principal(in: try access.policy()) else { return }
    let object = access.securable(.sequence(sequence.descriptor))
    try access.require("permission denied for \(object.description)") { principal in
      guard !principal.privileges(on: object).isDisjoint(with: [.usage, .update]) else { return false }
      sequence.permitted = principal
      return true
    }
  }

  /// Takes `count` values, or all that are left.
  private func take(_ count: Int, from sequence: Resolved, _ node: NodeClient) throws -> SequenceValues {
    if !batches.contains(sequence.key) {
      let operation = SequenceOperation.take(sequence.rule, count: count)
      if let values = (node.host.local ?? node.returnToLane())?.execute(operation, onCounter: sequence.key) {
        return values
      }
      guard !sequence.descriptor.oid.isTemporary, batches.canAdd else {
        return try Self.send(operation, to: sequence.key, node)
      }
    }
    return try batches.request(count, of: sequence.key, by: sequence.rule, in: epoch(node), node)
  }

  /// Sends an operation to the counter's leader. Repeating it at most skips values.
  static func send(_ operation: SequenceOperation, to key: [UInt8], _ node: NodeClient) throws
    -> SequenceValues
  {
    try node.retrying {
      guard case .sequence(let values) = try node.perform(.sequence(key, operation)) else {
        preconditionFailure("the call returns values")
      }
      return values
    }
  }

  // MARK: - The session's values

  package func current(_ oid: OID, _ access: SessionAccess, _ transaction: SQLTransaction) throws -> Int64 {
    let sequence = try resolve(oid, transaction).descriptor
    try access.require(anyOf: [.usage, .select], on: access.securable(.sequence(sequence)))
    guard let value = latest[oid] else {
      throw SQLError(
        .objectNotInPrerequisiteState, "currval of sequence \"\(sequence.name)\" is not yet defined in this session")
    }
    return value
  }

  /// Forgets the values that `currval` and `lastval` return.
  package func forgetLatest() {
    if !latest.isEmpty { latest.removeAll(keepingCapacity: true) }
    lastUsed = nil
  }

  /// Forgets the values that were taken in advance, after the sequence's definition has changed.
  package func forgetCached(of sequence: SequenceDescriptor) { cached[sequence.counter] = nil }

  /// Implements `lastval`, which is `currval` of the sequence that was last used.
  package func last(_ access: SessionAccess, _ transaction: SQLTransaction) throws -> Int64 {
    if lastUsed != nil { try transaction.confirmCatalog() }
    guard let lastUsed, transaction.catalog.relation(lastUsed) != nil else {
      throw SQLError(.objectNotInPrerequisiteState, "lastval is not yet defined in this session")
    }
    return try current(lastUsed, access, transaction)
  }

  // MARK: - The counter

  /// Implements `setval`. Writing the row also ends the leader's reserve.
  package func set(_ oid: OID, to value: Int64, isUsed: Bool, _ access: SessionAccess, _ transaction: SQLTransaction)
    throws
  {
    if !oid.isTemporary { try transaction.checkWritable("setval()") }
    let resolved = try lock(oid, transaction)
    let sequence = resolved.descriptor
    try access.require(anyOf: .update, on: access.securable(.sequence(sequence)))
    guard value >= sequence.minimum, value <= sequence.maximum else {
      throw SQLError(
        .numericValueOutOfRange,
        "setval: value \(value) is out of bounds for sequence \"\(sequence.name)\" (\(sequence.minimum)..\(sequence.maximum))"
      )
    }
    try Self.store(SequenceCounter(value: value, isUsed: isUsed), in: sequence, transaction)
    transaction.node.effects.noteLasting()
    cached[sequence.counter] = nil
    if isUsed { latest[oid] = value }
  }

  /// Sets a sequence's counter, whether or not the session's transaction commits.
  package static func store(_ counter: SequenceCounter, in sequence: SequenceDescriptor, _ transaction: SQLTransaction)
    throws
  {
    transaction.session.sequences.batches.giveBackAll(transaction.node)
    let key = try transaction.catalogTable().key(.counter(sequence.counter))
    try transaction.node.autonomously { storage in
      _ = try storage.lock([key], SessionLock(.update))
      try storage.write([(key, counter.row)])
    }
  }

  /// Returns the sequence's latest state, which excludes the values that its leader has only reserved.
  package static func read(_ sequence: SequenceDescriptor, _ transaction: SQLTransaction)
    throws -> SequenceCounter
  {
    transaction.session.sequences.batches.giveBackAll(transaction.node)
    let catalog = try transaction.catalogTable()
    let key = catalog.key(.counter(sequence.counter))
    // The row is at or beyond every value that had been taken by then. The sequence may have been restarted or dropped since.
    if transaction.readsPast, !sequence.oid.isTemporary, let row = try transaction.storage.get([key])[0],
      let past = SequenceCounter(row: row)
    {
      return past
    }
    let counter = try send(.read, to: key, transaction.node).counter
    // A change since the snapshot may have replaced the counter, and the sweeper may even have removed it.
    if counter == nil || transaction.storage.isolation != .readCommitted, !sequence.oid.isTemporary,
      let row = try transaction.storage.getLatest([catalog.key(.object(sequence.oid))])[0],
      case .sequence(let current) = try transaction.stored.decode(row, of: sequence.oid),
      current.counter != sequence.counter
    {
      return try read(current, transaction)
    }
    return counter ?? SequenceCounter(value: sequence.first, isUsed: false)
  }
}

extension SequenceDescriptor {
  fileprivate var rule: SequenceRule? {
    SequenceRule(first: first, increment: increment, minimum: minimum, maximum: maximum, cycles: cycles)
  }

  fileprivate var exhausted: SQLError {
    let limit = increment > 0 ? ("maximum", maximum) : ("minimum", minimum)
    return SQLError(.sequenceLimitExceeded, "nextval: reached \(limit.0) value of sequence \"\(name)\" (\(limit.1))")
  }
}
