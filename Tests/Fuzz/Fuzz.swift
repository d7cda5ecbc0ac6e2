import CFuzzer
import Glibc

// # Fuzzers for all parsers of external input
//
// A *target* (`FuzzTarget`) is a function of one input, and `fuzzTargets` lists them all. libFuzzer generates inputs
// guided by code coverage, and the address sanitizer checks memory accesses. Besides detecting traps, targets assert
// properties of every input (`require`): values survive a round trip, errors are typed and have no side effects, two
// ways to compute a result agree, and memory use is proportional to the input size (`Meter`).
//
// Where a checksum would reject a mutated input, the target recomputes it after applying the input's edits, so that the
// code behind the check is also exercised.

@main struct Fuzz {
  static func main() {
    let arguments = Array(CommandLine.arguments.dropFirst())
    if arguments == ["--list"] {
      for target in fuzzTargets { print(target.name) }
    } else if arguments.count == 2, arguments[0] == "--write-seeds" {
      for target in fuzzTargets { writeSeeds(of: target, to: arguments[1] + "/" + target.name) }
    } else {
      drive(chosen(), arguments)
    }
  }

  private static func chosen() -> FuzzTarget {
    let name = getenv("FUZZ_TARGET").map { String(cString: $0) } ?? ""
    guard let target = fuzzTargets.first(where: { $0.name == name }) else {
      print("FUZZ_TARGET is `\(name)`, not one of \(fuzzTargets.map(\.name).joined(separator: ", "))")
      exit(2)
    }
    return target
  }

  private static func writeSeeds(of target: FuzzTarget, to directory: String) {
    mkdir(directory, 0o755)
    for (number, seed) in target.seeds().enumerated() {
      guard let file = fopen("\(directory)/made-\(number)", "w") else { continue }
      fwrite(seed, 1, seed.count, file)
      fclose(file)
    }
  }

  /// Runs libFuzzer with the target's limits, followed by the command-line arguments.
  private static func drive(_ target: FuzzTarget, _ arguments: [String]) -> Never {
    running = target
    Meter.install()
    let all =
      [CommandLine.arguments[0], "-max_len=\(target.inputBytesMax)", "-timeout=20", "-rss_limit_mb=2048"] + arguments
    var count = Int32(all.count)
    var pointers: [UnsafeMutablePointer<CChar>?] = all.map { strdup($0) } + [nil]
    let code = pointers.withUnsafeMutableBufferPointer { buffer in
      var base = buffer.baseAddress
      return LLVMFuzzerRunDriver(&count, &base, runOne)
    }
    exit(code)
  }
}

nonisolated(unsafe) private var running: FuzzTarget?

private let runOne: @convention(c) (UnsafePointer<UInt8>?, Int) -> Int32 = { data, count in
  guard let target = running else { return 0 }
  let bytes = Array(UnsafeBufferPointer(start: data, count: count))
  Meter.begin()
  target.run(Input(bytes))
  Meter.end(inputBytes: count, target.memory)
  return 0
}
