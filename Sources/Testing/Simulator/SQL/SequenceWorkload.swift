import FSPrimitives
import FSSQLTypes

/// What the SQL clients of one cluster, or of two linked ones, know about their sequences.
final class SequenceLog {
  /// The values that `tickets` has returned. Never iterated.
  fileprivate var tickets: Set<Int> = []
  /// The number of times that `setval` was started, and whether the last one may still take effect.
  fileprivate var jumps = 0
  fileprivate var isJumping = false
  /// The first rule that was broken. With a standby, only the end of a run shows whether a promotion explains it.
  fileprivate var violation: (rule: String, detail: String)?
}

/// Takes values from two sequences, and checks them.
///
/// - `tickets` never repeats a value, while its increment is altered. Each value, and `last_value`, is consistent with
///   all values that were returned before the statement began.
/// - `jumps` is advanced with `setval`, after which it returns only larger values.
final class SequenceWorkload {
  private unowned let clients: SQLClients
  private let log: SequenceLog
  /// The largest values that this cluster has acknowledged.
  private var lastTicket = 0
  private var lastJump = 0

  /// The distance between two values of `setval`. No run takes as many values.
  private static let jumpLength = 1_000_000_000

  static let schema = "create sequence if not exists tickets; create sequence if not exists jumps"

  init(_ clients: SQLClients, log: SequenceLog) {
    self.clients = clients
    self.log = log
  }

  func act(_ connection: SQLConnection) throws(SQLError) {
    switch clients.random.below(20) {
    case 0: try connection.query("alter sequence tickets increment \(1 + clients.random.below(3))")
    case 1, 2: try checkLastValue(connection)
    case 3..<8: try jump(connection)
    default: for _ in 0...clients.random.below(4) { try takeTickets(connection) }
    }
  }

  private func require(_ holds: Bool, _ rule: String, _ detail: @autoclosure () -> String) {
    guard !holds, log.violation == nil else { return }
    log.violation = (rule, "at \(clients.world.now): " + detail())
    if clients.world.site == nil { checkAtTheEnd(mayHaveLosses: false) }
  }

  private func numbers(_ query: String, _ connection: SQLConnection) throws(SQLError) -> [Int] {
    try connection.query(query).compactMap { Int($0[0]) }
  }

  private func takeTickets(_ connection: SQLConnection) throws(SQLError) {
    var previous = lastTicket
    let source = clients.pick(["", "", " from generate_series(1, 3)", " from generate_series(1, 40)"])
    // A subquery takes one value at a time, so that its statement takes batches and returns what is left of them.
    let call = clients.pick(["nextval('tickets')", "(select nextval('tickets') where g > 0)"])
    for value in try numbers("select " + (source.isEmpty ? "nextval('tickets')" : call + source + " g"), connection) {
      require(log.tickets.insert(value).inserted, "a sequence never repeats a value", "\(value)")
      require(value > previous, "a sequence returns its values in order", "\(value) after \(previous)")
      previous = value
    }
    lastTicket = max(lastTicket, previous)
  }

  private func checkLastValue(_ connection: SQLConnection) throws(SQLError) {
    let previous = lastTicket
    for value in try numbers("select last_value from tickets", connection) {
      require(value >= previous, "last_value includes the values that were returned", "\(value) after \(previous)")
    }
  }

  /// A `setval` that has failed may take effect at any later time, so no other one follows it.
  private func jump(_ connection: SQLConnection) throws(SQLError) {
    if !log.isJumping, clients.random.chance(1, outOf: 2) {
      log.isJumping = true
      log.jumps += 1
      try connection.query("select setval('jumps', \(log.jumps * Self.jumpLength))")
      lastJump = log.jumps * Self.jumpLength
      log.isJumping = false
    }
    for _ in 0..<2 + clients.random.below(5) {
      let previous = lastJump
      for value in try numbers("select nextval('jumps')", connection) {
        require(value > previous, "a sequence continues after setval", "\(value) after \(previous)")
      }
    }
  }

  func checkAtTheEnd(mayHaveLosses: Bool) {
    if let violation = log.violation, !mayHaveLosses { clients.world.fail(violation.rule, violation.detail) }
  }
}
