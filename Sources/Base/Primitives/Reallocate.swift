import FSCLinux

extension UnsafeMutablePointer {
  /// Resizes a block from `allocate`, which uses `malloc`, and returns its new address. The old one becomes invalid. The allocator
  /// maps a large block separately, and moves its pages without copying them.
  package func reallocated(capacity: Int) -> Self {
    precondition(_isPOD(Pointee.self) && MemoryLayout<Pointee>.alignment <= 16, "the allocator can move the elements")
    guard let block = fs_reallocate(self, capacity * MemoryLayout<Pointee>.stride) else {
      preconditionFailure("memory can be allocated")
    }
    return block.bindMemory(to: Pointee.self, capacity: capacity)
  }
}
