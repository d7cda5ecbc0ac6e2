// Allocating, copying and freeing pages. These operations update both the page table and the allocator.

extension Store {
  /// Returns a new dirty page, using a reserved frame and page id. Unless `isCleared`, the caller must fill the page or
  /// clear the unused part.
  func newPage(_ kind: PageKind, level: UInt8, isCleared: Bool = true) -> Page {
    let id = PageID(space.pointee.take())
    growTable(through: Int(id.rawValue))
    let page = Page(takeFrame())
    page.format(kind: kind, level: level, id: id, birth: epoch, clearing: isCleared)
    install(page.base, as: id)
    return page
  }

  /// Returns a dirty copy of a page in the current epoch and frees the original.
  func copyPage(_ old: Page) -> Page {
    let oldID = old.id
    let level = old.level
    let id = PageID(space.pointee.take())
    growTable(through: Int(id.rawValue))
    let frame: UnsafeMutableRawPointer
    if entry(oldID).pointee.state == .clean {
      frame = old.base
      entry(oldID).pointee.frame = nil
      entry(oldID).pointee.state = .absent
      residentCount -= 1
      space.pointee.deferFree(oldID.rawValue, birth: old.birth)
    } else {
      let pointer = PagePointer(page: oldID, checksum: 0, birth: old.birth)
      frame = takeFrame()
      frame.copyMemory(from: old.base, byteCount: Page.byteCount)
      free(pointer)
    }
    let page = Page(frame)
    page.relabel(kind: .tree, level: level, id: id, birth: epoch)
    install(frame, as: id)
    entry(id).pointee.use.noteRewritten()
    state.pointee.rewrittenCount += 1
    return page
  }

  private func install(_ frame: UnsafeMutableRawPointer, as id: PageID) {
    let entry = entry(id)
    if entry.pointee.frame != nil {
      precondition(entry.pointee.state == .clean, "a free page is absent or clean")
      dropFrame(entry)
    }
    if entry.pointee.birth != epoch { dirtyList.append(id.rawValue) }
    if Page(frame).level > 0 { dirtyInner.append(id.rawValue) }
    entry.pointee.frame = frame
    entry.pointee.birth = epoch
    entry.pointee.checksum = 0
    entry.pointee.state = .dirty
    entry.pointee.use = PageUse()
    entry.pointee.use.noteAccess()
    residentCount += 1
    dirtyCount += 1
  }

  /// Frees a page that no tree references any more. The page need not be in memory.
  func free(_ pointer: PagePointer) {
    let entry = entry(pointer.page)
    if pointer.birth == epoch {
      precondition(entry.pointee.state == .dirty, "a page born in this epoch is dirty")
      structureVersion &+= 1
      dropFrame(entry)
      dirtyCount -= 1
      if entry.pointee.use.isRewritten { state.pointee.rewrittenCount -= 1 }
      space.pointee.freeNow(pointer.page.rawValue)
      return
    }
    switch entry.pointee.state {
    case .clean: dropFrame(entry)
    case .frozen: entry.pointee.state = .frozenOrphan
    case .absent: break
    case .dirty, .frozenOrphan: preconditionFailure("a page is freed once")
    }
    space.pointee.deferFree(pointer.page.rawValue, birth: pointer.birth)
  }

  /// Throws until all bitmap pages are loaded.
  func requireSpace() throws(PageMissing) {
    if let pointer = space.pointee.awaited.first { throw PageMissing(pointer: pointer, kind: .bitmap, level: 0) }
  }

  func bitmapLoaded(_ pointer: PagePointer, _ bytes: UnsafeRawBufferPointer) throws(PageDamage) {
    guard let base = bytes.baseAddress else { return }
    if let problem = space.pointee.accept(pointer, Page(base)) {
      throw PageDamage(page: pointer.page, reason: .structure(problem))
    }
  }
}
