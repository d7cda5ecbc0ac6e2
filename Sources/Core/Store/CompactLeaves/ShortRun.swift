/// Consecutive records of a compact leaf, in the order of a scan. It is valid until the next call that may change or load pages.
///
/// Unlike a `LeafRun`, it has not expanded them. A scan that copies its rows can thus assemble each one where it needs it.
@usableFromInline package struct ShortRun {
  /// A short record. Its accessors are inlined into the loop of a scan, and therefore repeat two offsets from `Page`.
  @usableFromInline package struct Record {
    @usableFromInline let page: UnsafeRawPointer
    @usableFromInline let prefixCount: Int
    @usableFromInline let slot: UInt64
    @usableFromInline let header: ShortRecord

    @inlinable static var prefixOffset: Int { 32 }
    @inlinable static var templatesEnd: Int { 16_352 }

    @inlinable @inline(__always) init(page: UnsafeRawPointer, prefixCount: Int, slot: UInt64) {
      self.page = page
      self.prefixCount = prefixCount
      self.slot = slot
      header = ShortRecord(at: page + Int(truncatingIfNeeded: slot & 0xFFFF))
    }

    @inlinable @inline(__always) var keyTail: UnsafeRawPointer {
      page + Int(truncatingIfNeeded: slot & 0xFFFF) + ShortRecord.headerCount
    }
    @inlinable @inline(__always) var template: UnsafeRawPointer {
      page + (Self.templatesEnd &- header.template &* ValueTemplate.byteCount)
    }
    @inlinable @inline(__always) var valueRest: UnsafeRawPointer { keyTail + header.keyTailCount }

    @inlinable @inline(__always) package var keyCount: Int { prefixCount &+ header.keyRest }
    @inlinable @inline(__always) package var valueCount: Int {
      header.template == 0 ? header.valueRest : valueStart.count &+ header.valueRest
    }

    /// The first bytes of the value that are contiguous in the page: its template, or else all of them.
    @inlinable @inline(__always) package var valueStart: UnsafeRawBufferPointer {
      guard header.template != 0 else { return UnsafeRawBufferPointer(start: valueRest, count: header.valueRest) }
      let count = template.load(fromByteOffset: ValueTemplate.countMax, as: UInt8.self)
      return UnsafeRawBufferPointer(start: template, count: Int(count))
    }

    @inlinable @inline(__always) package func copyKey(to target: UnsafeMutableRawPointer) {
      Self.copyStep(from: page + Self.prefixOffset, to: target)
      target.storeBytes(of: slot.bigEndian, toByteOffset: prefixCount, as: UInt64.self)
      let tail = target + (prefixCount &+ ShortRecord.headCount)
      Self.copyStep(from: keyTail, to: tail)
      if header.keyRest > ShortRecord.headCount &+ 32 { Self.copyStep(from: keyTail + 32, to: tail + 32) }
    }

    /// Writes the value without its first `skipped` bytes, which must lie in `valueStart`.
    @inlinable @inline(__always) package func copyValue(skipping skipped: Int = 0, to target: UnsafeMutableRawPointer) {
      guard header.template != 0 else { return Self.copyStep(from: valueRest + skipped, to: target) }
      let restTarget = target + (valueStart.count &- skipped)
      Self.copyStep(from: template + skipped, to: target)
      Self.copyStep(from: valueRest, to: restTarget)
    }

    /// Copies 32 bytes. The page's tail lets the copy start anywhere in a record.
    @inlinable @inline(__always)
    static func copyStep(from source: UnsafeRawPointer, to target: UnsafeMutableRawPointer) {
      target.copyMemory(from: source, byteCount: 32)
    }
  }

  /// The number of bytes after a key or a value that copying it may overwrite.
  @inlinable package static var slackBytes: Int { ShortRecord.headCount + 32 }

  @usableFromInline package let count: Int
  /// Whether the leaf has a further record, which is beyond the scan's bound.
  package let reachesBound: Bool
  let isForward: Bool
  @usableFromInline let page: UnsafeRawPointer
  @usableFromInline let prefixCount: Int
  /// The slot of the first record, and the distance to the next one in bytes.
  @usableFromInline let slots: UnsafeRawPointer
  @usableFromInline let step: Int

  init(_ leaf: Page, first: Int, count: Int, isForward: Bool, reachesBound: Bool) {
    assert(leaf.prefix == leaf.base + Record.prefixOffset, "a record finds the prefix of its page")
    assert(Record.templatesEnd == Page.contentEnd, "a record finds the templates of its page")
    self.count = count
    self.reachesBound = reachesBound
    self.isForward = isForward
    page = UnsafeRawPointer(leaf.base)
    prefixCount = leaf.prefixCount
    slots = UnsafeRawPointer(leaf.content) + first * Page.slotCount
    step = isForward ? Page.slotCount : -Page.slotCount
  }

  /// Returns nil for a full record.
  @inlinable @inline(__always) package subscript(index: Int) -> Record? {
    precondition(UInt(bitPattern: index) < UInt(bitPattern: count), "the run has the record")
    let slot = UInt64(littleEndian: slots.load(fromByteOffset: index &* step, as: UInt64.self))
    let record = Record(page: page, prefixCount: prefixCount, slot: slot)
    return record.header.bits & ShortRecord.flag == 0 ? nil : record
  }
}
