import FSEncoding
import FSSQLCatalog
import FSSQLTypes

/// Everything that a plan depends on, besides its statement. A plan is valid in every scope with the same `Key`.
///
/// The role is not part of the key, because privileges and the selection of policies are checked for each execution.
final class PlanningScope {
  struct Key: Sendable {
    let catalog: StoredCatalog
    let database: OID
    /// Zero outside the default database, whose plans alone can use the tables of the row API.
    let directoryGeneration: UInt64
    /// An encoding of the above, of the kind of authority, of the version of regular expressions, of the schemas of the search path, and
    /// of the settings with which literals are read.
    let bytes: [UInt8]

    func matches(_ other: Key) -> Bool { catalog === other.catalog && bytes.hasSameBytes(as: other.bytes) }
  }

  let key: Key
  /// The key's bytes, followed by the current role and the user who has logged in.
  let bytesWithUsers: [UInt8]
  /// False if names can refer to objects that only this session sees, as after an uncommitted schema change or at an old snapshot.
  let isShareable: Bool
  /// See `SessionAccess.needsPolicy`.
  let needsPolicy: Bool

  private let hasPrivateCatalog: Bool
  private let actingOwner: String?
  private let patternVersion: PatternVersion
  private let database: DatabaseDescriptor
  private let directoryGeneration: UInt64
  /// Whether the scope depends on more than `isCurrent` compares.
  private let isMomentary: Bool

  init(_ session: SessionState) {
    let transaction = session.openTransaction()
    let settings = session.settings.current
    let names = session.cachedNames
    let generation = names.catalog.directory?.generation ?? 0
    let styles = settings.dateTimeStyle
    var bytes: [UInt8] = []
    bytes.reserveCapacity(256)
    bytes.appendLittleEndian(transaction.database.oid)
    bytes.appendLittleEndian(generation)
    bytes.append(UInt8(truncatingIfNeeded: settings.extraFloatDigits))
    bytes.append(session.identity.authority.kind.rawValue)
    patternVersion = session.patternVersion
    bytes.append(UInt8(patternVersion.rawValue))
    bytes.append(settings.disabledMethods.rawValue)
    withUnsafeBytes(of: settings.disabledRules.rawValue) { bytes += $0 }
    bytes.append(session.postgresVersion.rawValue << 1 | (settings.escapesBytes ? 1 : 0))
    bytes.appendLittleEndian(names.existingSchemas.count)
    for schema in names.existingSchemas { bytes.appendLittleEndian(schema.oid) }
    bytes.appendLittleEndian(transaction.stored.version?.count ?? -1)
    bytes += transaction.stored.version ?? []
    let texts = [
      transaction.database.token ?? "", names.database, settings.timeZone.name, styles.dates.name,
      styles.intervals.rawValue, settings.planCacheMode.rawValue, session.hintFinder.scopeText,
    ]
    Self.append(texts + names.catalog.hidden, to: &bytes)
    // Routines remember what they have authorized in a scope, and each read of the past has to compare their code again.
    if transaction.readsPast { bytes.appendLittleEndian(transaction.storage.beginTimestamp?.rawValue ?? 0) }
    key = Key(
      catalog: transaction.stored, database: transaction.database.oid, directoryGeneration: generation, bytes: bytes)
    Self.append([session.identity.user, session.identity.loginUser], to: &bytes)
    bytesWithUsers = bytes
    hasPrivateCatalog = transaction.hasPrivateCatalog
    isShareable =
      !hasPrivateCatalog && !transaction.readsPast
      && transaction.stored === session.node.catalog(of: transaction.database)
    database = transaction.database
    // A directory that arrives in the meantime must not pass for the one in the key.
    directoryGeneration = names.catalog.directory?.generation ?? session.node.directoryGeneration
    needsPolicy = session.access.needsPolicy
    isMomentary = session.access.hidesSchemas || !names.catalog.hidden.isEmpty || transaction.readsPast
    actingOwner = session.statement.actingOwner
  }

  private static func append(_ texts: [String], to bytes: inout [UInt8]) {
    bytes.appendLittleEndian(texts.count)
    for text in texts {
      bytes.appendLittleEndian(text.utf8.count)
      bytes.append(text)
    }
  }

  /// Whether the session for which this scope was made is still in it. Its authority and its settings must be the same.
  func isCurrent(in session: SessionState) -> Bool {
    let transaction = session.openTransaction()
    return !isMomentary && key.catalog === transaction.stored
      && directoryGeneration == session.node.directoryGeneration && database == transaction.database
      && hasPrivateCatalog == transaction.hasPrivateCatalog && !transaction.definitions.hidesStorage
      && session.statement.actingOwner == actingOwner && session.patternVersion == patternVersion
  }
}
