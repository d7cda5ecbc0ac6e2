/// A body that is too large to be copied in one turn, which is therefore shared with the caller as an array.
///
/// A request is appended to an array of its announced length. A response is a queue of arrays, which are moved to the stream's
/// buffer a piece at a time. The body is charged for as long as this object exists.
final class LargeBody {
  /// What has arrived of a request.
  private(set) var bytes: [UInt8] = []
  private let capacity: Int
  /// What remains of a response: the arrays, except for `offset` bytes of the first.
  private var parts: [[UInt8]] = []
  private var offset = 0
  private var chargedBytes = 0
  /// See `BodyBudget.chargeLargeBody`.
  private let chargeBytes: (Int) -> Void

  /// A response up to this size is copied as a whole.
  static let copiedBytesMax = 4 << 20

  /// `capacity` is the length of a request, or 0 for a response. Its memory is touched only as it arrives.
  init(capacity: Int, charge chargeBytes: @escaping (Int) -> Void) {
    self.capacity = capacity
    self.chargeBytes = chargeBytes
    bytes.reserveCapacity(capacity)
    charge(capacity)
  }

  deinit { chargeBytes(-chargedBytes) }

  private func charge(_ count: Int) {
    chargedBytes += count
    chargeBytes(count)
  }

  /// Returns false if the request would exceed its length.
  func append(_ more: UnsafeRawBufferPointer) -> Bool {
    guard bytes.count + more.count <= capacity else { return false }
    bytes.append(contentsOf: more)
    return true
  }

  var isDrained: Bool { parts.isEmpty }

  func enqueue(_ part: [UInt8]) {
    parts.append(part)
    charge(part.count)
  }

  /// Appends the next piece of the response to a buffer, and returns its size. The response must not be drained.
  func move(bytesMax: Int, to out: inout RawBlock) -> Int {
    let count = min(bytesMax, parts[0].count - offset)
    parts[0].withUnsafeBytes { part in if let base = part.baseAddress { out.append(base + offset, count) } }
    offset += count
    guard offset == parts[0].count else { return count }
    charge(-parts.removeFirst().count)
    offset = 0
    return count
  }
}
