import FSAPI
import FSPrimitives
import FSTransport

/// Serves `/v1/encryption`. Each lane has its own data keys, so every request goes to all lanes.
final class EncryptionHandler {
  private let laneRequests: LaneRequests
  private let host: NodeID

  init(laneRequests: LaneRequests, host: NodeID) {
    self.laneRequests = laneRequests
    self.host = host
  }

  @inline(never)
  func serve(_ request: EncryptionRequest, _ handle: StreamHandle, _ connection: Connection) {
    laneRequests.respond(to: handle, connection, gathering: { $0.keys.serve(request) }) { [host] results in
      do throws(Problem) {
        let statuses = try results.map { (result) throws(Problem) in try result.get() }
        return Reply(outcome: .result, body: KeyStatus.json(of: statuses, on: host))
      } catch { return Reply(error) }
    }
  }
}
