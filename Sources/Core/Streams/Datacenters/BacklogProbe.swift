import FSAPI
import FSPrimitives
import FSTables

/// Asks the primary once a second how many bytes of changes it has after a standby's position. It is independent of the link's
/// sessions, and so continues while the standby is paused or cannot apply.
final class BacklogProbe {
  private let lane: Lane
  private let remote: LinkClient

  /// Nil if the last request has failed.
  private(set) var bytes: UInt64?
  /// `never` while a request is in flight.
  private var dueAt = Instant.zero

  private static let interval = Nanoseconds.seconds(1)

  init(lane: Lane, remote: LinkClient) {
    self.lane = lane
    self.remote = remote
  }

  func forget() { bytes = nil }

  func measureWhenDue(_ record: LinkRecord, at position: Timestamp) {
    guard lane.now >= dueAt, let peer = record.peer else { return }
    dueAt = .never
    var request = LinkRequest(clusterID: lane.settings.clusterID, record: record, pull: .backlog)
    request.applied = position
    remote.send(request, to: peer) { [self] result in
      bytes = try? result.get().response.backlogBytes
      dueAt = lane.now + Self.interval
    }
  }
}
