import FSSQLSyntax

/// Fires the statement triggers around a modification, even if that changes no row.
final class StatementTriggerOperator: UnaryOperator {
  private let triggers: TriggerRunner
  /// ON CONFLICT DO UPDATE has two, whose triggers nest.
  private let events: [TriggerEvent]
  private var hasBegun = false

  init(_ modification: Operator, _ triggers: TriggerRunner, events: [TriggerEvent]) {
    self.triggers = triggers
    self.events = events
    super.init(modification, passingOn: modification.output)
  }

  override func produce(wanted: Int) throws -> Int? {
    if !hasBegun {
      hasBegun = true
      for event in events { try triggers.beginStatement(event) }
    }
    if let count = try input.next(wanted) { return count }
    for event in events.reversed() { try triggers.endStatement(event) }
    return nil
  }

  override func release() {
    super.release()
    hasBegun = false
  }
}
