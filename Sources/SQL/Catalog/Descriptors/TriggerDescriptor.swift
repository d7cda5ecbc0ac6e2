import FSSQLSyntax
import FSSQLTypes

/// A trigger. It is stored in the descriptor of its table or view, so a writer that has locked that descriptor knows all triggers.
package struct TriggerDescriptor: Codable, Sendable {
  /// The part that only a constraint trigger has.
  package struct Constraint: Codable, Sendable {
    package var oid: OID
    package var name: String
    package var isDeferrable: Bool
    package var isInitiallyDeferred: Bool
    /// The table of the FROM clause. The trigger is dropped with it.
    package var referencedTable: OID?
    package var comment: String?

    package init(oid: OID, name: String, isDeferrable: Bool, isInitiallyDeferred: Bool, referencedTable: OID?) {
      self.oid = oid
      self.name = name
      self.isDeferrable = isDeferrable
      self.isInitiallyDeferred = isInitiallyDeferred
      self.referencedTable = referencedTable
    }
  }

  package var oid: OID
  package var name: String
  package var timing: TriggerTiming
  /// In the order of `TriggerEvent.allCases`.
  package var events: [TriggerEvent]
  package var isForEachRow: Bool
  package var function: OID
  package var arguments: [String] = []
  /// The ids of the columns of UPDATE OF.
  package var columns: [UInt16] = []
  /// The WHEN clause. Its columns are qualified with `old` or `new`.
  package var condition: StoredExpression?
  /// The names of the transition tables.
  package var oldTable: String?
  package var newTable: String?
  package var constraint: Constraint?
  package var mode = TriggerMode.origin
  /// For a trigger of a partition: the parent's trigger of which it is a copy.
  package var inheritedFrom: OID?
  package var comment: String?
  /// The role that has created or last replaced the trigger. Nil if that happened before cluster version 4.
  package var author: String?

  package init(oid: OID, name: String, timing: TriggerTiming, events: [TriggerEvent], isForEachRow: Bool, function: OID)
  {
    self.oid = oid
    self.name = name
    self.timing = timing
    self.events = events
    self.isForEachRow = isForEachRow
    self.function = function
  }

  /// Whether an update of these columns concerns the trigger.
  package func watches(anyOf updated: [UInt16]) -> Bool { columns.isEmpty || columns.contains(where: updated.contains) }

  /// The ids of the columns, and the OIDs of the other objects, without which the trigger cannot exist.
  package var usedColumns: [UInt16] { columns + (condition?.columns ?? []) }
  package var usedObjects: [OID] {
    var objects: [OID] = condition?.objects ?? []
    if BuiltInTrigger(rawValue: function) == nil { objects.append(function) }
    if let table = constraint?.referencedTable { objects.append(table) }
    return objects
  }
}

/// The trigger functions of `pg_catalog`. The raw values are their OIDs.
package enum BuiltInTrigger: UInt32, CaseIterable, Sendable {
  case suppressRedundantUpdates = 1291
  case updateSearchVector = 3752
  case updateSearchVectorByColumn = 3753

  package var name: String {
    switch self {
    case .suppressRedundantUpdates: "suppress_redundant_updates_trigger"
    case .updateSearchVector: "tsvector_update_trigger"
    case .updateSearchVectorByColumn: "tsvector_update_trigger_column"
    }
  }
}

extension ViewDescriptor {
  /// Like `TableDescriptor.triggers`.
  package var triggers: [TriggerDescriptor] {
    get { triggerList ?? [] }
    set { triggerList = newValue.isEmpty ? nil : newValue }
  }

  package func hasInsteadOfTrigger(for event: TriggerEvent) -> Bool {
    triggers.contains { $0.timing == .insteadOf && $0.events.contains(event) }
  }

  /// A table without storage that has the view's identity, columns and triggers.
  package var asTable: TableDescriptor {
    var table = TableDescriptor(
      oid: oid, schema: schema, name: name, owner: owner, columns: columns, lastColumn: columns.last?.id ?? 0,
      storage: "")
    table.triggers = triggers
    return table
  }
}

extension Relation {
  /// Nil unless this is a user's table or view.
  package var asTable: TableDescriptor? {
    switch self {
    case .table(let table): table
    case .view(let view): view.asTable
    default: nil
    }
  }

  package var triggers: [TriggerDescriptor] {
    switch self {
    case .table(let table): table.triggers
    case .view(let view): view.triggers
    default: []
    }
  }
}

extension CatalogSnapshot {
  /// Returns the table or the view that has the trigger with this OID.
  package func owner(ofTrigger oid: OID) -> Relation? {
    guard let relation = stored.index.table(withPart: oid)?.relations.first else { return nil }
    return relation.triggers.contains { $0.oid == oid } ? relation : nil
  }
}
