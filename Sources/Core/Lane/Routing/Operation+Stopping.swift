import FSAPI

extension Operation {
  /// Whether a stopping node still accepts the operation from a client. Transactions that have begun may finish.
  var isServedWhileStopping: Bool {
    if case .transaction(let call) = unscoped, case .on = call.action { return true }
    return isNodeLevel
  }
}
