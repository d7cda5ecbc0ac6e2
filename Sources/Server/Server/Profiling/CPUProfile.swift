import FSCProfiler
import FSEncoding
import FSPrimitives
import FSRing
import Glibc

/// The stacks on which the threads of this process have spent CPU time.
struct CPUProfile {
  struct Stack: Equatable {
    /// Indexes into `functions`, outermost first. The first names the kind of thread.
    var frames: [Int]
    var samples: Int
  }

  /// Samples per second of CPU time. It is not 100, so that sampling does not run in step with periodic work.
  static let frequency: Int32 = 99
  /// 4 MiB, which is about three minutes of CPU time at a typical depth.
  static let wordsMax = 1 << 19

  private(set) var functions = ["event loop", "SQL and background threads"]
  private(set) var stacks: [Stack] = []
  /// The samples that did not fit into the buffer.
  let dropped: Int

  /// Samples all threads while `body` runs, and then resolves the function names. Must not be called on the event loop.
  ///
  /// - Throws: EBUSY if the process is already being profiled, and EPERM if a system call filter forbids it.
  init(eventLoop thread: Int32, wordsMax: Int = Self.wordsMax, during body: () -> Void) throws(SystemError) {
    let words = UnsafeMutableBufferPointer<UInt>.allocate(capacity: wordsMax)
    defer { words.deallocate() }
    words.initialize(repeating: 0)
    guard fs_profile_start(words.baseAddress, words.count, Self.frequency, thread) == 0 else {
      throw SystemError("start", "the profiler")
    }
    body()
    dropped = fs_profile_stop()
    add(Self.samples(in: words))
  }

  private typealias Sample = (isEventLoop: Bool, addresses: Slice<UnsafeMutableBufferPointer<UInt>>)

  private static func samples(in words: UnsafeMutableBufferPointer<UInt>) -> [Sample] {
    var (samples, start) = ([Sample](), 0)
    while start < words.count, words[start] != 0 {
      let end = start + 1 + Int(words[start] & ~UInt(FS_PROFILE_MARKED))
      samples.append((words[start] & UInt(FS_PROFILE_MARKED) != 0, words[start + 1..<end]))
      start = end
    }
    return samples
  }

  private mutating func add(_ samples: [Sample]) {
    var indexByName: [String: Int] = [:]
    let indexes = Symbolizer.names(of: Set(samples.lazy.flatMap(\.addresses))).mapValues { name in
      if let index = indexByName[name] { return index }
      indexByName[name] = functions.count
      functions.append(name)
      return functions.count - 1
    }
    var counts: [[Int]: Int] = [:]
    for sample in samples {
      // A value that is not a code address ends the stack. It may be anything, including row data.
      let frames = sample.addresses.prefix { indexes[$0] != nil }.compactMap { indexes[$0] }
      counts[[sample.isEventLoop ? 0 : 1] + frames.reversed(), default: 0] += 1
    }
    stacks = counts.map { Stack(frames: $0.key, samples: $0.value) }.sorted { $0.samples > $1.samples }
  }

  /// Returns the body of `POST /v1/profile`.
  func json(node: NodeID, seconds: Int) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("node", node.description)
    json.add("seconds", UInt64(seconds))
    json.add("frequency", UInt64(Self.frequency))
    json.add("dropped_samples", UInt64(dropped))
    json.add("functions", functions)
    json.add(
      "stacks",
      stacks.map { stack in
        var json = JSONObjectWriter()
        json.add("samples", UInt64(stack.samples))
        json.add("frames", stack.frames.map { Array(String($0).utf8) })
        return json.finish()
      })
    return json.finish()
  }
}
