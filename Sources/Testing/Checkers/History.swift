import FSPrimitives

// The clients' operations and results, which are the input of the linearizability checker.

/// The precondition of a write.
package enum Condition: Hashable, Sendable {
  /// Always executed.
  case always
  /// Only if there is no row (`if-none-match: *`).
  case ifAbsent
  /// Only if there is a row (PATCH; `if-match: *`).
  case ifPresent
  /// Only if the row has this version (`if-match`).
  case ifVersion(Timestamp)
}

/// A client's request for one key. Values are fingerprints: the more distinct they are, the stronger the check.
package enum Call: Hashable, Sendable {
  case get
  case put(value: UInt64, Condition = .always)
  case delete(Condition = .always)
}

/// The state of the row, as revealed by the reply to a failed condition.
package enum Witness: Hashable, Sendable {
  case unreported
  case absent
  case version(Timestamp)
}

/// The database's reply. A nil version means that the reply did not include one.
package enum CallResult: Hashable, Sendable {
  case found(value: UInt64, version: Timestamp?)
  case notFound
  case created(version: Timestamp?)
  case replaced(version: Timestamp?)
  case deleted
  case conditionFailed(Witness)
}

/// How an operation ended for its client.
package enum Outcome: Hashable, Sendable {
  case ok(CallResult)
  /// Certainly not executed, now or later.
  case failed
  /// May be executed at any time after the invocation, or never. Caused by a timeout, a lost connection or a client
  /// crash.
  case unknown
}

/// One operation of one client on one key.
package struct Operation: Hashable, Sendable {
  /// The position in the history, for display.
  package var id: Int
  package var client: UInt32
  package var key: String
  package var call: Call
  /// The time of the request, on any monotonic clock that all clients share. Equal times count as concurrent.
  package var invoked: UInt64
  /// The time of the reply. Ignored for `.unknown`, which never completes.
  package var returned: UInt64
  package var outcome: Outcome

  package init(
    id: Int, client: UInt32, key: String, call: Call, invoked: UInt64, returned: UInt64 = .max, outcome: Outcome
  ) {
    self.id = id
    self.client = client
    self.key = key
    self.call = call
    self.invoked = invoked
    self.returned = returned
    self.outcome = outcome
  }
}

/// Records operations as they start and finish. The order of calls to this type defines real-time order.
package struct History: Sendable {
  package private(set) var operations: [Operation] = []
  private var clock: UInt64 = 0

  package init() {}

  /// Records an operation that is about to be sent and returns its ID. Its outcome is unknown until `finish`.
  package mutating func invoke(client: UInt32, key: String, call: Call) -> Int {
    clock += 1
    let id = operations.count
    operations.append(Operation(id: id, client: client, key: key, call: call, invoked: clock, outcome: .unknown))
    return id
  }

  /// Records the outcome of operation `id`. An `.unknown` operation may be finished again if its outcome becomes known.
  package mutating func finish(_ id: Int, _ outcome: Outcome) {
    precondition(operations.indices.contains(id), "the operation must have been invoked")
    precondition(operations[id].outcome == .unknown, "an operation can finish only once")
    clock += 1
    operations[id].returned = clock
    operations[id].outcome = outcome
  }
}

extension Condition: CustomStringConvertible {
  package var description: String {
    switch self {
    case .always: ""
    case .ifAbsent: " if absent"
    case .ifPresent: " if present"
    case .ifVersion(let version): " if version \(version)"
    }
  }
}

extension Call: CustomStringConvertible {
  package var description: String {
    switch self {
    case .get: "get"
    case .put(let value, let condition): "put \(value)\(condition)"
    case .delete(let condition): "delete\(condition)"
    }
  }
}

extension CallResult: CustomStringConvertible {
  package var description: String {
    switch self {
    case .found(let value, let version): "\(value)\(at(version))"
    case .notFound: "not found"
    case .created(let version): "created\(at(version))"
    case .replaced(let version): "replaced\(at(version))"
    case .deleted: "deleted"
    case .conditionFailed(.unreported): "condition failed"
    case .conditionFailed(.absent): "condition failed: no row"
    case .conditionFailed(.version(let version)): "condition failed\(at(version))"
    }
  }

  private func at(_ version: Timestamp?) -> String { version.map { " at version \($0)" } ?? "" }
}

extension Operation: CustomStringConvertible {
  /// `#7 client 2 [14, 19] put 5 if absent -> created at version 30`.
  package var description: String {
    let head = "#\(id) client \(client)"
    switch outcome {
    case .ok(let reply): return "\(head) [\(invoked), \(returned)] \(call) -> \(reply)"
    case .failed: return "\(head) [\(invoked), \(returned)] \(call) -> not executed"
    case .unknown: return "\(head) [\(invoked), ...] \(call) -> unknown"
    }
  }
}
