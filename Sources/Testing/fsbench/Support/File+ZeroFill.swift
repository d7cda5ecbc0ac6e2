import FSPrimitives
import FSRing

extension File {
  /// Writes zeros over a range so that later writes change no metadata (the first write to a preallocated extent
  /// converts it). Offset and count must be multiples of 4096.
  func zeroFill(from offset: UInt64, count: UInt64) throws(SystemError) {
    let chunk = AlignedBuffer(count: 1 << 20)
    var done: UInt64 = 0
    while done < count {
      let part = Int(min(count - done, UInt64(chunk.bytes.count)))
      try write(UnsafeRawBufferPointer(rebasing: chunk.readOnly[..<part]), at: offset + done)
      done += UInt64(part)
    }
  }
}
