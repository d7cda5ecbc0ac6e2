import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// The first row of a batch that cannot be written.
struct RowFailure {
  let row: Int
  let error: SQLError
}

/// Finds the first row of a batch that violates a NOT NULL or CHECK constraint.
///
/// It tests whole vectors only to skip the rows that are certainly valid. From the first other row on, `ConstraintChecker` decides
/// one row at a time, and builds the error.
final class BatchChecker {
  private let columns: [Vector]
  private let notNull: [Vector]
  /// Nil if a check is volatile, and so must be evaluated only once for each row, for a partition, and for values that change
  /// when they are stored.
  private let checks: [ExpressionList]?
  private let checker: ConstraintChecker
  private let isExisting: Bool

  /// `rows` has the columns of the rules. With `isExisting`, the errors say that the table already contains the row.
  init(_ rules: TableRules, rows: VectorSet, isExisting: Bool, _ context: ExecutionContext) throws {
    let compiler = ExpressionCompiler(for: rows, context)
    let columns = rules.columns.map(rows.vector)
    self.columns = columns
    notNull = zip(rules.table.columns, columns).compactMap { $0.isNotNull ? $1 : nil }
    checker = ConstraintChecker(rules, Evaluator(context))
    if rules.checks.contains(where: \.isVolatile) || rules.partition != nil || checker.normalizer != nil {
      checks = nil
    } else {
      checks = try rules.checks.map { try ExpressionList([$0], copiesColumns: true, compiler) }
    }
    self.isExisting = isExisting
  }

  /// Examines the first `count` rows.
  func firstFailure(count: Int) throws -> RowFailure? {
    for row in try validRows(count: count)..<count {
      do { try checker.check([columns.row(row)], isExisting: isExisting) } catch let error as SQLError
        where error.concernsRow
      {
        return RowFailure(row: row, error: error)
      }
    }
    return nil
  }

  /// Returns a number of leading rows that are valid.
  private func validRows(count: Int) throws -> Int {
    guard let checks else { return 0 }
    var valid = count
    for vector in notNull {
      if let typed = vector.typed, typed.marks == nil { continue }
      valid = (0..<valid).first { vector.isNull(at: $0) } ?? valid
    }
    for check in checks where valid > 0 {
      defer { check.reset() }
      do { try check.evaluate(Rows(count: valid)) } catch let error as SQLError
        where error.concernsRow && !error.requiresRollback
      {
        return 0
      }
      let results = check.vectors[0].values(at: Rows(count: valid))
      valid = (0..<valid).first { !results.isNull(at: $0) && !results.isTrue(at: $0) } ?? valid
    }
    return valid
  }
}

extension SQLError {
  /// Whether the values of a row can be the cause. False for a cancellation, a conflict, or a lack of resources.
  package var concernsRow: Bool {
    cause == nil && !["08", "40", "53", "55P03", "57", "58", "72"].contains { state.code.hasPrefix($0) }
  }
}
