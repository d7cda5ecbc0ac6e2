import FSAPI
import FSSQLCatalog
import FSSQLFunctions
import FSSQLTypes
import FSSchema

/// A session's use of sequences. Values are taken in autonomous transactions, which commit before a value is used, so no
/// failure can repeat one.
package final class Sequences {
  /// The row `CatalogKey.counter`.
  package struct Counter: Codable {
    package var value: Int64
    /// If false, `value` is the next value and not the last one.
    package var isUsed: Bool
  }

  /// The values that were taken but not used yet, in reverse order, by counter. Never iterated.
  private var cached: [OID: [Int64]] = [:]
  /// The last value of each sequence in this session. Never iterated.
  private var latest: [OID: Int64] = [:]
  /// The sequence from which `nextval` has last taken a value.
  private var lastUsed: OID?

  package init() {}

  private static let cachedMax: Int64 = 10_000

  private func descriptor(_ oid: OID, _ session: SessionState) throws -> SequenceDescriptor {
    let relation = try session.names().catalog.relation(oid)
    guard case .sequence(let sequence)? = relation else {
      guard let relation else { throw SQLError(.undefinedTable, "relation with OID \(oid) does not exist") }
      throw SQLError(.wrongObjectType, "\"\(relation.identity.name)\" is not a sequence")
    }
    return sequence
  }

  /// The default of an identity column. Unlike `nextval`, it needs no privilege on the sequence, so no statement can name it.
  static let nextIdentity = Function(
    "nextval", [.regclass], .int8, .volatile,
    .scalar { call in
      let sequences = call.session.sequences
      let sequence = try sequences.descriptor(OID(call[0].int), call.session)
      return .int(try sequences.take(from: sequence, expecting: call.remaining, call.session))
    })

  /// `expected` further calls are certain to follow, and their values are taken at the same time.
  package func next(_ oid: OID, expecting expected: Int, _ session: SessionState) throws -> Int64 {
    let sequence = try descriptor(oid, session)
    try session.access.require(anyOf: [.usage, .update], on: session.securable(.sequence(sequence)))
    return try take(from: sequence, expecting: expected, session)
  }

  private func take(from sequence: SequenceDescriptor, expecting expected: Int, _ session: SessionState) throws -> Int64
  {
    try session.checkWritable("nextval()")
    if cached[sequence.counter, default: []].isEmpty {
      let count = max(min(sequence.cache, Self.cachedMax), Int64(expected) + 1)
      var values: [Int64] = []
      try update(sequence, session) { counter in
        values = []
        while values.count < count, let value = sequence.value(after: counter) {
          values.append(value)
          counter = Counter(value: value, isUsed: true)
        }
      }
      cached[sequence.counter] = values.reversed()
    }
    guard let value = cached[sequence.counter]?.popLast() else {
      let limit = sequence.increment > 0 ? ("maximum", sequence.maximum) : ("minimum", sequence.minimum)
      throw SQLError(
        .sequenceLimitExceeded, "nextval: reached \(limit.0) value of sequence \"\(sequence.name)\" (\(limit.1))")
    }
    latest[sequence.oid] = value
    lastUsed = sequence.oid
    return value
  }

  package func current(_ oid: OID, _ session: SessionState) throws -> Int64 {
    let sequence = try descriptor(oid, session)
    try session.access.require(anyOf: [.usage, .select], on: session.securable(.sequence(sequence)))
    guard let value = latest[oid] else {
      throw SQLError(
        .objectNotInPrerequisiteState, "currval of sequence \"\(sequence.name)\" is not yet defined in this session")
    }
    return value
  }

  /// Forgets the values that `currval` and `lastval` return.
  package func forgetLatest() {
    latest = [:]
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

  package func set(_ oid: OID, to value: Int64, isUsed: Bool, _ session: SessionState) throws {
    try session.checkWritable("setval()")
    let sequence = try descriptor(oid, session)
    try session.access.require(anyOf: .update, on: session.securable(.sequence(sequence)))
    guard value >= sequence.minimum, value <= sequence.maximum else {
      throw SQLError(
        .numericValueOutOfRange,
        "setval: value \(value) is out of bounds for sequence \"\(sequence.name)\" (\(sequence.minimum)..\(sequence.maximum))"
      )
    }
    try update(sequence, session) { $0 = Counter(value: value, isUsed: isUsed) }
    cached[sequence.counter] = nil
    if isUsed { latest[oid] = value }
  }

  /// Returns the sequence's latest state.
  package static func read(_ sequence: SequenceDescriptor, _ session: SessionState) throws -> Counter {
    try sequence.counter(
      in: session.perform(.getLatest([session.transaction.catalogTable().key(.counter(sequence.counter))])).rows[0])
  }

  private func update(_ sequence: SequenceDescriptor, _ session: SessionState, _ change: (inout Counter) -> Void) throws
  {
    let key = try session.transaction.catalogTable().key(.counter(sequence.counter))
    try session.autonomously { storage in
      var counter = try sequence.counter(in: storage.lock([key], SessionLock(.update))[0])
      change(&counter)
      try storage.write([(key, KeyValueTable.row(counter.json))])
    }
  }
}

extension SequenceDescriptor {
  fileprivate func counter(in row: [UInt8]?) throws -> Sequences.Counter {
    try row.map { try Sequences.Counter(json: Array(KeyValueTable.value(in: $0))) }
      ?? Sequences.Counter(value: first, isUsed: false)
  }

  /// Returns nil if the sequence is exhausted.
  fileprivate func value(after counter: Sequences.Counter) -> Int64? {
    let next = Int128(counter.value) + (counter.isUsed ? Int128(increment) : 0)
    return next >= minimum && next <= maximum ? Int64(next) : !cycles ? nil : increment > 0 ? minimum : maximum
  }
}
