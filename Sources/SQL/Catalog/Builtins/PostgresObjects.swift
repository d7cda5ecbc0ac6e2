import FSSQLBuiltins
import FSSQLSyntax
import FSSQLTypes

// The kinds of built-in objects. Letters have the meaning that they have in PostgreSQL's catalog, and the OID 0 means none.

/// A row of PostgreSQL's `pg_type`.
package struct PostgresType: Sendable {
  /// The columns of `pg_type` that name a function, in the order of `functions`.
  package static let functionColumns = [
    "typinput", "typoutput", "typreceive", "typsend", "typmodin", "typmodout", "typanalyze", "typsubscript",
  ]

  package let oid: OID
  let schema: String
  package let name: String
  package let displayName: String
  package let length: Int
  package let kind: String
  package let category: String
  package let isPreferred: Bool
  package let alignment: String
  package let storage: String
  package let element: OID
  package let array: OID
  package let functions: [OID]

  /// `typbyval`: whether PostgreSQL holds a value in one aligned machine integer.
  package var isPassedByValue: Bool {
    switch (length, alignment) {
    case (1, "c"), (2, "s"), (4, "i"), (8, "d"): true
    default: false
    }
  }

  init(_ row: inout PostgresRows.Reader) {
    oid = row.oid()
    schema = row.text()
    name = row.text()
    displayName = row.text()
    length = row.number()
    kind = row.text()
    category = row.text()
    isPreferred = row.flag()
    alignment = row.text()
    storage = row.text()
    element = row.oid()
    array = row.oid()
    functions = Self.functionColumns.map { _ in row.oid() }
  }
}

/// The inputs and the result of a function or an operator.
package struct PostgresSignature: Sendable {
  /// That of the function, or of the function behind the operator.
  package let function: OID
  package let inputs: [OID]
  package let result: OID
  /// The number of inputs at the end that have a default.
  var defaults = 0
  /// The type of the repeated arguments, if the last input is variadic.
  package var variadic: OID = 0

  /// Returns one type for each argument, or nil if the number of arguments or one of their types does not fit. `any` stands for
  /// a parameter that accepts its argument only in PostgreSQL, because FileStore lacks the type or the cast.
  package func parameters(for arguments: [SQLType]) -> [SQLType]? {
    var declared = inputs
    if variadic != 0, arguments.count >= inputs.count {
      declared = inputs.dropLast() + Array(repeating: variadic, count: arguments.count - inputs.count + 1)
    }
    guard (declared.count - defaults...declared.count).contains(arguments.count) else { return nil }
    let parameters = zip(arguments, declared).compactMap { argument, oid -> SQLType? in
      if let type = SQLType(representing: oid),
        type.isPolymorphic || Cast.isAllowed(from: argument, to: type, in: .implicit)
      {
        return type
      }
      let isAccepted = argument == .unknown || PostgresBuiltins.hasCast(from: argument.baseOID, to: oid, in: .implicit)
      return isAccepted ? .any : nil
    }
    return parameters.count == arguments.count ? parameters : nil
  }
}

/// A row of PostgreSQL's `pg_proc`.
package struct PostgresFunction: Sendable {
  package struct Parameter: Sendable {
    package typealias Mode = ParameterMode

    package var type: OID
    package var mode = Mode.input
    package var name = ""
    /// An expression in SQL.
    package var defaultValue: String?

    package init(type: OID, mode: Mode = .input, name: String = "", defaultValue: String? = nil) {
      self.type = type
      self.mode = mode
      self.name = name
      self.defaultValue = defaultValue
    }
  }

  package var oid: OID
  package var name: String
  package var kind = "f"
  package var volatility: String
  package var parallelSafety = "u"
  package var isStrict: Bool
  package var isLeakproof = false
  package var returnsSet: Bool
  package var cost = 1
  package var rows = 0
  package var result: OID
  /// The type of the repeated arguments.
  package var variadic: OID = 0
  /// For an ordered-set aggregate: the number of arguments before WITHIN GROUP.
  package var directArguments: Int?
  package var parameters: [Parameter]

  package init(
    oid: OID, name: String, kind: String = "f", volatility: String, parallelSafety: String = "u", isStrict: Bool,
    isLeakproof: Bool = false, returnsSet: Bool, cost: Int = 1, rows: Int = 0, result: OID, variadic: OID = 0,
    directArguments: Int? = nil, parameters: [Parameter]
  ) {
    self.oid = oid
    self.name = name
    self.kind = kind
    self.volatility = volatility
    self.parallelSafety = parallelSafety
    self.isStrict = isStrict
    self.isLeakproof = isLeakproof
    self.returnsSet = returnsSet
    self.cost = cost
    self.rows = rows
    self.result = result
    self.variadic = variadic
    self.directArguments = directArguments
    self.parameters = parameters
  }

  package var inputs: [Parameter] { parameters.filter { $0.mode.isInput } }

  package var signature: PostgresSignature {
    PostgresSignature(
      function: oid, inputs: inputs.map(\.type), result: result,
      defaults: parameters.count { $0.defaultValue != nil }, variadic: variadic)
  }
}

