import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSTables

/// The template of a scan's `ScanProgram`, with the expressions of its constants compiled.
final class CompiledPushdown {
  private let template: ScanProgram
  private let constants: [(value: ScalarExpression, type: SQLType)]

  /// Returns nil if the scan has no pushdown.
  init?(_ scan: Scan, _ compiler: ExpressionCompiler) throws {
    guard let pushdown = scan.pushdown else { return nil }
    template = pushdown.template
    constants = try pushdown.constants.map { (try ScalarExpression($0, compiler), $0.type) }
  }

  /// Returns the program without its grouping. Returns nil if a constant is too large, or raises an error that the query might not.
  func program() throws -> ScanProgram? {
    var program = template
    for (position, constant) in constants.enumerated() {
      guard try Self.fill(&program.constants[position], with: constant.value, of: constant.type) else { return nil }
    }
    return program.hasSmallQueries ? program : nil
  }

  /// Gives a null constant the value of an expression. Returns false if the value is too large, or raises an error.
  static func fill(_ constant: inout ScanProgram.Value, with expression: ScalarExpression, of type: SQLType) throws
    -> Bool
  {
    var cell: [UInt8] = []
    do {
      let value = try expression.value()
      guard !value.isNull else { return true }
      try RowCodec.append(value, as: type, documents: .binary, to: &cell)
    } catch let error as SQLError
      where error.cause == nil && error.state != .queryCanceled && error.severity == .error && !error.requiresRollback
    {
      return false
    }
    constant.cell = cell
    return cell.count <= constant.encoding.cellBytesMax
  }
}
