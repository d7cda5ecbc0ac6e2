import Glibc

/// Elapsed seconds on CLOCK_BOOTTIME, for deadlines and rates.
package enum Monotonic {
  package static func now() -> Double {
    var time = timespec()
    clock_gettime(CLOCK_BOOTTIME, &time)
    return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
  }
}
