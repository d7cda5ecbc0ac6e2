import Foundation

/// An external program that a benchmark needs.
struct Program {
  let path: String

  /// The directory of fsbench, where a build also puts its other programs.
  static var ownDirectory: String {
    let own = (try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe")) ?? CommandLine.arguments[0]
    return URL(fileURLWithPath: own).deletingLastPathComponent().path
  }

  init(path: String) { self.path = path }

  init(_ name: String, package: String) throws(BenchError) {
    let folders = (ProcessInfo.processInfo.environment["PATH"] ?? "").split(separator: ":") + ["/usr/bin", "/usr/sbin"]
    let paths = folders.map { "\($0)/\(name)" }
    guard let path = paths.first(where: FileManager.default.isExecutableFile) else {
      throw .missing(name, package: package)
    }
    self.path = path
  }

  /// Runs the program to completion and returns its standard output.
  func output(_ arguments: [String]) throws(BenchError) -> Data {
    let pipe = Pipe()
    let child = try Child(path, arguments, output: pipe.fileHandleForWriting.fileDescriptor)
    try? pipe.fileHandleForWriting.close()
    let data = pipe.fileHandleForReading.readDataToEndOfFile()
    let code = child.wait()
    guard code == 0 else { throw .failed("\(path) exited with status \(code)") }
    return data
  }

  /// Starts the program in the background. It is killed when this process exits for any reason (using setpriv from
  /// util-linux, which Debian always has).
  func background(_ arguments: [String]) throws(BenchError) -> Child {
    try Child("/usr/bin/setpriv", ["--pdeathsig", "KILL", path] + arguments)
  }
}