extension PostgresFunction {
  init(_ row: inout PostgresRows.Reader) {
    oid = row.oid()
    name = row.text()
    kind = row.text()
    volatility = row.text()
    parallelSafety = row.text()
    isStrict = row.flag()
    isLeakproof = row.flag()
    returnsSet = row.flag()
    cost = row.number()
    rows = row.number()
    result = row.oid()
    variadic = row.oid()
    directArguments = row.optionalText().map(PostgresRows.number)
    parameters = row.list().map(Parameter.init(text:))
  }
}

extension PostgresFunction.Parameter {
  /// Parses `type[:mode[:name[:default]]]`.
  fileprivate init(text: String) {
    let parts = text.utf8.split(separator: UInt8(ascii: ":"), maxSplits: 3, omittingEmptySubsequences: false).map {
      String(utf8: $0)
    }
    guard let mode = parts.count > 1 ? Mode(rawValue: parts[1]) : .input else {
      preconditionFailure("a built-in function has only input, output and variadic parameters")
    }
    self.init(
      type: OID(PostgresRows.number(parts[0])), mode: mode, name: parts.count > 2 ? parts[2] : "",
      defaultValue: parts.count > 3 ? parts[3] : nil)
  }
}

/// A row of PostgreSQL's `pg_operator`.
package struct PostgresOperator: Sendable {
  package let oid: OID
  package let name: String
  /// 0 for a prefix operator.
  package let left: OID
  package let right: OID
  package let result: OID
  package let function: OID
  package let commutator: OID
  package let negator: OID
  package let canMerge: Bool
  package let canHash: Bool

  package var signature: PostgresSignature {
    PostgresSignature(function: function, inputs: left == 0 ? [right] : [left, right], result: result)
  }

  init(_ row: inout PostgresRows.Reader) {
    oid = row.oid()
    name = row.text()
    left = row.oid()
    right = row.oid()
    result = row.oid()
    function = row.oid()
    commutator = row.oid()
    negator = row.oid()
    canMerge = row.flag()
    canHash = row.flag()
  }
}

/// A row of PostgreSQL's `pg_cast`.
package struct PostgresCast: Sendable {
  package let oid: OID
  package let source: OID
  package let target: OID
  package let function: OID
  package let contextLetter: String
  package let method: String

  package var context: Cast.Context {
    contextLetter == "i" ? .implicit : contextLetter == "a" ? .assignment : .explicit
  }

  init(_ row: inout PostgresRows.Reader) {
    oid = row.oid()
    source = row.oid()
    target = row.oid()
    function = row.oid()
    contextLetter = row.text()
    method = row.text()
  }
}

/// A run-time parameter of PostgreSQL, with its description in `pg_settings`.
package struct PostgresParameter: Sendable {
  package let name: String
  package let context: String
  /// Nil if `pg_settings` and SHOW ALL omit the parameter.
  package let valueType: String?
  package let category: String
  package let unit: String?
  package let minimum: String?
  package let maximum: String?
  package let choices: [String]
  /// In the parameter's unit. It is empty for a string.
  package let defaultValue: String

  /// Whether SET can change the parameter.
  package var isSettable: Bool { context == "user" || context == "superuser" }
  /// Whether a client can choose the value, at least when it connects.
  package var isChosenByClient: Bool { isSettable || context.hasSuffix("backend") }

  init(_ row: inout PostgresRows.Reader) {
    name = row.text()
    context = row.text()
    valueType = row.optionalText()
    category = row.text()
    unit = row.optionalText()
    minimum = row.optionalText()
    maximum = row.optionalText()
    choices = row.list()
    defaultValue = row.text()
  }
}

extension SQLType {
  /// Returns the type that FileStore uses for one of PostgreSQL's. Node trees and access privileges are text.
  package init?(representing oid: OID) {
    let nodeTree: OID = 194
    let accessList: OID = 1034
    self.init(oid: oid == nodeTree ? Self.text.oid : oid == accessList ? Self.textArray.oid : oid)
  }
}
