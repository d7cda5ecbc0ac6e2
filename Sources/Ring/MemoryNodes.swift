import FSCLinux
import FSCNuma
import Glibc

/// NUMA placement of threads and memory. Everything here is a no-op on a machine with one NUMA node, or if the kernel
/// does not report the topology.
package enum MemoryNodes {
  /// The number of NUMA nodes, at least 1.
  package static let count: Int = numa_available() < 0 ? 1 : max(1, Int(numa_num_configured_nodes()))

  /// The NUMA node of the CPU that runs the calling thread.
  package static var current: Int {
    guard count > 1 else { return 0 }
    return max(0, Int(numa_node_of_cpu(fs_processor())))
  }

  /// Binds the calling thread, and the threads it starts, to the CPUs of a NUMA node. Returns false on failure.
  @discardableResult
  package static func stay(on node: Int) -> Bool { count == 1 || numa_run_on_node(Int32(node)) == 0 }

  /// Prefers `node` for the untouched pages of `bytes`, which must consist of whole pages. If the node is full, other
  /// nodes are used. Returns false on failure.
  @discardableResult
  package static func prefer(_ node: Int, for bytes: UnsafeMutableRawBufferPointer) -> Bool {
    guard count > 1, node < UInt.bitWidth else { return count == 1 }
    var mask = UInt(1) << UInt(node)
    return mbind(bytes.baseAddress, UInt(bytes.count), Int32(MPOL_PREFERRED), &mask, UInt(UInt.bitWidth), 0) == 0
  }

  /// Samples addresses across `bytes` and returns how many of those pages are on `node` and how many are resident.
  package static func nearness(
    of bytes: UnsafeRawBufferPointer, to node: Int, samples: Int = 256
  ) -> (near: Int, resident: Int) {
    guard let base = bytes.baseAddress, !bytes.isEmpty else { return (0, 0) }
    let stride = max(pageBytes, bytes.count / samples / pageBytes * pageBytes)
    var pages = Swift.stride(from: 0, to: bytes.count, by: stride).map {
      UnsafeMutableRawPointer(mutating: base + $0) as UnsafeMutableRawPointer?
    }
    var status = [Int32](repeating: -1, count: pages.count)
    guard move_pages(0, UInt(pages.count), &pages, nil, &status, 0) == 0 else { return (0, 0) }
    return (status.count { $0 == Int32(node) }, status.count { $0 >= 0 })
  }

  private static let pageBytes = Int(sysconf(Int32(_SC_PAGESIZE)))
}
