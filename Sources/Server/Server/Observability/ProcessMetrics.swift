import FSNode
import FSPrimitives
import FSRing

/// The metrics of the process, and of a lane's event loop.
struct ProcessMetrics {
  let node: Node
  let ring: Ring
  let lanes: Lanes
  let budget: MemoryBudget
  let clientCount: Int
  let turns: UInt64
  let startedAt: Instant

  func addProcess(_ page: inout Exposition) {
    let usage = ProcessUsage()
    page.gauge("process_resident_memory_bytes", "Resident memory size.", usage.residentBytes)
    page.gauge("memory_budget_bytes", "Memory budget of the process.", budget.total)
    page.gauge(
      "memory_budget_part_bytes", "Memory budget by component.",
      by: budget.parts.map { ("part=\"\($0.name)\"", $0.bytes) })
    let heap = Allocator.usage
    page.gauge("heap_bytes", "Memory that the allocator holds, excluding the page cache.", heap.bytes)
    page.gauge("heap_free_bytes", "Unused memory that the allocator holds.", heap.freeBytes)
    page.gauge("process_virtual_memory_bytes", "Virtual memory size.", usage.virtualBytes)
    page.gauge("process_open_fds", "Open file descriptors.", usage.openDescriptors)
    page.gauge("process_max_fds", "Maximum number of open file descriptors.", usage.descriptorsMax)
    page.seconds("process_cpu_seconds_total", "User and system CPU time.", nanoseconds: usage.cpuNanoseconds)
    page.seconds(
      "uptime_seconds", "Time since the node started.", kind: "gauge", nanoseconds: (ring.now() - startedAt).rawValue)
    page.gauge("lanes", "Lanes that are running, including those beyond the setting cores.", UInt64(lanes.count))
  }

  func addLoop(_ page: inout Exposition) {
    let lane = "\(lanes.own.rawValue)"
    page.gauge(
      "lane_connections", "Client connections by lane.", by: [("lane=\"\(lane)\"", UInt64(clientCount))])
    page.counter(
      "lane_requests_total", "Requests from the connections of each lane.", by: "lane",
      [(lane, node.statistics.requests)])
    page.counter(
      "lane_payloads_dropped_total", "Payloads dropped because another lane was too far behind.", lanes.dropped)
    page.counter("loop_turns_total", "Event loop iterations.", turns)
    page.seconds(
      "loop_poll_seconds_total", "Time that the event loop spent polling before it slept (setting busy-poll).",
      nanoseconds: ring.polled.rawValue)
  }
}
