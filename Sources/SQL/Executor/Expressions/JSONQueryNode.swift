import FSEncoding
import FSSQLFunctions
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// JSON_EXISTS, JSON_VALUE or JSON_QUERY. Unlike `CallNode`, it prepares the path and its variables once for a batch, reads a stored
/// document in place, and evaluates an expression after DEFAULT only for the rows that need it.
final class JSONQueryNode: ExpressionNode {
  private let query: JSONQuery
  private let input: JSONInput
  private var site: CallSite

  init(
    _ query: JSONQuery, _ input: JSONInput, _ site: CallSite, _ operands: [CompiledExpression],
    _ context: ExecutionContext
  ) {
    self.query = query
    self.input = input
    self.site = site
    super.init(operands, context)
  }

  override func evaluate(_ rows: Rows, appendingTo result: Vector) throws {
    let arguments = try operands[..<query.firstDefault].map { try $0.values(rows) }
    guard let pin = site.function.patternPin else { return try evaluate(rows, with: arguments, appendingTo: result) }
    try context.environment.withPatternVersion(pin.version) { try evaluate(rows, with: arguments, appendingTo: result) }
  }

  private func evaluate(_ rows: Rows, with arguments: [Values], appendingTo result: Vector) throws {
    let environment = context.environment
    var call = site.makeCall(environment)
    defer { site.recycle(&call) }
    let isBinary = call.types[0] == .jsonb
    let isPathUniform = operands[1].isUniform
    let areVariablesUniform = operands[2..<query.firstDefault].allSatisfy { $0.isUniform }
    var path: PreparedPath?
    var bound: BoundPath?
    result.reserve(rows.count)
    for row in 0..<rows.count {
      try environment.checkInterruptOccasionally()
      if row == 0 || !isPathUniform || !areVariablesUniform {
        for position in 1..<arguments.count { call.values[position] = arguments[position][row] }
        if row == 0 || !isPathUniform {
          path = try call.values[1].isNull ? nil : environment.path(call.values[1].bytes)
        }
        bound = nil
      }
      func defaults(_ position: Int) throws -> Datum { try operands[position].value(at: rows[row]) }
      let value: Datum
      if isBinary, let path, !arguments[0].isNull(at: row) {
        // Converting the variables can fail, which a row without a document must not notice.
        let own = try bound ?? input.bind(path, toVariablesOf: call)
        bound = own
        value = try self.value(in: arguments[0], at: row, own, environment, defaults)
      } else {
        // Without a path, the result is that of a null document.
        call.values[0] = isBinary ? .null : arguments[0][row]
        value = try query.value(of: call, path: path, input, defaults: defaults)
      }
      try context.count(value)
      result.append(value)
    }
  }

  private func value(
    in documents: Values, at row: Int, _ path: BoundPath, _ context: any FunctionContext, _ defaults: JSONQuery.Defaults
  ) throws -> Datum {
    try documents.withDocument(at: row) { document in
      try query.value(in: document, path, context, defaults: defaults) {
        JSONBSlice(document.isValidated ? documents[row].jsonb : JSONB(try JSONBView(document)))
      }
    }
  }
}
