import Foundation

/// Kernel counters: disk flushes and process CPU time.
enum Counting {
  /// Returns the flush count of all disks. Durable io_uring writes cannot be traced as system calls, but they appear
  /// here.
  static func flushes() -> UInt64 {
    let names = (try? FileManager.default.contentsOfDirectory(atPath: "/sys/block")) ?? []
    return names.reduce(0) { sum, name in
      sum + flushes((try? String(contentsOfFile: "/sys/block/\(name)/stat", encoding: .utf8)) ?? "")
    }
  }

  /// Parses the flush count, which is the 16th field of a disk's `stat` file.
  static func flushes(_ stat: String) -> UInt64 {
    let fields = stat.split(whereSeparator: \.isWhitespace)
    return fields.count > 15 ? UInt64(fields[15]) ?? 0 : 0
  }

  /// Returns the user and system CPU seconds of the given processes.
  static func cpuTime(_ processes: [Int32]) throws(BenchError) -> Double {
    var ticks = 0.0
    for process in processes {
      let text = (try? String(contentsOfFile: "/proc/\(process)/stat", encoding: .utf8)) ?? ""
      guard let used = self.ticks(text) else { throw .failed("no such process: \(process)") }
      ticks += used
    }
    return ticks / Double(sysconf(Int32(_SC_CLK_TCK)))
  }

  /// Parses utime plus stime, fields 14 and 15 of `/proc/PID/stat` (`PID (name) state …`). The name may contain any
  /// character.
  static func ticks(_ stat: String) -> Double? {
    guard let name = stat.lastIndex(of: ")") else { return nil }
    let fields = stat[stat.index(after: name)...].split(separator: " ")
    guard fields.count > 12, let user = Double(fields[11]), let system = Double(fields[12]) else { return nil }
    return user + system
  }
}
