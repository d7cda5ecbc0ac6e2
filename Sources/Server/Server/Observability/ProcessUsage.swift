import FSRing
import Glibc

/// The resource usage of this process, read from /proc when metrics are requested.
struct ProcessUsage {
  /// Memory sizes in bytes.
  var residentBytes: UInt64 = 0
  var virtualBytes: UInt64 = 0
  /// User and system CPU time.
  var cpuNanoseconds: UInt64 = 0
  var openDescriptors: UInt64 = 0
  var descriptorsMax: UInt64 = 0

  init() {
    readMemory()
    readTimes()
    var limit = rlimit()
    if getrlimit(__rlimit_resource_t(7), &limit) == 0 { descriptorsMax = UInt64(limit.rlim_cur) }
    do throws(SystemError) { openDescriptors = UInt64(max(0, try FileSystem.list("/proc/self/fd").count - 1)) } catch {}
  }

  /// Returns the resident memory size.
  static func residentBytes() -> UInt64 {
    var usage = ProcessUsage(unread: ())
    usage.readMemory()
    return usage.residentBytes
  }

  /// Returns the user and system CPU time.
  static func cpuNanoseconds() -> UInt64 {
    var usage = ProcessUsage(unread: ())
    usage.readTimes()
    return usage.cpuNanoseconds
  }

  private init(unread: ()) {}

  private mutating func readMemory() {
    guard let pages = try? Self.numbers(in: "/proc/self/statm"), pages.count > 1 else { return }
    let page = UInt64(sysconf(Int32(_SC_PAGESIZE)))
    virtualBytes = pages[0] * page
    residentBytes = pages[1] * page
  }

  private mutating func readTimes() {
    var usage = rusage()
    guard getrusage(__rusage_who_t(RUSAGE_SELF.rawValue), &usage) == 0 else { return }
    for time in [usage.ru_utime, usage.ru_stime] {
      cpuNanoseconds += UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_usec) * 1000
    }
  }

  /// Returns the whitespace-separated numbers of a one-line file in /proc.
  private static func numbers(in path: String) throws(SystemError) -> [UInt64] {
    let file = try File(path, .read)
    var bytes = [UInt8](repeating: 0, count: 256)
    let count = bytes.withUnsafeMutableBytes { pread(file.descriptor, $0.baseAddress, $0.count, 0) }
    guard count > 0 else { return [] }
    return bytes[..<count].split { $0 <= UInt8(ascii: " ") }.map { UInt64(String(decoding: $0, as: UTF8.self)) ?? 0 }
  }
}
