import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// Makes the scans below an Append ask their shards at the same time (Docs/Decisions/0206).
///
/// The operators still pull one scan after the other. When that scan has to send a request, `collectReads` walks down from the Append
/// with `Operator.offerReads`, and each scan on the way adds its next read:
///
///     Append ─┬─ scan 1   sends a request ─┐
///             ├─ scan 2   offers a read ───┼─► one round trip ─► scans 2 and 3 keep their results
///             └─ scan 3   offers a read ───┘
///
/// A scan that can read directly sends no request, and so starts nothing. The order of the rows is the same in any case.
final class FanOut: ReadAheadSource {
  /// Whether a scan may evaluate the values of its keys before its turn.
  enum EarlyStart {
    case never
    /// They have no effect, and an error can wait for the scan's turn.
    case harmless
    /// They contain a subquery or a user's function, which the table's first partition has evaluated too.
    case repeated
  }

  /// The operator that owns this object.
  weak var root: Operator?
  /// That of an enclosing UNION ALL.
  private let outer: FanOut?
  private let budget: ReadAheadBudget
  /// The scan that is being pulled.
  private unowned(unsafe) var sender: Operator?
  /// The number of rows that the root's consumer has last asked for.
  var wanted = Batch.sizeMax
  /// Whether the first input may be all that the consumer needs, so that its first request should travel alone.
  var triesFirstInput = false

  init(within outer: FanOut?) {
    self.outer = outer
    budget = outer?.budget ?? ReadAheadBudget()
  }

  /// Runs a step of a scan. It must evaluate no expression, because a function's statements have other snapshots.
  func reading<Result>(_ scan: Operator, _ step: () throws -> Result) rethrows -> Result {
    let storage = scan.context.environment.storage
    sender = scan
    storage.readAhead = self
    defer { storage.readAhead = nil }
    return try step()
  }

  func collectReads() throws -> ExtraReads? {
    guard let sender, !sender.context.environment.readsLatest else { return nil }
    let reads = ExtraReads(sender: sender, budget, sender.context.environment)
    var level: FanOut? = self
    while let current = level, !exchange(&current.triesFirstInput, with: false) {
      if let root = current.root, root.readsSeveralShards { try root.offerReads(to: reads, wanted: current.wanted) }
      level = current.outer
    }
    return reads
  }

  /// Starts an operator before its turn. Returns false after an error that depends on the statement's values. The caller then undoes the
  /// start, and the error is raised again only if the operator is pulled.
  static func startsEarly(_ start: () throws -> Void) throws -> Bool {
    do { try start() } catch let error as SQLError
      where error.cause == nil && error.state != .queryCanceled && error.severity == .error && !error.requiresRollback
    {
      return false
    }
    return true
  }
}

extension Expression {
  /// Whether evaluating the expression early or in vain has no effect, apart from an error.
  var isHarmless: Bool {
    !isVolatile && !contains { $0.subquery != nil || $0.appliedFunction?.definition != nil }
  }
}

extension Scan {
  /// Whether the expressions that a run evaluates before its first read are harmless.
  var mayStartEarly: Bool {
    access.mayStartEarly && (pushdown?.constants ?? []).allSatisfy { $0.isHarmless }
      && (pruning?.conditions ?? []).allSatisfy { $0.isHarmless }
  }
}

extension Access {
  fileprivate var mayStartEarly: Bool {
    var values: [Expression] = prefix.map { $0.value }
    for bound in [lower, upper] { if let bound { values.append(bound.value) } }
    return storedKey == nil && values.allSatisfy { $0.isHarmless } && alternatives.allSatisfy { $0.mayStartEarly }
  }
}
