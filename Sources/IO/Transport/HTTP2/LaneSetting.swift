import FSCNghttp2
import FSPrimitives

/// The HTTP/2 setting with which a client asks for a lane of the node (Docs/Decisions/0121). Its value is the lane's number.
///
/// Only the first SETTINGS frame counts, which precedes all requests. A server that does not know the setting ignores it
/// (RFC 9113, section 6.5.2), and a proxy does not pass it on.
package enum LaneSetting {
  package static var id: UInt16 { 0xF5A2 }

  static func entry(_ lane: LaneID) -> nghttp2_settings_entry { setting(nghttp2_settings_id(UInt32(id)), lane.index) }

  /// Returns nil if the frame lacks the setting, or if no node can have such a lane.
  static func lane(in settings: nghttp2_settings) -> LaneID? {
    let entry = UnsafeBufferPointer(start: settings.iv, count: settings.niv).last { $0.settings_id == Int32(id) }
    guard let entry, entry.value < LaneID.countMax else { return nil }
    return LaneID(index: Int(entry.value))
  }
}
