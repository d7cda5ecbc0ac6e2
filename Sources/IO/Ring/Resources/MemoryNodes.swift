import FSCNuma
import Glibc

/// NUMA placement of threads and memory. Everything here is a no-op on a machine with one NUMA node, or if the kernel
/// does not report the topology.
///
/// Under a seccomp filter, memory policies are neither set nor queried: containers and hardened services deny those
/// system calls, and a filter may kill the caller instead of returning an error. The kernel's default policy then
/// applies, which also prefers the local node.
package enum MemoryNodes {
  /// The number of NUMA nodes, at least 1.
  package static let count: Int = max(1, numbers(after: "node", in: topology).count)

  /// The NUMA node of the CPU that runs the calling thread.
  package static var current: Int { count > 1 ? Int(fs_numa_current_node()) : 0 }

  /// Binds the calling thread, and the threads it starts, to the CPUs of a NUMA node. Returns false on failure.
  @discardableResult
  package static func stay(on node: Int) -> Bool {
    count == 1 || Processors.run(on: processors(of: node))
  }

  /// Returns the CPUs of the NUMA node to which a CPU belongs.
  static func neighbors(of processor: Int) -> [Int] {
    numbers(after: "node", in: topology).map(processors).first { $0.contains(processor) } ?? [processor]
  }

  private static func processors(of node: Int) -> [Int] { numbers(after: "cpu", in: "\(topology)/node\(node)") }

  /// Prefers `node` for the untouched pages of `bytes`, which must consist of whole pages. If the node is full, other
  /// nodes are used. Returns false on failure.
  @discardableResult
  package static func prefer(_ node: Int, for bytes: UnsafeMutableRawBufferPointer) -> Bool {
    guard count > 1, node < UInt.bitWidth, !isFiltered else { return count == 1 }
    return fs_numa_prefer(bytes.baseAddress, UInt(bytes.count), 1 << UInt(node)) == 0
  }

  /// Samples addresses across `bytes` and returns how many of those pages are on `node` and how many are resident.
  /// Both are zero if that cannot be determined.
  package static func nearness(
    of bytes: UnsafeRawBufferPointer, to node: Int, samples: Int = 256
  ) -> (near: Int, resident: Int) {
    guard let base = bytes.baseAddress, !bytes.isEmpty else { return (0, 0) }
    let stride = max(pageBytes, bytes.count / samples / pageBytes * pageBytes)
    let pages = Swift.stride(from: 0, to: bytes.count, by: stride).map { UInt(bitPattern: base + $0) }
    return nearness(ofPagesAt: pages, to: node)
  }

  /// Like `nearness(of:to:samples:)`, for the pages at the given addresses.
  package static func nearness(ofPagesAt pages: [UInt], to node: Int) -> (near: Int, resident: Int) {
    guard !pages.isEmpty, !isFiltered else { return (0, 0) }
    var status = [Int32](repeating: -1, count: pages.count)
    guard fs_numa_locate(pages, UInt(pages.count), &status) == 0 else { return (0, 0) }
    return (status.count { $0 == Int32(node) }, status.count { $0 >= 0 })
  }

  private static let pageBytes = Int(sysconf(Int32(_SC_PAGESIZE)))
  private static let topology = "/sys/devices/system/node"

  /// Whether the process may have a seccomp filter.
  private static let isFiltered: Bool = {
    var bytes = [UInt8](repeating: 0, count: 16 << 10)
    let count = bytes.withUnsafeMutableBytes { try? File("/proc/self/status", .read).read(into: $0, at: 0) }
    guard let count else { return true }
    let lines = String(decoding: bytes[..<count], as: UTF8.self).split(separator: "\n")
    return lines.contains { $0.hasPrefix("Seccomp:") && $0.last != "0" }
  }()

  /// Returns the numbers of a directory's entries that are named like `node0`.
  private static func numbers(after prefix: String, in directory: String) -> [Int] {
    let names = (try? FileSystem.list(directory)) ?? []
    return names.compactMap { $0.hasPrefix(prefix) ? Int($0.dropFirst(prefix.count)) : nil }
  }
}
