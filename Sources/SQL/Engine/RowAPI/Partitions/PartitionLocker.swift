import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Finds the leaves of a write's inserts, and locks the leaves of all its steps, before the first row is written. A read with
/// `fs-lock` locks its leaves in the same way.
///
/// As in SQL, a leaf in a colocation group of its own is locked only there, so the write can commit in that shard (Docs/Decisions/0205).
/// That lock confirms the route, because a change of the leaf's bounds rewrites its descriptor.
struct PartitionLocker {
  /// A partitioned table that a call names, and those of its leaves that the call uses.
  typealias Use = (table: OID, leaves: [TableDescriptor])

  private let call: RowCall
  private let transaction: SQLTransaction
  /// The catalog with which the steps were parsed.
  private let catalog: StoredCatalog
  /// The positions of the inserts whose last key column has a generated number that selects the leaf.
  private var numbered: [Int] = []
  private var lastNumber = Int64.min

  init(_ call: RowCall) {
    self.call = call
    transaction = call.currentTransaction
    catalog = call.currentTransaction.stored
  }

  /// Returns false if the catalog has changed, so that the steps have to be parsed again. `progress` gets the position of the step
  /// to which an error belongs. Throws `StaleCatalog` instead if a default has already written rows.
  mutating func prepare(_ steps: inout [WriteStep], progress: (Int?) -> Void) throws -> Bool {
    let writeCount = transaction.storage.writeCount
    for position in steps.indices where steps[position].isInsertion && steps[position].table.isPartitioned {
      progress(position)
      if try route(&steps[position]) { numbered.append(position) }
    }
    progress(nil)
    var pending = numbered[...]
    while try lock(for: steps) {
      pending = pending.dropFirst(try countFreeKeys(of: pending.map { steps[$0] }))
      guard !pending.isEmpty else { return true }
      try call.node.checkInterrupt()
      for position in pending {
        let last = steps[position].table.keyPositions.last
        steps[position].assignments.removeAll { $0.position == last }
        _ = try route(&steps[position], skipsDefaults: true)
      }
    }
    guard transaction.storage.writeCount == writeCount else { throw StaleCatalog() }
    return false
  }

  // MARK: - Inserts

  /// Gives an insert the values of those key columns that select its leaf. Returns whether one is a generated number.
  private mutating func route(_ step: inout WriteStep, skipsDefaults: Bool = false) throws -> Bool {
    let table = step.table
    var given = step.assignments
    var last = lastNumber
    func value(at position: Int) throws -> Datum {
      if let known = given.first(where: { $0.position == position }) { return known.value }
      var value = Datum.null
      if !skipsDefaults {
        let writer = try table.writer()
        value = try writer.run { try writer.defaultValue(at: position) }
      }
      if value.isNull, position == table.keyPositions.last {
        value = try KeyGenerator(call: call, table: table).next(after: &last)
      }
      given.append((position, value))
      return value
    }
    step.partition = try call.routes(of: table).partition { number, _ in try value(at: table.keyPositions[number]) }
    let isNumbered = last != lastNumber
    // The whole key is locked in order to make the number unique.
    if isNumbered { for position in table.keyPositions { _ = try value(at: position) } }
    step.assignments = given
    lastNumber = last
    return isNumbered
  }

  /// Locks the keys of inserts, and returns how many precede the first one that a row has.
  private func countFreeKeys(of steps: [WriteStep]) throws -> Int {
    guard !steps.isEmpty else { return 0 }
    let keys: [[UInt8]?] = try steps.map { step in
      let values: [Datum] = step.table.keyPositions.map { position in
        step.assignments.first { $0.position == position }?.value ?? .null
      }
      // The constraints report a null.
      return values.contains { $0.isNull } ? nil : try step.partition?.layout.key(values)
    }
    let storage = transaction.storage
    let lock = SessionLock(.noKeyUpdate, ignoresSnapshot: storage.isolation == .repeatableRead)
    var rows = try storage.lock(keys.compactMap { $0 }, lock)[...]
    return keys.firstIndex { $0 != nil && rows.removeFirst() != nil } ?? keys.count
  }

  // MARK: - Locks

  /// Returns whether the catalog is still the same.
  private func lock(for steps: [WriteStep]) throws -> Bool {
    var uses: [Use] = []
    for step in steps where step.table.isPartitioned { uses.append((step.table.descriptor.oid, step.leaves)) }
    try lock(uses, .share)
    return transaction.stored === catalog
  }

  /// Locks the leaves, and the named tables unless the leaves suffice. It may load a newer catalog.
  func lock(_ uses: [Use], _ mode: LockMode) throws {
    // Only a lock shows that the definitions at an older snapshot are still those of the named table.
    let isLatest = try transaction.storage.isolation == .readCommitted || transaction.isCatalogKnownToBeLatest()
    var named: Set<OID> = []
    var leaves: Set<OID> = []
    for (table, used) in uses {
      leaves.formUnion(used.map(\.oid))
      if !isLatest || used.isEmpty || !used.allSatisfy(isGrouped) { named.insert(table) }
    }
    try transaction.lockDescriptors(named.sorted() + leaves.subtracting(named).sorted(), mode, prefersSchemaKeys: true)
  }

  private func isGrouped(_ leaf: TableDescriptor) -> Bool {
    !leaf.isPartitioned && leaf.hasOwnSharding && call.node.directory.groupedTable(named: leaf.storage) != nil
  }
}
