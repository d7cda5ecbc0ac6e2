import Glibc

/// A C library loaded at run time, so that it is not needed to build fsbench or to run its other commands.
struct SharedLibrary {
  private let name: String
  private let handle: UnsafeMutableRawPointer

  init(_ name: String, package: String) throws(BenchError) {
    guard let handle = dlopen(name, RTLD_NOW) else { throw .missing(name, package: package) }
    (self.name, self.handle) = (name, handle)
  }

  /// Returns a function. `T` must be a `@convention(c)` type that matches the library's header.
  func symbol<T>(_ symbol: String) throws(BenchError) -> T {
    guard let found = dlsym(handle, symbol) else { throw .failed("\(name) has no \(symbol)") }
    return unsafeBitCast(found, to: T.self)
  }
}
