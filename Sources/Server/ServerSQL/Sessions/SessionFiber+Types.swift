import FSAPI
import FSPrimitives
import FSSQLTypes
import FSServer

extension SessionFiber {
  /// What the session tells the handler of its client.
  enum Message {
    case output([UInt8])
    /// The session has taken input that had reached its limit.
    case resumedInput
    /// The last output of an `SQLRequest`, or its error.
    indirect case completed(Result<[UInt8], SQLError>, isReplayed: Bool)
    /// The reply to an `SQLTableRequest`.
    indirect case replied(Reply)
    /// The session or one of its helpers has trapped. It takes the place of any outstanding result, and `finished` follows.
    indirect case trapped(SQLError)
    /// The fiber is about to end.
    case finished
  }

  /// What the session has of one lane.
  struct Seat {
    let lane: LaneID
    let id: SessionID
    let node: GuardedSession
    let helpers: ScanHelpers
    unowned(unsafe) let sessions: SQLSessions
  }
}
