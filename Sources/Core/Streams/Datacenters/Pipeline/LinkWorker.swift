import FSAPI
import FSPrimitives
import FSTables

/// Fetches pages from the primary and stores their rows, for the node that runs a standby's link. The rows never pass through
/// that node.
///
/// A worker decides nothing. If it loses a page, the link repeats the round.
final class LinkWorker {
  private let lane: Lane
  private let peerSet: PeerSet
  private let remote: LinkClient
  private let writer: IntentWriter

  /// The pages that wait to be stored, oldest first.
  private var pages: [(owner: NodeID, id: UInt64, events: [LinkResponse.Event])] = []
  /// When the last page arrived. It is set while the timer of `expire` runs.
  private var keptAt: Instant?

  /// A session that has ended does not release its pages.
  private static let pagesMax = 2 * RoundQueue.pagesMax
  private static let pageLifetime = Nanoseconds.seconds(120)

  init(lane: Lane, peerSet: PeerSet, remote: LinkClient, writer: IntentWriter) {
    self.lane = lane
    self.peerSet = peerSet
    self.remote = remote
    self.writer = writer
  }

  func fetch(_ id: UInt64, _ request: LinkRequest, for owner: NodeID) {
    guard let peer = lane.catalog.link?.peer else {
      return reply(.failed(Problem(.notReady, "The node has not learned of the link yet.")), id, to: owner)
    }
    remote.send(request, to: peer) { [self] result in
      switch result {
      case .failure(let problem): reply(.failed(problem), id, to: owner)
      case .success(var page):
        if page.rowCount > 0 { keep(page.response.events, id, for: owner) }
        page.response.events = page.response.events.filter { !$0.isRow }
        reply(.fetched(page.response, rowCount: UInt32(page.rowCount)), id, to: owner)
      }
    }
  }

  func store(_ id: UInt64, in target: IntentTarget, catalogVersion: Timestamp, for owner: NodeID) {
    guard let events = take(id, of: owner) else {
      return reply(.failed(Problem(.notReady, "The node no longer has the page that it fetched.")), id, to: owner)
    }
    writer.client.awaitCatalog(catalogVersion, until: lane.now + lane.settings.changes.linkTimeout) { [self] problem in
      do throws(Problem) {
        if let problem { throw problem }
        writer.store(try writer.rows(of: events), in: target) { [self] stored in
          guard let problem = stored.problem else { return reply(.stored(stored.holders), id, to: owner) }
          // The transaction cannot commit without this page.
          writer.discard(stored, of: target.transaction)
          reply(.failed(problem), id, to: owner)
        }
      } catch { reply(.failed(error), id, to: owner) }
    }
  }

  private func keep(_ events: [LinkResponse.Event], _ id: UInt64, for owner: NodeID) {
    if pages.count == Self.pagesMax { pages.removeFirst() }
    pages.append((owner, id, events))
    if exchange(&keptAt, with: lane.now) == nil { expire() }
  }

  private func expire() {
    if let keptAt, lane.now < keptAt + Self.pageLifetime { return lane.tasks.at(keptAt + Self.pageLifetime, expire) }
    pages = []
    keptAt = nil
  }

  private func take(_ id: UInt64, of owner: NodeID) -> [LinkResponse.Event]? {
    pages.firstIndex { $0.owner == owner && $0.id == id }.map { pages.remove(at: $0).events }
  }

  private func reply(_ body: LinkWorkMessage.Body, _ id: UInt64, to owner: NodeID) {
    peerSet.send(.linkWork(LinkWorkMessage(page: id, body: body)), to: owner)
  }
}
