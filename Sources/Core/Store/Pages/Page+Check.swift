// Page validation. A page is validated once, when it is loaded; after that its offsets and counts are trusted.

import FSPrimitives

/// Checks that `bytes` are the page that `expected` points to and that its structure is valid. `pageCount` is the
/// number of pages in the file; a pointer beyond it counts as damage.
func checkPage(_ bytes: UnsafeRawBufferPointer, is expected: PageMissing, pageCount: UInt32) throws(PageDamage) {
  precondition(bytes.count == Page.byteCount, "a page is loaded whole")
  guard let base = bytes.baseAddress else { return }
  let page = Page(base)
  if let reason = identityProblem(page, bytes, expected) { throw PageDamage(page: expected.page, reason: reason) }
  let problem: String? =
    switch expected.kind {
    case .tree: page.treeProblem(pageCount: pageCount)
    case .overflow: page.payloadCount <= Page.contentCount ? nil : "overflow payload is too long"
    case .bitmap: nil
    }
  if let problem { throw PageDamage(page: expected.page, reason: .structure(problem)) }
}

/// Returns why the bytes are not the expected page, or nil. Distinguishes a valid page in the wrong place from
/// corruption.
private func identityProblem(
  _ page: Page, _ bytes: UnsafeRawBufferPointer, _ expected: PageMissing
) -> PageDamage.Reason? {
  let checksum = crc32c(bytes)
  if checksum == expected.pointer.checksum, page.hasZeroTail, page.birth == expected.pointer.birth,
    page.tag == Page.tag(kind: expected.kind, level: expected.level, id: expected.page)
  {
    return nil
  }
  guard page.field(0) == Int(Page.magic), page.kind != nil else { return .notAPage }
  if page.id != expected.page { return .misdirected(found: page.id) }
  if page.birth != expected.pointer.birth {
    return .otherEpoch(found: page.birth, expected: expected.pointer.birth)
  }
  if checksum != expected.pointer.checksum {
    return .checksum(found: checksum, expected: expected.pointer.checksum)
  }
  if !page.hasZeroTail { return .structure("the page is encrypted or could not be decrypted") }
  return .structure("wrong page kind or level")
}

extension Page {
  /// Whether the tail is all zero. A page that could not be decrypted has a nonzero tail, regardless of its checksum.
  var hasZeroTail: Bool {
    var bits: UInt64 = 0
    for offset in stride(from: Page.contentEnd, to: Page.byteCount, by: 8) {
      bits |= base.load(fromByteOffset: offset, as: UInt64.self)
    }
    return bits == 0
  }

  /// Returns a description of the first defect in a tree page, or nil.
  func treeProblem(pageCount: UInt32) -> String? {
    guard level < Tree.heightMax else { return "level exceeds \(Tree.heightMax)" }
    guard count >= firstKeyed else { return "inner page has no children" }
    guard heap >= Page.headerCount + count * Page.slotCount, heap <= Page.contentEnd else {
      return "slots and records overlap"
    }
    if isCompact { return compactLeafProblem(pageCount: pageCount) }
    var recordBytes = 0
    for index in 0..<count {
      if let problem = recordProblem(index, pageCount: pageCount) { return problem }
      recordBytes += Page.recordCount(record(index))
    }
    guard recordBytes + garbage == Page.contentEnd - heap else { return "records and garbage do not fill the heap" }
    return prefixProblem() ?? orderProblem()
  }

  func recordProblem(_ index: Int, pageCount: UInt32) -> String? {
    let place = Int(slot(index) & 0xFFFF)
    guard place >= heap, place + Page.recordHeaderCount <= Page.contentEnd else { return "record is outside the heap" }
    let record = base + place
    guard place + Page.recordCount(record) <= Page.contentEnd else { return "record extends beyond the page" }
    guard Page.keyCount(record) <= StoreLimits.keyCountMax else { return "key is too long" }
    if level > 0 { return childProblem(index, pageCount: pageCount) }
    return Page.isOverflow(record) ? overflowProblem(index, pageCount: pageCount) : nil
  }

  private func childProblem(_ index: Int, pageCount: UInt32) -> String? {
    guard stored(index).count == PagePointer.byteCount, !isOverflow(index) else {
      return "child record has no valid pointer"
    }
    guard index > 0 || key(0).isEmpty else { return "first child has a key" }
    return pointerProblem(child(index), pageCount)
  }

  private func overflowProblem(_ index: Int, pageCount: UInt32) -> String? {
    let list = UnsafeRawBufferPointer(stored(index))
    guard let value = OverflowList(list) else { return "overflow list has the wrong length" }
    for i in 0..<value.pageCount {
      if let problem = pointerProblem(value.pointer(i), pageCount) { return problem }
    }
    return nil
  }

  private func pointerProblem(_ pointer: PagePointer, _ pageCount: UInt32) -> String? {
    guard pointer.page.rawValue >= 2, pointer.page.rawValue < pageCount else { return "pointer is outside the file" }
    guard pointer.birth <= birth else { return "child is newer than its parent" }
    return nil
  }

  private func prefixProblem() -> String? {
    guard prefixCount <= Page.prefixMax else { return "prefix is too long" }
    for index in firstKeyed..<max(firstKeyed, count) {
      if let problem = prefixProblem(index) { return problem }
    }
    return nil
  }

  @inline(__always) func prefixProblem(_ index: Int) -> String? {
    let skip = prefixCount
    let key = key(index)
    guard compareWithPrefix(key, skip) == 0 else { return "key does not start with the page prefix" }
    guard slot(index) & ~0xFFFF == Page.head(key, skip: skip) else { return "slot head does not match its key" }
    return nil
  }

  /// Checks the key order. Call after `prefixProblem`, which validates the heads, so that differing heads decide the
  /// order.
  private func orderProblem() -> String? {
    guard count > firstKeyed + 1 else { return nil }
    for index in firstKeyed + 1..<count {
      let heads = (slot(index - 1) & ~0xFFFF, slot(index) & ~0xFFFF)
      guard heads.0 < heads.1 || heads.0 == heads.1 && compareBytes(key(index - 1), key(index)) < 0 else {
        return "keys out of order"
      }
    }
    return nil
  }
}
