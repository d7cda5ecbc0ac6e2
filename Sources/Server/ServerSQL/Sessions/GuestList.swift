import FSAPI
import FSPrimitives

/// The sessions of other lanes that use this one as their storage lane (Docs/Decisions/0186).
///
/// This lane delivers the node's replies to them. Whatever concerns their clients, it passes on to their home lanes.
struct GuestList {
  struct Guest {
    let fiber: SessionFiber
    /// They stay the same for as long as the session is listed here.
    let homeLane: LaneID
    let homeID: SessionID
  }

  /// By the session's ID in this lane. Neither is iterated.
  private var guests: [SessionID: Guest] = [:]
  private var idsByProcessID: [Int32: SessionID] = [:]

  var count: Int { guests.count }
  /// The ID of an arbitrary guest.
  var anyID: SessionID? { guests.keys.first }

  subscript(id: SessionID) -> Guest? { guests[id] }

  func guest(processID: Int32) -> Guest? { idsByProcessID[processID].flatMap { guests[$0] } }

  mutating func add(_ guest: Guest, as id: SessionID) {
    guests[id] = guest
    idsByProcessID[guest.fiber.key.processID] = id
  }

  mutating func remove(_ id: SessionID) {
    guard let processID = guests.removeValue(forKey: id)?.fiber.key.processID else {
      preconditionFailure("a guest is released once")
    }
    // The home lane may have given the pid to a new session.
    if idsByProcessID[processID] == id { idsByProcessID[processID] = nil }
  }
}
