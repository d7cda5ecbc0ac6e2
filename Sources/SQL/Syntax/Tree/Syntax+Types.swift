import FSSQLTypes

// Composite types, domains, and the parts of values.

extension Syntax {
  package enum Subscript: Sendable {
    case index(Expression)
    case slice(lower: Expression?, upper: Expression?)
  }

  /// One step from a value to a part of it. Adjacent subscripts are one step.
  package enum Indirection: Sendable {
    /// Nil stands for `*`.
    case field(String?)
    case subscripts([Subscript])
  }

  package enum TypeDefinition: Sendable {
    case createComposite(Name, [Column])
    /// The changes add or drop a column, or set its type.
    case alterComposite(Name, [TableChange], cascades: Bool)
    case createDomain(Name, value: Column, checks: [Constraint])
    case alterDomain(Name, DomainChange)
    indirect case createRange(RangeType)

    var tag: String {
      switch self {
      case .createComposite, .createRange: "CREATE TYPE"
      case .alterComposite: "ALTER TYPE"
      case .createDomain: "CREATE DOMAIN"
      case .alterDomain: "ALTER DOMAIN"
      }
    }
  }

  /// CREATE TYPE … AS RANGE.
  package struct RangeType: Sendable {
    package var name: Name
    package var subtype: TypeName
    package var operatorClass: Name?
    package var difference: Name?
    package var multirange: Name?
  }

  package enum DomainChange: Sendable {
    case setDefault(Expression?)
    case setNotNull(Bool)
    case addCheck(Constraint)
    case dropCheck(String, ifExists: Bool)
    case validateCheck(String)
  }
}

extension Syntax.ObjectKind {
  package var isType: Bool { self == .type || self == .domain }
}

extension Syntax.TypeName {
  /// Encodes the modifiers for the type that the name stands for. Returns -1 if there are none.
  ///
  /// Throws 42601 if the type takes no modifier, and 22P02 or 22023 if one is invalid.
  package func modifier(for type: SQLType) throws -> Int32 {
    guard let invalidModifier else { return try TypeModifier.encode(modifiers, for: type) }
    // Every type that takes modifiers accepts this one.
    _ = try TypeModifier.encode([1], for: type)
    throw SQLError.invalidText(.int4, invalidModifier.utf8)
  }
}
