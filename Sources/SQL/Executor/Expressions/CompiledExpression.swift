import FSSQLFunctions
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// An expression whose columns have been resolved to vectors. It is evaluated one node and one vector at a time.
///
///     price * $1 > 100          ComparisonNode ─┬─ CallNode ─┬─ the input's vector of `price`
///                                               │            └─ the first parameter
///                                               └─ a constant
///
/// Columns, constants, parameters and outer values are read where they are. Only a node writes its values, to a temporary vector
/// that its parent empties after use. An expression that is the same for all rows is computed for one row of each batch.
struct CompiledExpression {
  /// The column, the vector that contains the one value, or the temporary vector for the node's values.
  let vector: Vector
  /// Set if every row has the same value: its position in `vector`.
  private let uniformPosition: Int?
  private let node: ExpressionNode?

  init(column: Vector) {
    vector = column
    uniformPosition = nil
    node = nil
  }

  init(valueAt position: Int, in vector: Vector) {
    self.vector = vector
    uniformPosition = position
    node = nil
  }

  init(_ node: ExpressionNode, isUniform: Bool, temporary: Vector) {
    vector = temporary
    uniformPosition = isUniform ? 0 : nil
    self.node = node
  }

  var isUniform: Bool { uniformPosition != nil }
  var isComputed: Bool { node != nil }
  /// Whether an `append` that throws has appended only the values of the first rows, if any.
  var appendsInOrder: Bool { node is CallNode || node is CastNode || node is SubqueryNode }

  /// Returns the values for some rows, of which there must be at least one. The caller must call `discard` afterwards, also
  /// after an error.
  @inline(__always) func values(_ rows: Rows) throws -> Values {
    try compute(rows)
    return view(of: rows)
  }

  /// The first half of `values`.
  @inline(__always) fileprivate func compute(_ rows: Rows) throws {
    if let node { try node.run(isUniform ? Rows(count: 1) : rows, appendingTo: vector) }
  }

  /// The second half of `values`.
  @inline(__always) fileprivate func view(of rows: Rows) -> Values {
    if let uniformPosition { return vector.values(repeating: uniformPosition) }
    return vector.values(at: node == nil ? rows : Rows(count: rows.count))
  }

  /// Releases the values that `values` has computed.
  @inline(__always) func discard() { if node != nil { vector.reset() } }

  /// Appends one value for each row.
  func append(_ rows: Rows, to result: Vector) throws {
    guard rows.count > 0 else { return }
    if let node, !isUniform || rows.count == 1 { return try node.run(rows, appendingTo: result) }
    defer { discard() }
    result.append(try values(rows), count: rows.count)
  }

  /// Returns the value for one row.
  func value(at row: Int) throws -> Datum {
    defer { discard() }
    return try values(Rows(only: row))[0]
  }
}

/// An operation within a compiled expression. Each subclass implements one family of operations.
///
/// A node evaluates its operands once, and then offers a large batch to its kernel, if it has one. If the kernel declines, the node
/// computes the same rows from the same operands as `Datum`s. Only that loop raises errors, so kernels cannot change their order.
class ExpressionNode {
  let context: ExecutionContext
  let operands: [CompiledExpression]
  /// The vectors of those operands that are computed.
  private let temporaries: [Vector]

  init(_ operands: [CompiledExpression], _ context: ExecutionContext) {
    self.operands = operands
    self.context = context
    temporaries = operands.compactMap { $0.isComputed ? $0.vector : nil }
  }

  fileprivate final func run(_ rows: Rows, appendingTo result: Vector) throws {
    try StackGuard.check()
    let environment = context.environment
    environment.charge(work: rows.count)
    try environment.checkInterruptOccasionally()
    defer { temporaries.reset() }
    try evaluate(rows, appendingTo: result)
  }

  /// Appends one value for each row. There is at least one row. The values of the operands are discarded afterwards.
  func evaluate(_ rows: Rows, appendingTo result: Vector) throws {
    preconditionFailure("a subclass evaluates the node")
  }

  /// Returns false if the node has to compute the values itself.
  @inline(never) final func apply(_ kernel: ScalarKernel?, to values: [Values], count: Int, appendingTo result: Vector)
    -> Bool
  {
    guard let kernel else { return false }
    return context.kernels.apply(to: values, count: count, result: result) { kernel.apply($0, $1, context.environment) }
  }

  /// Evaluates all operands in order, and replaces `values` with the views of their results.
  final func evaluateOperands(_ rows: Rows, into values: inout [Values]) throws {
    for position in operands.indices {
      // An operand that is only read is not retained.
      if operands[position].isComputed { try operands[position].compute(rows) }
      let view = operands[position].view(of: rows)
      if position < values.count { values[position] = view } else { values.append(view) }
    }
  }
}
