import FSRing

/// A private directory for one test. It is in /var/tmp because /tmp may be a tmpfs, which does not support O_DIRECT.
struct TemporaryDirectory: ~Copyable {
  let path: String

  init() throws {
    path = "/var/tmp/filestore-ring-\(String(UInt64.random(in: 0 ... .max), radix: 16))"
    try FileSystem.makeDirectory(path)
  }

  deinit {
    for name in (try? FileSystem.list(path)) ?? [] { try? FileSystem.remove(path + "/" + name) }
    try? FileSystem.removeDirectory(path)
  }
}
