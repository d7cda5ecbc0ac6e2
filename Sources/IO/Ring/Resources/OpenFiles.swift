import Glibc

/// The process's limit on open files and sockets.
package enum OpenFiles {
  /// RLIMIT_NOFILE.
  private static let resource = __rlimit_resource_t(7)

  /// Raises the soft limit, usually 1024 for shells and services, to the hard limit. Returns the resulting limit.
  package static func raiseLimit() -> Int {
    var limit = rlimit()
    guard getrlimit(resource, &limit) == 0 else { return 1024 }
    var wanted = limit
    wanted.rlim_cur = limit.rlim_max
    if setrlimit(resource, &wanted) == 0 { limit = wanted }
    return Int(clamping: limit.rlim_cur)
  }
}
