import FSSQLTypes

/// Reads its whole input before it returns a row. It keeps a modification from finding the rows that it has written itself (the
/// Halloween problem).
final class MaterializeOperator: UnaryOperator {
  /// Set once the input has been read. Pays for the output.
  private var memory: MemoryReservation?

  init(_ input: Operator) { super.init(input, filling: input.output.withNewVectors()) }

  override func produce(wanted: Int) throws -> Int? {
    guard memory == nil else { return nil }
    return try collectInput(in: output, context.reservation(&memory))
  }

  override func release() {
    super.release()
    memory = nil
  }
}
