/// The collation that a COLLATE clause gives to an expression (PostgreSQL's manual, section 24.2.2).
///
/// All supported collations sort alike, so it has no effect on values. It is derived only to reject expressions that combine two.
enum ExplicitCollation: UInt8, CaseIterable {
  /// The binder has not examined the expression.
  case undetermined
  case absent
  case standard, c, posix, cUTF8, ucsBasic

  /// The name is that of a supported collation.
  init(named name: String) { self = Self.allCases.first { $0.name == name } ?? .cUTF8 }

  private var name: String? {
    switch self {
    case .undetermined, .absent: nil
    case .standard: "default"
    case .c: "C"
    case .posix: "POSIX"
    case .cUTF8: "C.utf8"
    case .ucsBasic: "ucs_basic"
    }
  }

  /// Returns the collation of an expression's result. Throws 42P21 if the operands of one of its nodes conflict.
  static func of(_ expression: Expression) throws -> ExplicitCollation {
    guard expression.collation == .undetermined else { return expression.collation }
    // Each field of a row has its own collation.
    guard expression.operation != .row else { return .absent }
    guard expression.operation != .rowComparison else { return try of(expression.arguments[0]) }
    let common = try common(expression.arguments)
    return expression.type.isCollatable ? common : .absent
  }

  /// Throws 42P21 if two of the values have different collations.
  @discardableResult
  static func common(_ values: [Expression]) throws -> ExplicitCollation {
    var common = ExplicitCollation.absent
    for value in values {
      let own = try of(value)
      guard own != common, let name = own.name else { continue }
      if let first = common.name {
        throw SQLError(
          SQLState("42P21"), "collation mismatch between explicit collations \"\(first)\" and \"\(name)\"",
          hint: "Use the same COLLATE clause for both, or remove one.", at: value.location)
      }
      common = own
    }
    return common
  }
}

extension SQLType {
  var isCollatable: Bool { (element ?? self).category == .string }
}
