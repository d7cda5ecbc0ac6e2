import FSSQLCatalog
import FSSQLTypes

/// A part of a table's definition that can fail by itself, such as an index or a constraint. The check then continues without it.
struct Rule {
  /// Such as `index "orders_idx"`. It is unique within the table.
  let name: String

  /// Thrown if a rule cannot be evaluated, whatever the rows are.
  struct Failure: Error {
    let rule: Rule
    let note: IntegrityNote
  }

  init(_ kind: String, _ object: String) { name = "\(kind) \"\(object)\"" }
  init(_ index: IndexDescriptor) { self.init("index", index.name) }

  /// Runs `body`, and turns its errors into a `Failure` unless they interrupt the whole check.
  func attempt<Result>(_ body: () throws -> Result) throws -> Result {
    do { return try body() } catch let error as SQLError where !error.interruptsCheck {
      throw Failure(rule: self, note: IntegrityNote(unchecked: "The \(name)", because: error))
    }
  }

  /// Like `attempt`, for one row. Returns the error if the row's values have caused it.
  func evaluate<Value>(_ body: () throws -> Value) throws -> Result<Value, SQLError> {
    try attempt {
      do { return .success(try body()) } catch let error as SQLError where error.isCausedByValue {
        return .failure(error)
      }
    }
  }

  func problem(evaluationFailsIn names: TableNames) -> IntegrityProblem {
    IntegrityProblem(
      .failingExpression, name, "The expression of the \(name) fails for some rows.",
      remedy: "Restore the earlier definition of the function that it calls, or drop it from \(names.table).")
  }
}

extension SQLError {
  /// A missing privilege, a name that the owner's search path lacks, or a lack of resources says nothing about a row.
  fileprivate var isCausedByValue: Bool {
    guard !interruptsCheck else { return false }
    return isRaised || isDataException || state.code.hasPrefix("23") || state == .programLimitExceeded
  }
}
