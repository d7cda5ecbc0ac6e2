/// Pulls a single row from its input, however many are wanted.
///
/// In a statement whose order of evaluation is observable, it stands above each node whose expressions use the session's state.
/// That node's row then passes through all nodes above before the next one is computed, as in PostgreSQL (Docs/Decisions/0077).
final class RowByRowOperator: UnaryOperator {
  init(_ input: Operator) { super.init(input, passingOn: input.output) }

  override func produce(wanted: Int) throws -> Int? { try input.next(1) }
}
