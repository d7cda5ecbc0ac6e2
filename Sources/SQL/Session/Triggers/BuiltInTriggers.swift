import FSSQLCatalog
import FSSQLFunctions
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

extension BuiltInTrigger {
  /// Returns the row to write, or nil to skip the change. Throws 39P01 if the trigger is of the wrong kind.
  func run(_ call: TriggerCall, _ statement: StatementContext) throws -> [Datum]? {
    let needsOld = self == .suppressRedundantUpdates
    guard call.site.trigger.timing == .before, let new = call.new, call.old != nil || !needsOld else {
      throw SQLError(
        .triggerProtocolViolated, "\(name) must be fired BEFORE \(needsOld ? "" : "INSERT OR ")UPDATE, FOR EACH ROW")
    }
    guard needsOld, let old = call.old else { return try withSearchVector(new, call, statement) }
    return old.elementsEqual(new) { $0.isIdentical(to: $1) } ? nil : new
  }

  /// The arguments name the `tsvector` column, the configuration or its column, and the columns with the text.
  private func withSearchVector(_ row: [Datum], _ call: TriggerCall, _ statement: StatementContext) throws -> [Datum] {
    let arguments = call.site.trigger.arguments
    let columns = call.site.columns
    guard arguments.count >= 3 else {
      throw SQLError.invalidParameter("\(name) needs a tsvector column, a configuration and at least one text column")
    }
    func position(_ name: String, _ types: [SQLType]) throws -> Int {
      guard let position = columns.firstIndex(where: { $0.name === name }) else {
        throw SQLError(.undefinedColumn, "column \"\(name)\" does not exist")
      }
      guard types.contains(columns[position].type) else {
        throw SQLError(.datatypeMismatch, "column \"\(name)\" is not of type \(types[0].displayName)")
      }
      return position
    }
    let target = try position(arguments[0], [.tsvector])
    let configuration: Datum
    if self == .updateSearchVectorByColumn {
      configuration = row[try position(arguments[1], [.regconfig])]
      guard !configuration.isNull else {
        throw SQLError(.nullValueNotAllowed, "configuration column \"\(arguments[1])\" must not be null")
      }
    } else {
      guard try Syntax.Name(text: arguments[1]).schema != nil else {
        throw SQLError.invalidParameter("text search configuration name \"\(arguments[1])\" must be schema-qualified")
      }
      configuration = try TextFormat.parse(Array(arguments[1].utf8), as: .regconfig, statement)
    }
    let sources: [Int] = try arguments.dropFirst(2).map { try position($0, [.text, .varchar]) }
    guard call.site.assignsAny(of: sources.map { columns[$0].id }) else { return row }
    let texts: [[UInt8]] = sources.filter { !row[$0].isNull }.map { row[$0].bytes }
    let types: [SQLType] = [.regconfig, .text]
    let function = statement.functions.functions["to_tsvector"]?.first { $0.parameters == types }
    guard case .scalar(let parse)? = function?.body else { preconditionFailure("to_tsvector is built in") }
    statement.leaveLane()
    let document = Datum.bytes(Array(texts.joined(separator: " ".utf8)))
    var result = row
    result[target] = try parse(
      Call(values: [configuration, document], types: types, resultType: .tsvector, context: statement))
    return result
  }
}
