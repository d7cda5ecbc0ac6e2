import FSSQLSyntax
import FSSQLTypes

package struct Join {
  /// Never `right`: the binder exchanges the inputs.
  package var kind: JoinKind
  package var conditions: [Expression]
  /// The pairs that must be equal, by which rows are hashed.
  package var keys: [(left: Expression, right: Expression)] = []
  /// Whether the right input uses columns of the left one, and so runs for each row. Such a join has no keys.
  package var isLateral = false
  /// If there are any, the right input runs for each batch of the left one.
  package var lookups: [KeyLookup] = []
  /// Whether the rows are returned in the order of the left input.
  package var keepsOrder = false
  /// Whether the left input is hashed, and the right one is streamed. An inner join exchanges its inputs instead.
  package var hashesLeft = false
  /// Whether the inputs have no effects, so that the join may read more rows than a LIMIT needs.
  package var mayReadAhead = false
  /// The hints that this join meets or misses.
  package var hintOutcomes: [HintOutcome] = []

  package init(
    kind: JoinKind, conditions: [Expression], keys: [(left: Expression, right: Expression)] = [],
    isLateral: Bool = false, lookups: [KeyLookup] = []
  ) {
    self.kind = kind
    self.conditions = conditions
    self.keys = keys
    self.isLateral = isLateral
    self.lookups = lookups
  }
}

/// Passes the values that a batch of rows has for one key to a plan, whose scan finds them in an index.
package struct KeyLookup {
  /// The position of the key.
  package let key: Int
  /// The outer column that holds the values, as an array.
  package let column: ColumnID

  package init(key: Int, column: ColumnID) {
    self.key = key
    self.column = column
  }
}

/// The rows that equal some outer values, in a plan that runs for many outer rows (Docs/Decisions/0101).
///
/// The node's first input, the *direct plan*, has all conditions and returns the rows for the current outer values. The second, the
/// *source*, uses no outer values and returns the same columns.
package struct HashedRows {
  /// The pairs that must be equal. One side uses only columns of the source, and the other only outer columns.
  package var keys: [(inner: Expression, outer: Expression)]
  /// The further conditions that the source lacks.
  package var conditions: [Expression]
  /// If there are any, the source returns the rows for one batch of outer rows. Otherwise it returns all rows.
  package var lookups: [KeyLookup] = []
  /// Whether the keys use only the outer columns of the enclosing subquery or lateral item, whose caller knows them in advance.
  package var areKeysKnownToCaller: Bool
  /// The number of runs from which hashing all rows costs less than repeating the direct plan.
  package var runsMin: Int
  /// The order that the rows of one key have in both inputs.
  package var order: [SortColumn] = []
  /// Set if the direct plan stops early. It then costs less than loading a batch that has more rows than this for each key.
  package var rowsPerKeyMax: Int?

  package init(
    keys: [(inner: Expression, outer: Expression)], conditions: [Expression], lookups: [KeyLookup] = [],
    areKeysKnownToCaller: Bool, runsMin: Int
  ) {
    self.keys = keys
    self.conditions = conditions
    self.lookups = lookups
    self.areKeysKnownToCaller = areKeysKnownToCaller
    self.runsMin = runsMin
  }
}

extension JoinKind {
  /// False for the kinds that only select rows of the left input.
  package var returnsPairs: Bool { self != .semi && self != .anti }
}
