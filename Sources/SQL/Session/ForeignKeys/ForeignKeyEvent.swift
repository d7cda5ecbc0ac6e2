import FSSQLCatalog
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes

/// The values of one foreign key that have been added or removed in one way, and wait for their check or action.
struct ForeignKeyEvent {
  enum Kind: Hashable {
    /// Rows with these values were written to the referencing table.
    case referenced
    /// Likewise, but some of the values are null, which MATCH FULL forbids.
    case partlyNull
    /// Rows with these values were deleted from the referenced table, or given other values.
    case deleted, updated
    /// The values are the keys of rows that need a `ConflictCheck`.
    case indexed
  }

  var key: OID
  var child: OID
  let kind: Kind
  /// Whether the event has an action, or else only needs a check that can be deferred.
  let isImmediate: Bool
  let options: ForeignKeyOptions
  /// The newest values. Older ones may be in `spilled`.
  var values: [[Datum]]
  /// For an update that cascades: the new values, one for each of the old ones.
  var replacements: [[Datum]] = []
  /// The memory of `values` and `replacements`, in bytes.
  var byteCount = 0
  var spilled: [SpilledValues] = []
  /// Set if the check evaluates the expressions of an index. A foreign key needs none: it always acts as the table's owner.
  var authority: CapturedAuthority?

  /// Whether the event's action changes the referencing table.
  var writesChild: Bool { isImmediate && (kind == .deleted ? options.onDelete : options.onUpdate) != .restrict }

  /// A cascading update must see all of a statement's changes at once, because a new value may be another row's old one.
  /// `SpilledValues` has no nulls.
  var canSpill: Bool { !values.isEmpty && replacements.isEmpty && kind != .partlyNull }

  /// Joins the event with a recent one of the same kind and authority, or else appends it.
  func add(to events: inout [ForeignKeyEvent]) {
    let recent = max(events.count - 64, 0)..<events.count
    let same = recent.last { events[$0].key == key && events[$0].kind == kind && events[$0].authority == authority }
    guard let position = same else { return events.append(self) }
    events[position].values += values
    events[position].replacements += replacements
    events[position].byteCount += byteCount
    events[position].spilled += spilled
  }
}
