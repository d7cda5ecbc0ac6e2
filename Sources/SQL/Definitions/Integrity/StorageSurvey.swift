import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema

/// Finds the stored tables that nothing uses, and that `StorageSweeper` will never remove.
///
/// A stored table without a claim, or of a dropped database, is not among them. It only waits for its last readers.
struct StorageSurvey {
  private let node: NodeClient

  init(_ node: NodeClient) { self.node = node }

  /// A standby and a restore create storage and write catalogs in separate steps.
  private var isDirectoryReliable: Bool {
    !node.isStandby && node.directory.table(named: StorageName.restoreMarker) == nil
  }

  /// Reports the stored tables that have a lasting claim at the snapshot, but no descriptor.
  func ofDatabase(_ transaction: SQLTransaction) throws -> CheckReport {
    guard isDirectoryReliable, let catalog = CatalogTable(transaction.database, in: node.directory) else {
      return CheckReport()
    }
    let reader = CatalogReader(catalog, in: transaction.storage, node)
    guard let token = try Self.token(in: reader),
      // A restore claims its storage before it writes the descriptors.
      try Self.tokensOfRestores(in: catalog, transaction.storage).isEmpty
    else { return CheckReport() }
    let ofRewrites = Set(transaction.stored.markedTables.flatMap { $0.rewrite?.outcome?.storage ?? [] })
    var report = CheckReport()
    for stored in node.directory.tables(withPrefix: StorageName.start(token: token)) {
      try node.checkInterrupt()
      guard let id = StorageName.parse(stored.name)?.id, transaction.stored.table(owning: stored.name) == nil,
        !ofRewrites.contains(stored.name),
        let claim = try reader.rows([.claim(id)])[0], KeyValueTable.value(in: claim).isEmpty
      else { continue }
      report.problems.append(Self.unowned(stored, "No table or index uses"))
    }
    return report
  }

  /// Reports the stored tables whose token is that of no database. It uses the latest catalog, because the directory is the latest too.
  func ofCluster() throws -> CheckReport {
    try node.perform(.refreshDirectory)
    guard isDirectoryReliable else { return CheckReport() }
    // Every token is committed before its first stored table is created, so the list must be taken first. Only the empty catalog
    // of a new database comes earlier, and it has no id.
    let candidates = node.directory.tables(withPrefix: StorageName.prefix)
    let tokens = try knownTokens()
    var report = CheckReport()
    for stored in candidates {
      guard let (token, id) = StorageName.parse(stored.name), id != nil, !tokens.contains(token) else { continue }
      report.problems.append(Self.unowned(stored, "No database owns"))
    }
    return report
  }

  /// Returns the tokens of the databases that exist, are being created from a template or a backup, or were dropped. Never iterated.
  private func knownTokens() throws -> Set<String> {
    guard let catalog = CatalogTable(.standard, in: node.directory) else { return [] }
    return try node.autonomously { storage in
      let reader = CatalogReader(catalog, in: storage, node)
      var tokens = Set(try reader.loadCommitted(.standard).databases.compactMap { $0.token })
      if let token = try Self.token(in: reader) { tokens.insert(token) }
      tokens.formUnion(try Self.tokensOfRestores(in: catalog, storage))
      try storage.scan(catalog.droppedDatabases, .never) { page in
        for case (.droppedDatabase(let token), _) in page.compactMap(catalog.decode) { tokens.insert(token) }
      }
      return tokens
    }
  }

  private static func token(in reader: CatalogReader) throws -> String? {
    try reader.rows([.allocator])[0].map { try Allocator(json: Array(KeyValueTable.value(in: $0))).token }
  }

  private static func tokensOfRestores(in catalog: CatalogTable, _ storage: StorageTransaction) throws -> [String] {
    var tokens: [String] = []
    try storage.scan(catalog.restores, .never) { page in
      tokens += try page.compactMap(catalog.decode).map { try ObjectRestore.token(inRecord: $0.value) }
    }
    return tokens
  }

  private static func unowned(_ stored: Table, _ subject: String) -> IntegrityProblem {
    IntegrityProblem(
      .unownedStorage, stored.name,
      "\(subject) the stored table \"\(stored.name)\", and it is not removed automatically.",
      remedy: "Drop it to free its space, unless you need its rows to recover a table.")
  }
}
