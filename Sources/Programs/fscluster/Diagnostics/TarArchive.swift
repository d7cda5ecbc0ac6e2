/// Builds an archive of regular files in memory, in the ustar format of POSIX.1-2017 (see pax).
struct TarArchive {
  private static let blockBytes = 512

  /// In seconds since 1970.
  let modified: UInt64
  private var bytes: [UInt8] = []

  init(modified: UInt64) { self.modified = modified }

  /// `name` must have at most 100 bytes.
  mutating func add(_ name: String, _ content: [UInt8]) {
    precondition(name.utf8.count <= 100, "a file name fits into a ustar header")
    var header = [UInt8](repeating: 0, count: Self.blockBytes)
    func put(_ text: String, at offset: Int) {
      header.replaceSubrange(offset..<offset + text.utf8.count, with: text.utf8)
    }
    func put(_ number: UInt64, at offset: Int, digits: Int) {
      put(String((String(repeating: "0", count: digits) + String(number, radix: 8)).suffix(digits)), at: offset)
    }
    put(name, at: 0)
    put(0o600, at: 100, digits: 7)
    for owner in [108, 116] { put(0, at: owner, digits: 7) }
    put(UInt64(content.count), at: 124, digits: 11)
    put(modified, at: 136, digits: 11)
    put("0", at: 156)
    put("ustar\u{0}00", at: 257)
    // The checksum counts its own field as spaces.
    put("        ", at: 148)
    put(header.reduce(0) { $0 + UInt64($1) }, at: 148, digits: 7)
    bytes += header + content
    bytes += repeatElement(0, count: (Self.blockBytes - content.count % Self.blockBytes) % Self.blockBytes)
  }

  func finished() -> [UInt8] { bytes + repeatElement(0, count: 2 * Self.blockBytes) }
}
