import FSCNuma
import Synchronization

/// The CPUs that this process may use, and the binding of threads to them.
package enum Processors {
  /// The CPUs in the affinity mask that the process was started with, in ascending order. Never empty.
  package static let allowed: [Int] = {
    var mask = [UInt](repeating: 0, count: 8192 / UInt.bitWidth)
    guard fs_numa_allowed(&mask, UInt(mask.count)) > 0 else { return [0] }
    return (0..<8192).filter { mask[$0 / UInt.bitWidth] >> UInt($0 % UInt.bitWidth) & 1 == 1 }
  }()

  private static let hasBoundThreads = Atomic(false)

  /// The number of threads that can run at once, given the affinity mask and the quotas of the control groups. At least 1.
  package static var count: Int {
    let groups = ControlGroups.directories(ControlGroups.own, controller: "cpu")
    let quotas = groups.compactMap { path, isUnified in
      quota(
        isUnified
          ? ControlGroups.text(of: path + "/cpu.max")
          : ControlGroups.text(of: path + "/cpu.cfs_quota_us") + ControlGroups.text(of: path + "/cpu.cfs_period_us"))
    }
    return (quotas + [allowed.count]).min() ?? 1
  }

  /// Parses a quota and its period. The result is rounded down, because a throttled thread misses its heartbeats. Returns nil
  /// if there is no limit.
  package static func quota(_ text: String) -> Int? {
    let numbers = text.split(whereSeparator: \.isWhitespace).map { Int($0) ?? -1 }
    return numbers.count == 2 && numbers[0] > 0 && numbers[1] > 0 ? max(1, numbers[0] / numbers[1]) : nil
  }

  /// Binds the calling thread to the `index`th allowed CPU or, unless it `isPinned`, to that CPU's NUMA node. Indexes wrap around.
  /// Returns false on failure.
  package static func bind(toCPUAt index: Int, isPinned: Bool) -> Bool {
    let processor = allowed[index % allowed.count]
    guard isPinned || MemoryNodes.count > 1 else { return true }
    hasBoundThreads.store(true, ordering: .relaxed)
    return run(on: isPinned ? [processor] : MemoryNodes.neighbors(of: processor).filter(allowed.contains))
  }

  /// Undoes the binding that a new thread has inherited.
  static func unbind() { if hasBoundThreads.load(ordering: .relaxed) { _ = run(on: allowed) } }

  static func run(on processors: [Int]) -> Bool {
    guard let last = processors.max() else { return false }
    var mask = [UInt](repeating: 0, count: last / UInt.bitWidth + 1)
    for processor in processors { mask[processor / UInt.bitWidth] |= 1 << UInt(processor % UInt.bitWidth) }
    return fs_numa_run_on(mask, UInt(mask.count)) == 0
  }
}
