import FSSQLSession
import FSSQLTypes

/// The pids of the node's sessions that have left their first lane. Any thread may use it.
///
/// The first lane must not use such a pid again. A request to terminate the session is recorded here too, because no lane lists a
/// session while it moves.
final class MovedSessions: Sendable {
  /// Whether each session has to end, by pid.
  private let terminations = SessionMutex<[Int32: Bool]>([:])

  func add(_ processID: Int32) { terminations.withLock { $0[processID] = $0[processID] ?? false } }
  func remove(_ processID: Int32) { terminations.withLock { $0[processID] = nil } }
  func contains(_ processID: Int32) -> Bool { terminations.withLock { $0[processID] != nil } }
  func isTerminated(_ processID: Int32) -> Bool { terminations.withLock { $0[processID] == true } }

  /// Does nothing for a session that has never moved.
  func terminate(_ processID: Int32) { terminations.withLock { if $0[processID] != nil { $0[processID] = true } } }
}
