import FSServer
import Foundation

/// Keeps the servers of all tests alive until the process exits, as `filestored` does, because the kernel may still use their buffers.
///
/// The leak sanitizer follows only plain pointers. It would report the parts of a kept server that only tagged pointers lead to, such
/// as the payloads of a plan's indirect enums. So these parts are declared to it at exit. Whatever a server has really lost is still reported.
enum KeptServers {
  /// A server is used by its own thread only.
  private struct Reference: @unchecked Sendable { let server: Server }

  private static let references: Locked<[Reference]> = {
    // Handlers run in reverse order, so this one precedes the sanitizer's check.
    atexit { KeptServers.declareToLeakSanitizer() }
    return Locked([])
  }()

  /// Keeps a node's first lane, which holds the other lanes.
  static func add(_ server: Server) { references.withLock { $0.append(Reference(server: server)) } }

  private static func declareToLeakSanitizer() {
    let roots = references.withLock { $0.map { UnsafeRawPointer(Unmanaged.passUnretained($0.server).toOpaque()) } }
    LeakSanitizer()?.ignoreAllocations(reachableFrom: roots)
  }
}

/// The functions of LLVM's `lsan_interface.h` and `allocator_interface.h`.
private struct LeakSanitizer {
  private let allocationStart: @convention(c) (UnsafeRawPointer) -> UnsafeRawPointer?
  private let allocationBytes: @convention(c) (UnsafeRawPointer) -> Int
  private let ignore: @convention(c) (UnsafeRawPointer) -> Void

  /// Returns nil if the program was built without the address sanitizer.
  init?() {
    guard let start = dlsym(nil, "__sanitizer_get_allocated_begin"),
      let bytes = dlsym(nil, "__sanitizer_get_allocated_size"), let ignore = dlsym(nil, "__lsan_ignore_object")
    else { return nil }
    allocationStart = unsafeBitCast(start, to: (@convention(c) (UnsafeRawPointer) -> UnsafeRawPointer?).self)
    allocationBytes = unsafeBitCast(bytes, to: (@convention(c) (UnsafeRawPointer) -> Int).self)
    self.ignore = unsafeBitCast(ignore, to: (@convention(c) (UnsafeRawPointer) -> Void).self)
  }

  /// Follows plain and tagged pointers from `roots`, and excludes every allocation on the way from the sanitizer's report.
  func ignoreAllocations(reachableFrom roots: [UnsafeRawPointer]) {
    var (seen, pending) = (Set(roots), roots)
    func visit(_ address: UInt) {
      guard let start = UnsafeRawPointer(bitPattern: address).flatMap(allocationStart), seen.insert(start).inserted
      else { return }
      ignore(start)
      pending.append(start)
    }
    while let start = pending.popLast() {
      let words = start.assumingMemoryBound(to: UInt.self)
      for word in UnsafeBufferPointer(start: words, count: allocationBytes(start) / MemoryLayout<UInt>.size)
      where word != 0 {
        visit(word & Self.addressBits)
        if word & Self.sideTableFlag != 0 { visit(word << Self.sideTableShift & Self.addressBits) }
      }
    }
  }

  /// An enum keeps its case in the top byte or in the lowest three bits of a pointer.
  private static let addressBits: UInt = 0x00FF_FFFF_FFFF_FFF8
  /// Once an object has had a weak reference, its header holds this flag and the shifted address of a side table, instead of reference counts.
  private static let sideTableFlag: UInt = 1 << 63
  private static let sideTableShift = 3
}
