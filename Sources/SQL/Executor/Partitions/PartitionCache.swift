import FSSQLTypes

/// What an operator has compiled for the partitions that it has reached. It is kept from one execution to the next.
final class PartitionCache<Value> {
  /// Never iterated.
  private var values: [OID: Value] = [:]
  private var byteCount = 0
  private let context: ExecutionContext

  /// The memory that is kept between runs, and an estimate of a value apart from its operators and expressions, in bytes.
  private static var keptBytesMax: Int { 8 << 20 }
  private static var valueBytes: Int { 512 }

  init(_ context: ExecutionContext) { self.context = context }

  /// Throws 53200, and whatever `compile` throws.
  func value(for oid: OID, compile: () throws -> Value) throws -> Value {
    if let known = values[oid] { return known }
    context.environment.charge(work: 1_024)
    try context.environment.checkInterrupt()
    let earlier = context.compiledBytes
    let value = try compile()
    let bytes = Self.valueBytes + context.compiledBytes - earlier
    try context.chargeCache(bytes: bytes)
    values[oid] = value
    byteCount += bytes
    context.partitionBytes += bytes
    if byteCount > Self.keptBytesMax { context.register(self) }
    return value
  }
}

extension PartitionCache: ExecutionCache {
  func clear() {
    context.partitionBytes -= byteCount
    byteCount = 0
    values = [:]
  }
}
