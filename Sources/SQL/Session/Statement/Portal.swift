import FSSQLExecutor
import FSSQLPlanner
import FSSQLTypes

/// A statement with the values of its parameters, and the progress of its execution.
package final class Portal {
  package enum State {
    case ready
    indirect case running(StatementResult)
    /// The tag is nil if the statement cannot be run again.
    case finished(tag: CommandTag?)
  }

  package private(set) var statement: PreparedStatement
  package private(set) var parameters: [Datum] = []
  package private(set) var formats = Formats.text
  package var state = State.ready
  package private(set) var savepoint: Cursors.SavepointNumber
  /// The memory of the largest parameter, in bytes.
  package private(set) var largestValueBytes = 0
  /// The number of rows that the client has received.
  package var rowsSent = 0
  /// Whether rows are being computed, so that a function in the statement must not use or close the portal.
  package var isActive = false
  /// The time of Bind, in microseconds since 2000. Set only for a named portal.
  private(set) var creationTime: Int64 = 0
  private var memory: MemoryReservation?

  /// A session has only one unnamed portal, so a small one is not counted.
  private static var uncountedBytesMax: Int { 4 << 10 }

  /// Creates a portal without parameters, as a simple query needs it.
  package init(_ statement: PreparedStatement, _ cursors: Cursors) {
    self.statement = statement
    savepoint = cursors.latestSavepoint
  }

  /// Makes this a new portal. `value` is called for each parameter. Throws its errors, and 53200.
  package func bind(
    _ statement: PreparedStatement, name: String, formats: Formats, parameterCount: Int, _ cursors: Cursors,
    _ node: NodeClient, value: (_ position: Int) throws -> Datum
  ) throws {
    if self.statement !== statement { self.statement = statement }
    self.formats = formats
    state = .ready
    savepoint = cursors.latestSavepoint
    largestValueBytes = 0
    rowsSent = 0
    if !name.isEmpty { creationTime = node.timer.startTime }
    while parameters.count > parameterCount { parameters.removeLast() }
    var bytes = 512 + name.utf8.count + (formats.count ?? 0)
    for position in 0..<parameterCount {
      let parameter = try value(position)
      let size = parameter.byteCount
      if position < parameters.count { parameters[position] = parameter } else { parameters.append(parameter) }
      bytes += size
      largestValueBytes = max(largestValueBytes, size)
    }
    if !name.isEmpty || bytes > Self.uncountedBytesMax { memory = try MemoryReservation(node.memory, bytes: bytes) }
  }

  /// Whether the portal is unnamed, and holds so little that it may be kept for another `bind` once it has finished.
  package var isReusable: Bool { memory == nil }
  package var isReady: Bool { if case .ready = state { true } else { false } }

  /// Throws 55000 or 0A000 unless FETCH and MOVE can read the portal.
  package func checkCanBeCursor(named name: String) throws {
    guard !isActive else {
      throw SQLError(.objectNotInPrerequisiteState, "portal \"\(name)\" cannot be used by its own statement")
    }
    guard case .some(.some) = statement.description else {
      throw SQLError(.objectNotInPrerequisiteState, "portal \"\(name)\" returns no rows", hint: "Run it with Execute.")
    }
    switch statement.utility {
    case .call?, .cursor?: throw SQLError.unsupported("FETCH or MOVE on a portal of CALL or FETCH")
    default: break
    }
  }
}

/// The named portals of a session. They share their names with its cursors.
package protocol PortalRegistry: AnyObject {
  /// Sorted by name.
  var namedPortals: [(key: String, value: Portal)] { get }
  func portal(named name: String) -> Portal?
  func removePortal(named name: String)
}

/// Which parameters, or which columns of a result, are sent in binary.
package enum Formats: Equatable {
  case text, binary
  /// One element for each value. There are at least two.
  case each(isBinary: [Bool])

  /// The number of values, or nil if any number is possible.
  package var count: Int? { if case .each(let list) = self { list.count } else { nil } }

  package func isBinary(_ position: Int) -> Bool {
    switch self {
    case .text: false
    case .binary: true
    case .each(let list): list[position]
    }
  }
}

/// The tag that reports a finished statement to the client, such as `UPDATE 3`.
package struct CommandTag {
  /// Everything before the count.
  package let name: String
  /// The rows that were returned, changed or copied.
  package var count: Int?

  package init(_ name: String, count: Int? = nil) {
    self.name = name
    self.count = count
  }
}

/// The outcome of starting a statement.
package struct StatementResult {
  /// Nil if the statement returns no rows.
  package var columns: Optional<[ResultColumn]>
  /// The rows that have been fetched but not sent.
  package var pending: Optional<Batch>
  package var execution: Optional<Execution>
  /// The rows of FETCH, or of a cached result.
  package var fetch: ((_ wanted: Int) throws -> Batch?)?
  package var tag: CommandTag
  /// Whether the tag ends with the number of rows that were sent.
  package var countsRows: Bool
  /// Set once the result outlives the statement that began it.
  private var memory: MemoryReservation?

  /// An estimate of an execution and its operators.
  private static let overheadBytes = 2 << 10

  package init(_ tag: CommandTag) { self.init(tag, columns: nil) }
  package init(tag: String, count: Int? = nil) { self.init(CommandTag(tag, count: count)) }

  /// The result of a plan. `columns` is nil if it returns no rows.
  package init(_ tag: CommandTag, columns: [ResultColumn]?, pending: Batch? = nil, execution: Execution? = nil) {
    // These properties have no initial value, not even an implicit nil. Replacing one would copy the whole result.
    self.tag = tag
    self.columns = columns
    self.pending = pending
    self.execution = execution
    countsRows = columns != nil
  }

  package init(tag: String, columns: [String], rows: [[String]]) {
    self.init(CommandTag(tag))
    self.columns = columns.map { ResultColumn(name: $0, type: .text) }
    pending = Batch(columns: Array(columns.indices), rows: rows.map { $0.map(Datum.text) })
  }

  /// Charges the pending rows and the parameters, because a cursor or a suspended portal is about to keep them. Throws 53200.
  package mutating func chargeRetention(_ node: NodeClient) throws {
    guard memory == nil else { return }
    let bytes = Self.overheadBytes + (pending?.byteCount ?? 0) + (execution?.parameterBytes ?? 0)
    memory = try MemoryReservation(node.memory, bytes: bytes)
  }

  /// Like `next`, for a client. The rows are valid until the result is used again.
  @inline(__always) mutating func nextRows(
    _ wanted: Int, columns: [ResultColumn], formats: Formats, _ context: any TypeContext
  ) throws -> ResultRows? {
    if case .none = pending, case .none = fetch, let execution, execution.prefersReadingInPlace {
      guard let rows = try execution.nextInPlace(wanted) else { return nil }
      return ResultRows(columns: columns, vectors: rows.vectors, count: rows.count, formats: formats, context: context)
    }
    return try next(wanted).map { ResultRows(columns: columns, batch: $0, formats: formats, context: context) }
  }

  /// Returns up to `wanted` rows.
  package mutating func next(_ wanted: Int) throws -> Batch? {
    guard let batch = pending.take(), batch.count > 0 else { return try fetch?(wanted) ?? execution?.next(wanted) }
    guard batch.count > wanted else { return batch }
    pending = batch.selecting(wanted..<batch.count)
    return batch.selecting(0..<wanted)
  }
}
