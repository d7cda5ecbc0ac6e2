/// The keywords of SQL/JSON (PostgreSQL's manual, section 9.16), which its syntax tree and its functions share.
package enum SQLJSON {
  /// The clause FORMAT JSON, which says that a string is the text of a document.
  package enum Format: String, Sendable {
    case json = "FORMAT JSON"
    case utf8 = "FORMAT JSON ENCODING UTF8"
    case utf16 = "FORMAT JSON ENCODING UTF16"
    case utf32 = "FORMAT JSON ENCODING UTF32"
  }

  /// What IS JSON asks for.
  package enum ItemType: String, Sendable {
    case value = "JSON"
    case object = "JSON OBJECT"
    case array = "JSON ARRAY"
    case scalar = "JSON SCALAR"
  }

  package enum QueryKind: String, Sendable {
    case exists = "json_exists"
    case value = "json_value"
    case query = "json_query"
  }

  /// Whether JSON_QUERY puts its items in an array: never, if there are several, or always.
  package enum Wrapper: String, Sendable {
    case without = "WITHOUT WRAPPER"
    case conditional = "WITH CONDITIONAL WRAPPER"
    case unconditional = "WITH UNCONDITIONAL WRAPPER"
  }

  /// What precedes ON EMPTY or ON ERROR.
  package enum Behavior: String, Sendable {
    case error = "ERROR"
    case null = "NULL"
    case `true` = "TRUE"
    case `false` = "FALSE"
    case unknown = "UNKNOWN"
    case emptyArray = "EMPTY ARRAY"
    case emptyObject = "EMPTY OBJECT"
    /// An expression follows.
    case `default` = "DEFAULT"
  }

  /// The options of a constructor of objects or arrays.
  package struct Container: Equatable, Sendable {
    package var isObject: Bool
    /// ABSENT ON NULL.
    package var omitsNulls: Bool
    package var hasUniqueKeys: Bool

    package init(isObject: Bool, omitsNulls: Bool, hasUniqueKeys: Bool = false) {
      self.isObject = isObject
      self.omitsNulls = omitsNulls
      self.hasUniqueKeys = hasUniqueKeys
    }
  }
}
