/// How an expression is written, as far as that decides whether pretty text needs parentheses around it.
enum OperandForm {
  /// A column or a constant.
  case atom
  /// A function call, or any other construct that has its own delimiters.
  case call
  case cast
  case sum, product
  /// Any other operator, a test with IS, or a subquery.
  case operation
  /// A comparison with ANY or ALL, a comparison of two rows, or COLLATE.
  case quantified
  case not, and, or

  init(_ expression: Expression) {
    switch expression.operation {
    case .constant, .column, .parameter, .wholeRow: self = .atom
    case .cast, .domainCheck: self = .cast
    case .call(let function) where function.isOperator || expression.routine?.operation != nil:
      let symbol = expression.arguments.count == 2 ? function.name : ""
      self = ["+", "-"].contains(symbol) ? .sum : ["*", "/", "%"].contains(symbol) ? .product : .operation
    case .call(let function): self = if case .test? = function.construct { .operation } else { .call }
    case .isNull, .isTruth, .isDistinct: self = .operation
    case .arrayComparison, .rowComparison: self = .quantified
    case .not: self = .not
    case .and: self = .and
    case .or: self = .or
    default: self = .call
    }
  }

  /// Like PostgreSQL, this relies only on the precedence among arithmetic operators, and on that of the logical ones.
  func needsParentheses(within parent: OperandForm, isFirst: Bool) -> Bool {
    switch (self, parent) {
    case (.atom, _), (.call, _), (.cast, _), (.product, .sum): false
    case (.sum, .sum), (.product, .product): !isFirst
    case (.sum, _), (.product, _), (.operation, _): parent != .not && parent != .and && parent != .or && parent != .call
    case (.not, _), (.and, _): parent != .and && parent != .or
    case (.or, _): parent != .or
    case (.quantified, _): true
    }
  }
}
