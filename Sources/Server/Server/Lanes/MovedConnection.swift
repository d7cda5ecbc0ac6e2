import FSPrimitives
import FSTransport

/// A connection on its way to another lane (Docs/Decisions/0121).
///
///     ConnectionTable.move ─► the receive is cancelled and completes ─► the turn ends ─► mailbox ─► Clients.take
///
/// Invariant: one thread at a time uses `transport` and `content`. To the old lane the connection counts as ended from the first
/// step, and the lane sends this value only when none of its handlers is running.
package struct MovedConnection: @unchecked Sendable {
  package enum Content {
    /// A peer that waits for the reply to its hello.
    case peer(Hello)
    /// An HTTP/2 connection whose requests are all still among the transport's events.
    case http
    /// An idle SQL session, whose fiber is suspended.
    case session(any PostgreSQLClient)
  }

  let lane: LaneID
  /// A duplicate of the socket's descriptor.
  let descriptor: Int32
  let transport: ServerConnection
  let content: Content
  /// What the old lane has received while it was cancelling its receive.
  var unreadBytes: [UInt8] = []
}
