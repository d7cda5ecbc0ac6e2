import FSSQLFunctions
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// JSON_EXISTS, JSON_VALUE or JSON_QUERY. Unlike `CallNode`, it looks up the path once for a batch, and evaluates an expression
/// after DEFAULT only for the rows that need it.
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
    let environment = context.environment
    var call = site.makeCall(environment)
    defer { site.recycle(&call) }
    var path: PreparedPath?
    result.reserve(rows.count)
    for row in 0..<rows.count {
      try environment.checkInterruptOccasionally()
      for position in arguments.indices { call.values[position] = arguments[position][row] }
      if row == 0 || !operands[1].isUniform {
        path = try call.values[1].isNull ? nil : environment.path(call.values[1].bytes)
      }
      let value = try query.value(of: call, path: path, input) { try operands[$0].value(at: rows[row]) }
      try context.count(value)
      result.append(value)
    }
  }
}
