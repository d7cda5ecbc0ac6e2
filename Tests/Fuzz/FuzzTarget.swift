/// A parser or a group of related parsers, and the properties to check.
struct FuzzTarget: Sendable {
  let name: String
  /// The maximum input size, in bytes.
  let inputBytesMax: Int
  let memory: MemoryBound
  /// Generates the binary seed inputs, which keeps them out of git. Text seeds are stored in `Seeds/NAME`.
  let seeds: @Sendable () -> [[UInt8]]
  let run: @Sendable (Input) -> Void

  init(
    _ name: String, inputBytesMax: Int = 4096, memory: MemoryBound, seeds: @escaping @Sendable () -> [[UInt8]] = { [] },
    run: @escaping @Sendable (Input) -> Void
  ) {
    self.name = name
    self.inputBytesMax = inputBytesMax
    self.memory = memory
    self.seeds = seeds
    self.run = run
  }
}

let fuzzTargets: [FuzzTarget] = [
  .row, .batch, .tableDescription, .key, .read, .command, .peerMessage, .linkMessage, .record, .node, .journal, .store,
  .compactLeaf, .connection,
  .http1, .http2Client, .peerFrames, .token, .certificate, .router, .grpc, .configuration, .importedFile, .sqlText,
  .postgresProtocol, .postgresHandshake, .plpgsqlBody, .scanProgram, .sqlValue, .replicationCommand, .pgoutput,
  .indexEntry,
]

/// The maximum memory that one run may hold.
struct MemoryBound: Sendable {
  /// The bytes allowed regardless of the input size.
  let base: Int
  let perInputByte: Int
}

/// Traps with the message `fact` unless the condition holds.
func require(_ holds: Bool, _ fact: @autoclosure () -> String) {
  if !holds { fatalError("property violated: \(fact())") }
}
