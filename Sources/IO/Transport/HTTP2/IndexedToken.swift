import FSCNghttp2

/// Lets an HTTP/2 client send its token once per connection (Docs/Decisions/0071).
///
/// HPACK replaces a repeated header field with a one-byte index. nghttp2 never does this for `authorization`, which may hold a
/// guessable password (RFC 7541, section 7.1.3), so the server decodes the whole token for every request. The server
/// therefore accepts the field under a second name. Every request still names its credentials, and is checked as before.
enum IndexedToken {
  /// A synonym for `authorization`.
  static var header: StaticString { "fs-authorization" }

  /// The HTTP/2 setting with which a server announces, by the value 1, that it accepts `header`. Other clients ignore it,
  /// and a proxy does not pass it on.
  static var settingID: nghttp2_settings_id { nghttp2_settings_id(0xF5A1) }

  /// Returns what a SETTINGS frame announces, or nil if it lacks the setting.
  static func isAccepted(in settings: nghttp2_settings) -> Bool? {
    UnsafeBufferPointer(start: settings.iv, count: settings.niv)
      .last { $0.settings_id == Int32(settingID.rawValue) }.map { $0.value == 1 }
  }
}
