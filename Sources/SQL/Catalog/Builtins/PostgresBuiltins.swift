import FSSQLBuiltins
import FSSQLSyntax
import FSSQLTypes

// What PostgreSQL 15 has built in, and which part of it FileStore implements.
//
//     Tests/sql/generators/generate_builtins.py ─► Generated/ ─► PostgresBuiltins ─► 0A000 instead of "does not exist"
//                                                           │
//                                 FunctionTable, Cast ─► ImplementedBuiltins ─► pg_proc, pg_operator, pg_cast, regproc
//
// The binder resolves names with FileStore's own tables, and turns to these lists only when that fails. Each list is parsed
// when it is first used, so a statement that succeeds normally pays nothing (Docs/Decisions/0075).

/// The built-in objects of PostgreSQL 15, whether or not FileStore implements them. The arrays are ordered by OID, and the
/// dictionaries are never iterated.
package enum PostgresBuiltins {
  package static let functions = PostgresRows.read(PostgresRows.functions, as: PostgresFunction.init)
  package static let operators = PostgresRows.read(PostgresRows.operators, as: PostgresOperator.init)
  package static let casts = PostgresRows.read(PostgresRows.casts, as: PostgresCast.init)
  package static let parameters = PostgresRows.read(
    PostgresRows.parameters + "\n" + newerParameters, as: PostgresParameter.init)

  private static let types = PostgresRows.read(PostgresRows.types, as: PostgresType.init)
  private static let typesByOID = Dictionary(grouping: types, by: \.oid)
  private static let typesByName = Dictionary(grouping: types, by: \.name)
  private static let functionsByName = Dictionary(grouping: functions, by: \.name)
  private static let operatorsByName = Dictionary(grouping: operators, by: \.name)
  private static let castsBySource = Dictionary(grouping: casts, by: \.source)
  private static let parametersByName = Dictionary(grouping: parameters, by: \.name.asciiLowercased)
  /// The parameters of PostgreSQL 17 that FileStore has, in the form of the generated rows.
  private static let newerParameters =
    "transaction_timeout;user;integer;Client Connection Defaults / Statement Behavior;ms;0;2147483647;;0"
  private static let roles = PostgresRows.read(PostgresRows.roles) { $0.text() }

  package static func type(_ oid: OID) -> PostgresType? { typesByOID[oid]?.first }

  /// A name without a schema is looked up in `pg_catalog`.
  package static func type(named name: Syntax.Name) -> PostgresType? {
    typesByName[name.name]?.first { $0.schema == name.schema ?? SchemaDescriptor.system.name }
  }

  package static func functions(named name: String) -> [PostgresFunction] { functionsByName[name] ?? [] }
  package static func operators(named name: String) -> [PostgresOperator] { operatorsByName[name] ?? [] }
  package static func parameter(named name: String) -> PostgresParameter? {
    parametersByName[name.asciiLowercased]?.first
  }
  package static func isPredefinedRole(_ name: String) -> Bool { roles.contains(name) }

  /// Whether `pg_cast` has a cast that the context allows, between two types or between the elements of two array types.
  package static func hasCast(from source: OID, to target: OID, in context: Cast.Context) -> Bool {
    if let cast = castsBySource[source]?.first(where: { $0.target == target }) { return cast.context <= context }
    guard let from = type(source), let to = type(target), from.category == "A", type(to.element)?.array == target
    else { return false }
    return hasCast(from: from.element, to: to.element, in: context)
  }
}

extension PostgresRows {
  /// Reads the fields of one line from left to right.
  struct Reader {
    fileprivate var fields: IndexingIterator<[ArraySlice<UInt8>]>

    mutating func text() -> String {
      guard let field = fields.next() else { preconditionFailure("a generated row has all its fields") }
      return String(utf8: field)
    }

    /// Returns nil for an empty field.
    mutating func optionalText() -> String? {
      let text = text()
      return text.isEmpty ? nil : text
    }

    mutating func number() -> Int { PostgresRows.number(text()) }
    mutating func oid() -> OID { OID(number()) }
    mutating func flag() -> Bool { text() == "t" }
    mutating func list() -> [String] { text().utf8.split(separator: UInt8(ascii: ",")).map { String(utf8: $0) } }
  }

  static func number(_ text: String) -> Int {
    guard let number = Int(text) else { preconditionFailure("a generated number is valid") }
    return number
  }

  static func read<Row>(_ text: String, as row: (inout Reader) -> Row) -> [Row] {
    Array(text.utf8).split(separator: UInt8(ascii: "\n")).map { line in
      let fields = line.split(separator: UInt8(ascii: ";"), omittingEmptySubsequences: false)
      var reader = Reader(fields: fields.makeIterator())
      return row(&reader)
    }
  }
}
