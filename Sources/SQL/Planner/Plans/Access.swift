import FSSQLCatalog
import FSSQLFunctions
import FSSQLTypes
import FSVectors

/// The part of an index that a scan reads. It can include rows that do not match, so the filter above the scan still has all
/// conditions.
package struct Access {
  /// The values of one key column.
  package struct KeyPart {
    package enum Kind: Equatable {
      case equal
      /// Like `equal`, but a null finds the nulls.
      case notDistinct
      /// The value is an array. The lists of one group have the same length, and their elements at one position belong together.
      case list(group: Int)
      /// Each value that the index has. An access has at most one such part, and no list before it.
      case skipped(expectedValues: Int)
    }

    package var value: Expression
    package var kind: Kind

    package init(_ value: Expression, _ kind: Kind) {
      self.value = value
      self.kind = kind
    }

    /// Whether the column can have several values.
    package var isList: Bool { group != nil || isSkipped }
    package var isSkipped: Bool { if case .skipped = kind { true } else { false } }
    package var group: Int? { if case .list(let group) = kind { group } else { nil } }
    package var mayBeNull: Bool { kind == .notDistinct || isSkipped }
  }

  package struct Bound {
    package var value: Expression
    package var isInclusive: Bool

    package init(value: Expression, isInclusive: Bool) {
      self.value = value
      self.isInclusive = isInclusive
    }
  }

  /// Finds the keys of rows in several indexes.
  package final class Combination {
    package enum Kind { case union, intersection }

    package let kind: Kind
    package let parts: [Access]

    /// If the keys take more memory, the scan reads more rows instead.
    package static var keyBytesMax: Int { 32 << 20 }

    package init(_ kind: Kind, _ parts: [Access]) {
      self.kind = kind
      self.parts = parts
    }
  }

  /// Returns all rows by ascending distance between a column of a trigram index and an operand.
  package final class Nearest {
    package let distance: Expression
    package let column: Int
    package let operand: Expression
    package let measure: Trigrams.Measure

    package init(_ distance: Expression, column: Int, operand: Expression, _ measure: Trigrams.Measure) {
      self.distance = distance
      self.column = column
      self.operand = operand
      self.measure = measure
    }
  }

  /// Returns rows roughly by ascending distance between the key of an approximate index and an operand. If a sort by that distance
  /// has a limit, the scan omits the rows that it probably does not need. Otherwise it returns all rows.
  package final class Ranking {
    package let distance: Expression
    package let operand: Expression
    package let format: CodeFormat
    /// The expected share of the index's rows that pass the scan's conditions. It is positive.
    package let selectivity: Double

    package init(_ distance: Expression, operand: Expression, _ format: CodeFormat, selectivity: Double) {
      self.distance = distance
      self.operand = operand
      self.format = format
      self.selectivity = selectivity
    }

    /// Returns about how many rows a search with the default settings reads, in order to find this many nearest ones
    /// (Docs/Decisions/0234).
    package static func rowsRead(toFind rows: Double) -> Double { max(40, 6 * rows) }
  }

  /// Nil for the primary key, and for a combination.
  package var index: IndexDescriptor?
  /// The values of the leading columns.
  package var prefix: [KeyPart] = []
  /// The bounds on the next column, and whether its nulls are left out.
  package var lower: Bound?
  package var upper: Bound?
  package var excludesNulls = false
  /// If there are any, only these parts of the same index are read, in its order. They lie within `prefix`, and may overlap.
  package var alternatives: [Access] = []
  /// For an inverted index: its columns with their types, each with an operator and its right operand or a list for ANY.
  package var search: [(column: Int, type: SQLType, symbol: String, operand: Expression, isList: Bool)]?
  package var combination: Combination?
  package var nearest: Nearest?
  package var ranking: Ranking?
  /// For WHERE CURRENT OF and `ctid`: the stored key of the only row, or an array of such keys.
  package var storedKey: Expression?
  package var isBackward = false
  /// Whether the plan relies on the order of the rows.
  package var providesOrder = false
  /// Whether the prefix covers all columns of a unique index, and cannot find nulls.
  package var isPoint = false
  /// The conditions from which the above were derived. They follow from those of the filter.
  package var conditions: [Expression] = []
  /// Those of `conditions` that hold for every row that is read.
  package var impliedConditions: [Expression] = []
  /// The rules to which the optimizer owes this access.
  package var rules: RuleSet = []

  package init(index: IndexDescriptor? = nil) { self.index = index }

  package var readsOneRow: Bool {
    isPoint && (prefix.isEmpty ? storedKey?.type.element == nil : !prefix.contains { $0.isList })
  }
  package var isOnePrimaryKey: Bool { index == nil && readsOneRow }
  /// Whether the scan gets the keys of its rows from a search, and so does not follow the order of an index's keys.
  package var findsRowKeys: Bool { search != nil || combination != nil || nearest != nil || ranking != nil }
  package var isOneRange: Bool { !isPoint && !findsRowKeys && alternatives.isEmpty && !prefix.contains { $0.isList } }
  package var isWhole: Bool { prefix.isEmpty && lower == nil && upper == nil && !excludesNulls && isOneRange }

  /// The secondary indexes that are read.
  package var indexes: [IndexDescriptor] { combination?.parts.flatMap { $0.indexes } ?? index.map { [$0] } ?? [] }

  /// The positions of the lists in `prefix`, for each group.
  package var listGroups: [[Int]] {
    var groups: [[Int]] = []
    for position in prefix.indices where prefix[position].group != nil {
      if let known = groups.firstIndex(where: { prefix[$0[0]].kind == prefix[position].kind }) {
        groups[known].append(position)
      } else {
        groups.append([position])
      }
    }
    return groups
  }

  /// Returns the conditions that have to be checked for the rows that are read.
  package func removingImplied(from conditions: [Expression]) -> [Expression] {
    conditions.filter { !impliedConditions.contains(where: $0.hasSameLiterals) }
  }
}
