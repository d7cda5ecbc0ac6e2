import FSSQLTypes

/// What SET TRANSACTION chooses, and the rules for changing it.
struct TransactionCharacteristics {
  var isolationLevel: IsolationLevel
  var isReadOnly: Bool
  /// The choice of DEFERRABLE or NOT DEFERRABLE, if one was made.
  var deferral: Bool?

  /// `isEarly` says that the transaction has had no query and has no savepoint. Throws 22023 or 25001.
  mutating func set(_ name: String, to value: String, isEarly: Bool) throws {
    let invalid = SQLError.invalidParameter("invalid value for parameter \"\(name)\": \"\(value)\"")
    guard name != "transaction_isolation" else {
      guard let level = IsolationLevel(name: value) else { throw invalid }
      guard isEarly || level == isolationLevel else {
        throw SQLError(.activeTransaction, "SET TRANSACTION ISOLATION LEVEL must be called before any query")
      }
      isolationLevel = level
      return
    }
    guard let isOn = TextFormat.boolean(value) else { throw invalid }
    guard name == "transaction_read_only" else {
      guard isEarly else {
        throw SQLError(.activeTransaction, "SET TRANSACTION [NOT] DEFERRABLE must be called before any query")
      }
      deferral = isOn
      return
    }
    guard isEarly || isOn || !isReadOnly else {
      throw SQLError(.activeTransaction, "transaction read-write mode must be set before any query")
    }
    isReadOnly = isOn
  }
}
