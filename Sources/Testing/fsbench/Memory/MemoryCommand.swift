import ArgumentParser
import FSPrimitives
import FSRing
import FSStore
import Glibc

/// `fsbench memory`: compares page frame allocation with the C library's allocator and measures NUMA locality.
struct MemoryCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "memory", abstract: "Compare page frame allocation with malloc, and measure NUMA locality.",
    discussion: """
      frames/exchange/latency is the time to release a random 16 KiB frame and acquire another, as happens when a page \
      is evicted. The reference is free plus aligned_alloc of the same size. frames/near is the fraction of frames on \
      the NUMA node of the CPU that uses them (1 on a single-node machine). Tests/Budgets/run verifies that operations \
      do not allocate.
      """)

  @OptionGroup var report: ReportOptions
  @OptionGroup var repetition: RoundsOptions
  @Option(help: ArgumentHelp("Memory for pages.", valueName: "MiB")) var memory = 256

  func validate() throws {
    guard (8...65_536).contains(memory) else { throw ValidationError("--memory must be between 8 and 65536.") }
  }

  func run() throws {
    try reportingErrors { () throws(BenchError) in
      let machine = Machine()
      let node = MemoryNodes.current
      guard MemoryNodes.stay(on: node) else { throw .failed("could not pin the thread to NUMA node \(node)") }
      let frames = FramesInUse(count: memory * 64, node: node)
      let allocated = AllocatedPages(count: memory * 64)
      var (ours, theirs): ([Double], [Double]) = ([], [])
      for _ in 0..<repetition.rounds {
        ours.append(try machine.measure { () throws(BenchError) in frames.exchange() })
        theirs.append(try machine.measure { () throws(BenchError) in allocated.exchange() })
      }
      let (near, resident) = frames.nearness
      let share = resident > 0 ? Double(near) / Double(resident) : 0
      try Report(options: report, prefix: "frames/", machine: machine).print(
        [
          BenchMeasurement(
            name: "frames/exchange/latency", value: ours.median, unit: .seconds,
            reference: .init(name: "malloc", value: theirs.median)),
          BenchMeasurement(
            name: "frames/near", value: share, unit: .number, reference: .init(name: "threshold", value: 0.98)),
        ],
        remarks: [
          "NUMA nodes: \(MemoryNodes.count); \(near) of \(resident) sampled pages are on node \(node)"
        ])
    }
  }
}

/// Returns the mean time, in seconds, of a million exchanges at random positions.
private func secondsOfExchange(count: Int, _ exchange: (Int) -> Void) -> Double {
  let rounds = 1_000_000
  var random = SeededRandom(seed: 5)
  let places = (0..<rounds).map { _ in Int(random.below(UInt64(count))) }
  let began = bootTime()
  for place in places { exchange(place) }
  return Double((bootTime() - began).rawValue) / 1e9 / Double(rounds)
}

/// Holds and touches all frames of a store's memory.
private final class FramesInUse {
  private var arenas: FrameArenas
  private var held: [UnsafeMutableRawPointer] = []
  private let memory: ResidentMemory
  private let node: Int

  init(count: Int, node: Int) {
    let memory = ResidentMemory(byteCount: count * Store.pageBytes, node: node)
    var limits = StoreLimits(framesMax: count, pagesMax: UInt32(count))
    limits.memory = memory.forPages
    (self.memory, self.node) = (memory, node)
    arenas = FrameArenas(limits)
    while let frame = arenas.take() {
      frame.initializeMemory(as: UInt8.self, repeating: 1, count: Store.pageBytes)
      held.append(frame)
    }
  }

  func exchange() -> Double {
    secondsOfExchange(count: held.count) { place in
      arenas.give(held[place])
      guard let frame = arenas.take() else { preconditionFailure("a released frame must be available") }
      held[place] = frame
    }
  }

  var nearness: (near: Int, resident: Int) { MemoryNodes.nearness(of: memory.handedOutBytes, to: node) }
}

/// Holds the same number of pages from the C library's allocator.
private final class AllocatedPages {
  private var held: [UnsafeMutableRawPointer] = []

  init(count: Int) {
    for _ in 0..<count {
      let page = AllocatedPages.allocate()
      page.initializeMemory(as: UInt8.self, repeating: 1, count: Store.pageBytes)
      held.append(page)
    }
  }

  deinit { for page in held { free(page) } }

  private static func allocate() -> UnsafeMutableRawPointer {
    guard let page = aligned_alloc(4096, Store.pageBytes) else { preconditionFailure("no memory is left") }
    return page
  }

  func exchange() -> Double {
    secondsOfExchange(count: held.count) { place in
      free(held[place])
      held[place] = AllocatedPages.allocate()
    }
  }
}
