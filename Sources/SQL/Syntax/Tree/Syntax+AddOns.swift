/// The kinds of *add-ons*: extensions, collations, operators, casts, statistics objects and the objects of text search. The raw
/// values are their names in messages.
package enum AddOnKind: String, Sendable {
  case `extension`
  case collation
  case configuration = "text search configuration"
  case dictionary = "text search dictionary"
  case `operator`, cast
  case statistics = "statistics object"

  fileprivate var keywords: String { self == .statistics ? "STATISTICS" : rawValue.uppercased() }
}

extension Syntax {
  /// A statement about add-ons. An option whose value is a name has one value for each part of it.
  package struct AddOnDefinition: Sendable {
    package enum Action: Sendable {
      case create(Name, [Option], ifNotExists: Bool)
      case createStatistics(Statistics)
      case alter(Name, AddOnChange)
      case drop([Name], ifExists: Bool, cascades: Bool)
    }

    package let kind: AddOnKind
    package let action: Action

    var tag: String {
      switch action {
      case .create, .createStatistics: "CREATE " + kind.keywords
      case .alter(_, .comment): "COMMENT"
      case .alter(_, .setLanguageOwner): "ALTER LANGUAGE"
      case .alter: "ALTER " + kind.keywords
      case .drop: "DROP " + kind.keywords
      }
    }
  }

  package struct Statistics: Sendable {
    /// Nil if it is to be made from the names of the table and its columns.
    package let name: Name?
    package let kinds: [String]
    package let keys: [Expression]
    package let table: Name
    package let ifNotExists: Bool
  }

  /// The object of ALTER EXTENSION … ADD or DROP.
  package enum ExtensionMember: Sendable {
    case object(Object)
    case routine(RoutineName)
    case operatorOrCast(OperatorName)
    case addOn(AddOnKind, Name)
  }

  package enum AddOnChange: Sendable {
    case member(ExtensionMember, isAdded: Bool)
    case rename(String)
    case setSchema(String)
    case setOwner(RoleName)
    case comment(String?)
    case refreshVersion
    case statisticsTarget(Int, ifExists: Bool)
    /// For the language that an extension of the same name provides.
    case setLanguageOwner(RoleName)
    /// The new version of an extension, or options of a dictionary.
    case options([Option])
    /// Without token types, the change applies to all.
    case mapping(tokenTypes: [String], MappingChange, dictionaries: [Name])
  }

  package enum MappingChange: Sendable {
    case add, set
    /// Replaces the first dictionary by the second.
    case replace
    case drop(ifExists: Bool)
  }
}
