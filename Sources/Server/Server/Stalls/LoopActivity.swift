/// What the event loop is doing: handling a kind of completion, or running a phase of the turn.
enum LoopActivity: Equatable {
  enum Phase: UInt8, CaseIterable {
    /// Submitting operations to the kernel, and returning from the wait for completions.
    case wait
    /// The server's periodic work, such as checking connections and measuring memory.
    case housekeeping
    /// The node's timers.
    case timers
    /// The events that the previous turn has left for the node, such as queued scans.
    case queuedEvents
    case sqlSessions
    case clientInput
    /// The node's work at the end of a turn, such as proposing and applying entries.
    case endOfTurn
    /// Performing the node's effects, which includes rendering responses.
    case effects
    /// Encrypting and sending the output of links and connections.
    case output
  }

  case phase(Phase)
  /// Includes the node's events that result from the completion.
  case completion(TokenKind)

  /// The number of distinct values of `index`.
  static let indexCount = 512

  var index: Int {
    switch self {
    case .phase(let phase): Int(phase.rawValue)
    case .completion(let kind): 256 + Int(kind.rawValue)
    }
  }

  /// The name in logs and metrics, such as `client-input` or `log-write-completion`.
  var name: String {
    let words =
      switch self {
      case .phase(let phase): "\(phase)"
      case .completion(let kind): "\(kind)Completion"
      }
    return words.map { $0.isUppercase ? "-" + $0.lowercased() : String($0) }.joined()
  }
}
