import FSAPI
import FSSQLCatalog
import FSSQLFunctions
import FSSQLTypes
import FSTables

/// A session's use of sequences.
///
/// A commit that covers a value precedes its use, so no failure can repeat one. From cluster version 2 on, the leader of the
/// counter's shard covers many values with one commit (Docs/Decisions/0095). Before that, the session commits an autonomous
/// transaction each time.
package final class Sequences {
  /// A sequence of the current catalog, with all that `nextval` derives from it.
  private final class Resolved {
    let descriptor: SequenceDescriptor
    let rule: SequenceRule
    /// The state key of the counter.
    let key: [UInt8]
    /// The last principal that was found to have the privilege for `nextval`.
    var permitted: Principal?

    init(_ descriptor: SequenceDescriptor, in catalog: CatalogTable) throws {
      guard let rule = descriptor.rule else { throw SQLError.invalidCatalog }
      self.descriptor = descriptor
      self.rule = rule
      key = catalog.key(.counter(descriptor.counter))
    }
  }

  private var resolved = CatalogCache<Resolved>()
  /// The values that were taken but not used yet, by counter. Never iterated.
  private var cached: [OID: (values: SequenceValues, rule: SequenceRule)] = [:]
  /// The last value of each sequence in this session. Never iterated.
  private var latest: [OID: Int64] = [:]
  /// The sequence from which `nextval` has last taken a value.
  private var lastUsed: OID?

  private static let cachedMax: Int64 = 10_000

  package init() {}

  /// Looks up a sequence in the statement's catalog. This makes the check of the catalog that the statement has arranged, so
  /// that no value is taken by an old definition.
  private func resolve(_ oid: OID, _ session: SessionState) throws -> Resolved {
    let transaction = session.transaction
    try transaction.confirmCatalog()
    resolved.validate(for: session)
    if let known = resolved[oid] { return known }
    let relation = transaction.catalog.relation(oid)
    guard case .sequence(let descriptor)? = relation else {
      guard let relation else { throw SQLError(.undefinedTable, "relation with OID \(oid) does not exist") }
      throw SQLError(.wrongObjectType, "\"\(relation.identity.name)\" is not a sequence")
    }
    let sequence = try Resolved(descriptor, in: transaction.catalogTable())
    resolved[oid] = sequence
    return sequence
  }

  // MARK: - Taking values

  /// The default of an identity column. Unlike `nextval`, it needs no privilege on the sequence, so no statement can name it.
  static let nextIdentity = Function(
    "nextval", [.regclass], .int8, .volatile,
    .scalar { call in
      let session = call.session
      let sequence = try session.sequences.resolve(OID(call[0].int), session)
      return .int(try session.sequences.take(from: sequence, expecting: call.remaining, session))
    })

  /// `expected` further calls are certain to follow, and their values are taken at the same time.
  package func next(_ oid: OID, expecting expected: Int, _ session: SessionState) throws -> Int64 {
    let sequence = try resolve(oid, session)
    if !session.access.isAdministrator { try authorizeNext(sequence, session) }
    return try take(from: sequence, expecting: expected, session)
  }

  /// A principal is immutable, so its privileges are looked up only once.
  private func authorizeNext(_ sequence: Resolved, _ session: SessionState) throws {
    let access = session.access
    guard sequence.permitted !== access.principal(in: try access.policy()) else { return }
    let object = session.securable(.sequence(sequence.descriptor))
    try access.require("permission denied for \(object.description)") { principal in
      guard !principal.privileges(on: object).isDisjoint(with: [.usage, .update]) else { return false }
      sequence.permitted = principal
      return true
    }
  }

  private func take(from sequence: Resolved, expecting expected: Int, _ session: SessionState) throws -> Int64 {
    if !sequence.descriptor.oid.isTemporary { try session.checkWritable("nextval()") }
    let counter = sequence.descriptor.counter
    var stock = cached.removeValue(forKey: counter) ?? (SequenceValues(after: nil, count: 0), sequence.rule)
    if stock.values.count == 0 {
      let count = max(Int(min(sequence.descriptor.cache, Self.cachedMax)), expected + 1)
      stock.values = try Self.take(min(count, SequenceOperation.countMax), from: sequence, session)
    }
    guard let value = stock.values.removeFirst(following: stock.rule) else { throw sequence.descriptor.exhausted }
    if stock.values.count > 0 { cached[counter] = stock }
    latest[sequence.descriptor.oid] = value
    lastUsed = sequence.descriptor.oid
    return value
  }

  /// Takes `count` values, or all that are left.
  private static func take(_ count: Int, from sequence: Resolved, _ session: SessionState) throws -> SequenceValues {
    let operation = SequenceOperation.take(sequence.rule, count: count)
    // Only a cluster at version 2 has reserves.
    if let values = session.host.local?.execute(operation, onCounter: sequence.key) { return values }
    if session.directory.clusterVersion >= .second { return try send(operation, to: sequence.key, session) }
    return try session.autonomously { storage in
      let counter = try decode(storage.lock([sequence.key], SessionLock(.update))[0])
      guard let taken = sequence.rule.advance(counter, by: count) else {
        return SequenceValues(after: counter, count: 0)
      }
      try storage.write([(sequence.key, taken.counter.row)])
      return SequenceValues(after: counter, count: taken.count)
    }
  }

  /// Implements `txid_current`. A transaction takes a number from a counter of its database when it first needs one.
  package static func transactionNumber(_ session: SessionState) throws -> Int64 {
    let transaction = session.transaction
    guard transaction.number == 0 else { return transaction.number }
    if session.isStandby { try session.checkWritable("txid_current()") }
    try session.require(.second, for: "txid_current()")
    // PostgreSQL reserves the numbers below 3.
    guard let rule = SequenceRule(first: 3, increment: 1, minimum: 3, maximum: .max, cycles: false) else {
      preconditionFailure("the rule is valid")
    }
    try transaction.confirmCatalog()
    var values = try send(.take(rule, count: 1), to: transaction.catalogTable().key(.transactionCounter), session)
    guard let number = values.removeFirst(following: rule) else { throw SQLError.invalidCatalog }
    transaction.number = number
    return number
  }

  /// Sends an operation to the counter's leader. Repeating it at most skips values.
  private static func send(_ operation: SequenceOperation, to key: [UInt8], _ session: SessionState) throws
    -> SequenceValues
  {
    try session.retrying {
      guard case .sequence(let values) = try session.perform(.sequence(key, operation)) else {
        preconditionFailure("the call returns values")
      }
      return values
    }
  }

  private static func decode(_ row: [UInt8]?) throws -> SequenceCounter? {
    guard let row else { return nil }
    guard let counter = SequenceCounter(row: row) else { throw SQLError.invalidCatalog }
    return counter
  }

  // MARK: - The session's values

  package func current(_ oid: OID, _ session: SessionState) throws -> Int64 {
    let sequence = try resolve(oid, session).descriptor
    try session.access.require(anyOf: [.usage, .select], on: session.securable(.sequence(sequence)))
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
  package func last(_ session: SessionState) throws -> Int64 {
    guard let lastUsed, try session.names().catalog.relation(lastUsed) != nil else {
      throw SQLError(.objectNotInPrerequisiteState, "lastval is not yet defined in this session")
    }
    return try current(lastUsed, session)
  }

  // MARK: - The counter

  /// Implements `setval`. Writing the row also ends the leader's reserve.
  package func set(_ oid: OID, to value: Int64, isUsed: Bool, _ session: SessionState) throws {
    if !oid.isTemporary { try session.checkWritable("setval()") }
    let resolved = try resolve(oid, session)
    let sequence = resolved.descriptor
    try session.access.require(anyOf: .update, on: session.securable(.sequence(sequence)))
    guard value >= sequence.minimum, value <= sequence.maximum else {
      throw SQLError(
        .numericValueOutOfRange,
        "setval: value \(value) is out of bounds for sequence \"\(sequence.name)\" (\(sequence.minimum)..\(sequence.maximum))"
      )
    }
    try session.autonomously { storage in
      _ = try storage.lock([resolved.key], SessionLock(.update))
      try storage.write([(resolved.key, SequenceCounter(value: value, isUsed: isUsed).row)])
    }
    cached[sequence.counter] = nil
    if isUsed { latest[oid] = value }
  }

  /// Returns the sequence's latest state, which excludes the values that its leader has only reserved.
  ///
  /// - Parameter releasesReserve: Whether that state is stored too, as a change of the definition requires. Otherwise, a
  ///   failover could continue beyond the new limits.
  package static func read(_ sequence: SequenceDescriptor, releasesReserve: Bool = false, _ session: SessionState)
    throws -> SequenceCounter
  {
    let key = try session.transaction.catalogTable().key(.counter(sequence.counter))
    let counter =
      session.directory.clusterVersion >= .second
      ? try send(releasesReserve ? .release : .read, to: key, session).counter
      : try decode(session.perform(.getLatest([key])).rows[0])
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
