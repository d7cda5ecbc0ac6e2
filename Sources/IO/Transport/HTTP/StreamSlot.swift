import FSCNghttp2
import FSPrimitives

/// A range within a slot's header bytes.
struct HeaderRange {
  var offset: UInt32 = 0
  var count: UInt32 = 0

  func bytes(in block: RawBlock) -> UnsafeRawBufferPointer {
    UnsafeRawBufferPointer(rebasing: block.bytes[Int(offset)..<Int(offset + count)])
  }
}

/// The state of one request and its response. Slots are stored in a slab and reused.
struct StreamSlot: SlabSlot {
  struct Flags: OptionSet {
    let rawValue: UInt16
    /// The whole request has arrived.
    static let complete = Flags(rawValue: 1)
    /// The request has been announced to the caller, as `.request` or `.rejected`.
    static let delivered = Flags(rawValue: 2)
    static let rejected = Flags(rawValue: 4)
    static let responded = Flags(rawValue: 8)
    /// Nothing more will be added to the response body.
    static let finished = Flags(rawValue: 16)
    /// The body has run out of bytes, and nghttp2 must be resumed when there are more.
    static let deferred = Flags(rawValue: 32)
    /// The buffered body has reached the low-water mark, and the caller is waiting for `.drained`.
    static let filled = Flags(rawValue: 64)
    static let headersTooLarge = Flags(rawValue: 128)
    static let unknownFS = Flags(rawValue: 256)
    /// The request arrived over HTTP/1.x.
    static let http1 = Flags(rawValue: 512)
    /// The response ends with an error once its buffered bytes are sent.
    static let aborted = Flags(rawValue: 1024)
    /// The request arrived over HTTP/1.0.
    static let http10 = Flags(rawValue: 2048)
    /// The client waits for `100 Continue` before it sends a large body.
    static let awaitsLargeBody = Flags(rawValue: 4096)
    /// The request, or the rest of the response, is in a `LargeBody`.
    static let largeRequest = Flags(rawValue: 8192)
    static let largeResponse = Flags(rawValue: 16384)
  }

  let index: UInt32
  var generation: UInt32 = 1
  /// Zero if the slot is free.
  var streamID: Int32 = 0
  var flags: Flags = []
  var method: HTTPMethod = .other
  var repeated: KnownHeader?
  /// One bit for each known header that was received.
  var present: UInt32 = 0
  var path = HeaderRange()
  var authority = HeaderRange()
  var unknownFS = HeaderRange()
  /// One element for each `KnownHeader`.
  var known = InlineArray<26, HeaderRange>(repeating: HeaderRange())
  /// The header size as HTTP/2 counts it: the name, the value and 32 bytes for each field.
  var headerBytes = 0
  var contentLength: UInt64?
  /// The number of discarded bytes of a rejected body.
  var discarded = 0
  var startedAt: Instant = .zero
  var head = RawBlock()
  var body = RawBlock()
  var out = RawBlock()
  var outSent = 0
  var trailers: UnsafeMutablePointer<nghttp2_nv>?
  var trailerCount = 0

  init(index: UInt32) { self.index = index }

  var isFree: Bool { streamID == 0 }

  mutating func begin(_ id: Int32, at now: Instant) {
    streamID = id
    flags = []
    method = .other
    repeated = nil
    present = 0
    path = HeaderRange()
    authority = HeaderRange()
    headerBytes = 0
    contentLength = nil
    discarded = 0
    startedAt = now
  }

  /// Frees the slot for another stream. Small buffers are retained.
  mutating func end() {
    streamID = 0
    generation = generation == .max ? 1 : generation + 1
    head.clear(keeping: 2048)
    body.clear(keeping: 4096)
    out.clear(keeping: 4096)
    outSent = 0
    dropTrailers()
  }

  mutating func dropTrailers() {
    trailers.map { freeBlock($0) }
    trailers = nil
    trailerCount = 0
  }

  mutating func release() {
    head.release()
    body.release()
    out.release()
    dropTrailers()
  }

  mutating func keep(_ bytes: UnsafePointer<UInt8>, _ count: Int) -> HeaderRange {
    let range = HeaderRange(offset: UInt32(head.count), count: UInt32(count))
    head.append(bytes, count)
    return range
  }
}

/// A received request. Valid until the session next receives input or produces output, or the caller responds.
package struct RequestView {
  let slot: UnsafePointer<StreamSlot>

  package var method: HTTPMethod { slot.pointee.method }
  /// The path and query as sent, still percent-encoded.
  package var path: UnsafeRawBufferPointer { slot.pointee.path.bytes(in: slot.pointee.head) }
  package var authority: UnsafeRawBufferPointer { slot.pointee.authority.bytes(in: slot.pointee.head) }
  package var body: UnsafeRawBufferPointer { slot.pointee.body.bytes }
  package var contentLength: UInt64? { slot.pointee.contentLength }
  package var startedAt: Instant { slot.pointee.startedAt }
  /// False for HTTP/1.0, which has no chunks and so cannot tell a complete stream from a truncated one.
  package var allowsStreaming: Bool { !slot.pointee.flags.contains(.http10) }
  package var isHTTP1: Bool { slot.pointee.flags.contains(.http1) }

  /// Returns the header's value, or nil if it is absent. For a repeated header, returns the first value.
  package func header(_ name: KnownHeader) -> UnsafeRawBufferPointer? {
    guard slot.pointee.present & (1 << UInt32(name.rawValue)) != 0 else { return nil }
    return slot.pointee.known[name.rawValue].bytes(in: slot.pointee.head)
  }

  /// The name of the first unknown header with the prefix `fs-`. Such a request is rejected.
  package var unknownFSHeader: UnsafeRawBufferPointer? {
    slot.pointee.flags.contains(.unknownFS) ? slot.pointee.unknownFS.bytes(in: slot.pointee.head) : nil
  }

  /// A known header that appeared more than once.
  package var repeatedHeader: KnownHeader? { slot.pointee.repeated }
}
