import FSNode

/// Checks that the work of each turn of one process is limited (Docs/Decisions/0278).
///
/// It does not ask `TurnBudget`, because the likely bug is work that nobody charges. It reads the counters of the store and of the
/// applier instead. A change to a tree counts as one unit of `Work`, and so do four accesses to pages.
///
/// The limits, for a budget of `n` units:
/// - A turn applies at most `n` commands.
/// - A turn does at most `2 × n + 2 × stepUnitsMax` units. Applying and background work each stop within the budget, but neither
///   interrupts its last step.
final class TurnWorkChecker {
  /// The largest step that is never divided: a command that resolves 200 intents, or a request for 1,000 keys.
  private static let stepUnitsMax = 3_000
  private static let accessesPerUnit = 4

  /// The store's counters and the applied commands when the turn began.
  private var units = 0
  private var commands: UInt64 = 0

  private static func units(of node: Node) -> Int {
    let counts = node.storeOperations
    return Int(counts.changes) + Int(counts.accesses) / accessesPerUnit
  }

  private static func commands(of node: Node) -> UInt64 {
    node.statistics.commandsApplied + node.statistics.internalCommandsApplied
  }

  /// Also called when a process starts, because its recovery is no turn.
  func beginTurn(of node: Node) {
    units = Self.units(of: node)
    commands = Self.commands(of: node)
  }

  /// Runs work that the node's budget does not govern: a checker's reads, or a slice of SQL, whose length the server limits.
  func excluding<Result>(_ node: Node, _ body: () -> Result) -> Result {
    let before = Self.units(of: node)
    defer { units += Self.units(of: node) - before }
    return body()
  }

  /// Describes how the turn has exceeded a limit. Returns nil if it has not.
  func excess(of node: Node) -> String? {
    let budget = node.budget.limit.units
    let applied = Self.commands(of: node) - commands
    if applied > budget { return "applied \(applied) commands with a budget of \(budget)" }
    let done = Self.units(of: node) - units
    let limit = 2 * budget + 2 * Self.stepUnitsMax
    return done > limit ? "did \(done) units of work in the store, and the limit is \(limit)" : nil
  }
}
