import Glibc

/// The clock used for a measurement.
enum Clock {
  /// This thread's CPU time, which is least affected by other load. For tasks that never block.
  case cpu
  /// For tasks that wait for the disk.
  case wall

  private var id: clockid_t {
    switch self {
    case .cpu: CLOCK_THREAD_CPUTIME_ID
    case .wall: CLOCK_MONOTONIC
    }
  }

  var seconds: Double {
    var time = timespec()
    clock_gettime(id, &time)
    return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
  }
}
