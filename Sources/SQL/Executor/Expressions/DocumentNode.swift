import FSEncoding
import FSSQLFunctions
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSTables
import FSVectors

/// A `DocumentAccess`. It follows all steps within the document's bytes, and validates and copies only the part that it returns.
///
/// Short texts and booleans go straight into a typed vector, so that the comparison, cast or grouping that usually follows can use a
/// kernel.
final class DocumentNode: ExpressionNode {
  private enum Output { case part, text, hasKey, contains }

  private let steps: [DocumentAccess.Step]
  private let output: Output
  private var arguments: [Values] = []

  /// The operands are the access's document, and then its `operands`.
  init(_ access: DocumentAccess, _ operands: [CompiledExpression], _ context: ExecutionContext) {
    steps = access.steps.map { $0.step }
    output =
      switch access.result {
      case .part: .part
      case .text: .text
      case .hasKey: .hasKey
      case .contains: .contains
      }
    super.init(operands, context)
  }

  override func evaluate(_ rows: Rows, appendingTo result: Vector) throws {
    try evaluateOperands(rows, into: &arguments)
    let arguments = arguments
    let environment = context.environment
    environment.charge(work: rows.count * steps.count)
    if output != .part, context.usesKernels(rows: rows.count), result.count == 0 {
      result.beginTyped(output == .text ? .bytes : .boolean)
    }
    for row in 0..<rows.count {
      try environment.checkInterruptOccasionally()
      guard !arguments.contains(where: { $0.isNull(at: row) }) else {
        result.append(.null)
        continue
      }
      try arguments[0].withDocument(at: row) { document in
        guard let part = try follow(from: document, arguments, at: row) else { return result.append(.null) }
        try append(part, arguments[arguments.count - 1], at: row, to: result)
      }
    }
  }

  private func follow(from document: DocumentPart, _ arguments: [Values], at row: Int) throws -> DocumentPart? {
    var found: DocumentPart? = document
    for position in steps.indices {
      guard let part = found else { break }
      let operand = arguments[position + 1]
      switch steps[position] {
      case .member: found = try operand.withBytes(at: row) { try part.member($0) }
      case .element: found = try part.element(operand[row].index)
      case .keyOrIndex: found = try operand.withBytes(at: row) { try part.following($0) }
      case .path: found = try part.following(path: operand[row].array.elements[...])
      }
    }
    return found
  }

  private func append(_ part: DocumentPart, _ lastOperand: Values, at row: Int, to result: Vector) throws {
    let value: Datum
    switch output {
    case .part: value = try JSONBView(part).datum
    case .text:
      let view = try JSONBView(part)
      if part.kind == .string || part.kind == .number, part.payload.count <= SQLLimits.typedValueBytesMax,
        let column = result.column, column.type == .bytes
      {
        return column.append(bytes: part.payload)
      }
      value = view.unquoted
    case .hasKey: value = .bool(try lastOperand.withBytes(at: row) { try part.has($0) })
    case .contains: value = .bool(try part.contains(lastOperand[row].jsonb, context.environment))
    }
    try context.count(value)
    result.append(value)
  }
}

extension Values {
  /// Passes a `jsonb` value that is not null. It is either a `Datum` of that type, or the bytes of a stored cell that a scan has left
  /// unread (Docs/Decisions/0373). Throws XX001 if `body` finds damage.
  @inline(__always) func withDocument<Result>(at index: Int, _ body: (DocumentPart) throws -> Result) throws -> Result {
    do {
      if column == nil, case .jsonb(let document) = self[index] { return try document.withView { try body($0.part) } }
      return try withBytes(at: index) { cell in
        guard let bytes = StoredCell.document(cell) else { preconditionFailure("only the binary form is left unread") }
        return try body(DocumentPart(bytes))
      }
    } catch is DocumentPart.Damage {
      throw SQLError(.dataCorrupted, "a stored jsonb value is invalid", hint: "Restore its table from a backup.")
    }
  }

  /// Passes a string that is not null, without making a `Datum` of a typed one.
  @inline(__always) fileprivate func withBytes<Result>(at index: Int, _ body: (UnsafeRawBufferPointer) throws -> Result)
    rethrows -> Result
  {
    guard let column else { return try self[index].bytes.withUnsafeBytes(body) }
    return try body(column.bytes(at: rows?[index] ?? 0))
  }
}

extension Expression {
  /// Adds the free columns whose values the expression needs. These are all but the documents that a `DocumentNode`, a
  /// `JSONQueryNode` or a test for null reads directly, because those also accept stored cells.
  func addColumnsNeededAsValues(to columns: inout ColumnSet) {
    guard !arguments.isEmpty, subquery == nil else { return columns.formUnion(freeColumns) }
    let skipsDocument = arguments[0].type == .jsonb && arguments[0].underlyingColumn != nil && acceptsStoredDocument
    for argument in arguments.dropFirst(skipsDocument ? 1 : 0) { argument.addColumnsNeededAsValues(to: &columns) }
  }

  private var acceptsStoredDocument: Bool {
    if case .isNull = operation { return true }
    if case .query? = function?.construct { return true }
    return DocumentAccess(self) != nil
  }
}

extension Scan {
  /// Returns the `jsonb` columns that the scan may leave unread. `needed` is evaluated only if the scan has such a column. It has the
  /// columns that are needed as values, and nil stands for all.
  func unreadDocuments(besides needed: @autoclosure () -> ColumnSet?) -> [ColumnID] {
    guard positions.contains(where: { table.columns[$0].type == .jsonb }), let needed = needed() else { return [] }
    return positions.filter { table.columns[$0].type == .jsonb && !needed.contains(columns[$0]) }.map { columns[$0] }
  }
}
